"""Calls an owner's module, and handles the torch functions that must be seen before they become ATen operators."""

import inspect
import traceback
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from threading import get_ident
from typing import Any, Final

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from zarathustra.converters.loading import summarize
from zarathustra.converters.modules.refusals import AUTOCAST, BRANCHING, RefusalError
from zarathustra.converters.modules.tracer import Tracer
from zarathustra.converters.onnx.origins import quote_source
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import MAX_OUTPUTS

LEAVES_TORCH: Final = (Tensor.numpy, Tensor.tolist, Tensor.__array__)
# The engine has no sparse tensors, so one with trainable values is traced as a dense one, on which these would fail.
DENSE_FORMS: Final[Mapping[object, Callable[..., Any]]] = {Tensor.coalesce: lambda x: x, Tensor._nnz: Tensor.numel}


def call_module(module: nn.Module, batch: Sequence[Tensor], *modes: AbstractContextManager[Any]) -> list[Tensor]:
    """Run a module on a batch in these contexts, and return its outputs. Raises Invalid if it fails."""
    try:
        with ExitStack() as stack:
            stack.callback(torch.backends.mha.set_fastpath_enabled, torch.backends.mha.get_fastpath_enabled())
            torch.backends.mha.set_fastpath_enabled(False)  # this and MKL-DNN run whole layers as one opaque operator
            stack.callback(setattr, torch.backends.mkldnn, "enabled", torch.backends.mkldnn.enabled)
            torch.backends.mkldnn.enabled = False  # type: ignore[assignment]
            stack.enter_context(torch.set_grad_enabled(True))  # `forward` may differentiate, as for a Hamiltonian
            for mode in modes:
                stack.enter_context(mode)
            returned = module(*(one.clone() for one in batch))  # it may change its inputs in place
    except Invalid:
        raise
    except Exception as error:  # the owner's code may raise anything
        shapes = ", ".join(str(list(one.shape)) for one in batch)
        source = quote_source("".join(traceback.format_tb(error.__traceback__)))
        why = f"the module fails on a batch of shape {shapes}{source}: {summarize(error)}"
        rule = "The first axis of each input is a batch of any size, and no row may depend on the rest of the batch"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. {rule}") from error
    return _list_outputs(returned, len(batch[0]))


@contextmanager
def pretend_to_compile() -> Iterator[None]:
    """Make `torch.compiler.is_compiling()` true in this thread. Libraries then skip shortcuts that inspect a mask."""
    original, thread = torch.compiler.is_compiling, get_ident()
    torch.compiler.is_compiling = lambda: get_ident() == thread or original()
    try:
        yield
    finally:
        torch.compiler.is_compiling = original


def _list_outputs(returned: Any, rows: int) -> list[Tensor]:
    values = list(returned.values()) if isinstance(returned, Mapping) else returned
    outputs = list(values) if isinstance(values, tuple | list) else [values]
    if not 1 <= len(outputs) <= MAX_OUTPUTS or not all(isinstance(one, Tensor) for one in outputs):
        found = ", ".join(type(one).__name__ for one in outputs)
        why = f"`forward` must return a tensor, or a tuple or dict of up to {MAX_OUTPUTS} tensors, not ({found})"
        raise Invalid(Reason.BAD_SHAPE, why)
    for output in outputs:
        if output.is_complex():
            raise Invalid(Reason.BAD_SHAPE, "an output is complex: return `torch.view_as_real(z)` instead")
        if output.shape[:1] != (rows,) or not output.numel():
            why = f"an output has the shape {list(output.shape)} for {rows} samples, but needs a row for each"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. Put the batch axis first, and `expand` a value that all share")
    return [one.detach() for one in outputs]


class Squeezes(TorchFunctionMode):
    """Keeps `squeeze` from removing the batch axis of one sample, by replaying what it did to a larger batch."""

    def __init__(self) -> None:
        self.is_replaying = False
        self._axes = defaultdict[object, deque[list[int]]](deque)

    def __torch_function__(
        self, func: Callable[..., Any], types: Any, args: Sequence[Any] = (), kwargs: Any = None
    ) -> Any:
        if func not in (torch.squeeze, Tensor.squeeze, Tensor.squeeze_) or not args:
            return func(*args, **kwargs or {})
        x, *dims = *args, *dict(kwargs or {}).values()
        frame: Any = inspect.currentframe()
        recorded = self._axes[frame.f_back.f_code, frame.f_back.f_lineno]  # by line, as it may loop over samples
        if not self.is_replaying:
            asked = torch.tensor(dims or range(x.ndim)).flatten().tolist() if x.ndim else []
            recorded.append([axis for axis in asked if x.shape[axis] == 1])
        return func(x, recorded.popleft()) if self.is_replaying and recorded else func(x, *dims)


class WholeCalls(TorchFunctionMode):
    """Traces the functions that torch would unroll, or whose reading of values no operator shows."""

    def __init__(self, tracer: Tracer) -> None:
        self._tracer = tracer

    def __torch_function__(
        self, func: Callable[..., Any], types: Any, args: Sequence[Any] = (), kwargs: Any = None
    ) -> Any:
        tracer, options = self._tracer, kwargs or {}
        if func is nn.functional.one_hot:
            return self._encode_one_hot(*args, **options)
        if func is torch.sparse_coo_tensor and len(args) == 3 and tracer.elements.is_traced(args[1]):
            return _build_dense(*args)
        if func in DENSE_FORMS and args[0].layout == torch.strided:
            return DENSE_FORMS[func](*args)
        if func in LEAVES_TORCH and tracer.elements.is_traced(args[0]):
            raise RefusalError(func.__name__, BRANCHING)
        if func in (torch.lstm, torch.gru, torch.rnn_tanh):
            with tracer.paused():
                if found := tracer.run_converter(func.__name__, args, options):
                    tracer.record(func.__name__, outputs := func(*args), found)
                    return outputs
        result = func(*args, **options)
        if torch.is_autocast_enabled("cpu") and getattr(result, "dtype", None) in (torch.float16, torch.bfloat16):
            raise RefusalError(func.__name__, AUTOCAST)
        return result

    def _encode_one_hot(self, codes: Tensor, num_classes: int = -1) -> Tensor:
        if num_classes < 0 and self._tracer.elements.is_traced(codes):
            raise RefusalError("one_hot", "its size depends on the data. Pass `num_classes`")
        return (codes.unsqueeze(-1) == torch.arange(int(codes.max()) + 1 if num_classes < 0 else num_classes)).long()


def _build_dense(indices: Tensor, values: Tensor, shape: Sequence[int]) -> Tensor:
    positions = tuple(torch.as_tensor(indices).long())
    return torch.zeros(shape, dtype=values.dtype).index_put(positions, values, accumulate=True)
