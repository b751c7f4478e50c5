"""Checks that a copy of a user's torch module computes what the module itself does.

Conversion, its verification and every score run on copies, so they all agree even if copying has lost something. Only
the user's own instance can show that, so it runs here, and nowhere else.
"""

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.loading import summarize
from zarathustra.converters.module_snapshot import list_state, preserving_state
from zarathustra.converters.patched_methods import remove_mixed_precision
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.reasons import Reason

# Passes a tensor to the module: it returns a clone on the module's device, and floats in the module's type.
Place = Callable[[Tensor], Tensor]
# Calls a module on real inputs, and yields what each call returns.
Run = Callable[[nn.Module, Place], Iterable[Any]]

BATCH_ROWS: Final = 8
MAX_ROWS: Final = 1_024
MAX_WEIGHT_USES: Final = 10**9  # rows times parameters, so that a large model gets fewer rows
MAX_INPUT_ELEMENTS: Final = 2**21  # and so do large inputs
KEPT_ELEMENTS: Final = 2**14  # of each output, since a language model's logits would fill the memory
# A GPU may round differently in each run. So an output may be off by these shares of its spread and of its size.
TOLERANCE: Final = 1e-3
ROUNDING: Final = 1e-5
COPYING_METHODS: Final = ("__deepcopy__", "__getstate__", "__setstate__", "__reduce__", "__reduce_ex__")
TRUSTED_PACKAGES: Final = frozenset({"builtins", "collections", "functools", "numpy", "torch"})
MAX_NAMED: Final = 3
NOT_COMPARED: Final = (
    "The module is converted from a copy, which could not be compared with it, because {}. Check that "
    "`copy.deepcopy` keeps everything that `forward` needs."
)
OUTSIDE_STATE: Final = (
    "Look for state that a copy does not get, such as a hook that refers to the original, or a table outside the module"
)


def check_copy_on_rows(
    module: nn.Module, columns: Sequence[Any], call: Callable[..., Any] = lambda module, *batch: module(*batch)
) -> list[str]:
    """Run `check_copy` with `call(module, *batch)`, on rows that are spread over these arrays or tensors."""
    weights = sum(weight.numel() for weight in module.parameters() if not nn.parameter.is_lazy(weight))
    row_elements = sum(int(np.prod(column.shape[1:])) for column in columns)
    affordable = min(MAX_ROWS, MAX_WEIGHT_USES // max(weights, 1), MAX_INPUT_ELEMENTS // max(row_elements, 1))
    available = min(map(len, columns))
    rows = np.linspace(0, available - 1, min(available, max(affordable, BATCH_ROWS)), dtype=np.int64)

    def run(module: nn.Module, place: Place) -> Iterator[Any]:
        for batch in np.array_split(rows, max(len(rows) // BATCH_ROWS, 1)):
            yield call(module, *(place(torch.as_tensor(column[batch])) for column in columns))

    return check_copy(module, run)


def check_copy(module: nn.Module, run: Run) -> list[str]:
    """Compare a module with its copy in evaluation mode, on its own device and in its own type. It is left as it was.

    Raises Invalid(BAD_ARGUMENT) with the likely cause if they clearly differ. Returns a warning if the module cannot
    run, or does not repeat its own outputs.
    """
    with torch.inference_mode(False), _without_compiling():
        try:
            observe, expected = _run_original(module, run)
        except Exception as error:  # noqa: BLE001  (the user's code may raise anything)
            return [NOT_COMPARED.format(f"the module itself fails: {summarize(error.__cause__ or error)}")]
        copied = _copy_twice(module)
        if (symptom := _describe_difference(observe, copied, expected)) is None:
            return []
        if _describe_difference(observe, module, expected) is not None:
            return [NOT_COMPARED.format("the module returns different outputs for the same input")]
        with preserving_state(module):
            module.eval()  # like the copy
            cause = _explain(module, copied)
    why = f"the module must be copied to be converted, but its copy {symptom}. {cause}"
    raise Refusal([Finding(Rule.INEXACT_CONVERSION, why, reason=Reason.BAD_ARGUMENT)])


def _copy_twice(module: nn.Module) -> nn.Module:
    """Return a copy of a copy in evaluation mode, as conversion makes them."""
    first = copy_module(module)
    with suppress(Exception):  # the copy fails again when it runs
        first.eval()
    return copy_module(first)


def _without_compiling() -> AbstractContextManager[Any]:
    """Skip `torch.compile`, which would compile the module and its copy again. Importing the compiler is slow."""
    return torch.compiler.set_stance("force_eager") if "torch._dynamo" in sys.modules else nullcontext()


def _run_original(module: nn.Module, run: Run) -> tuple[Callable[[nn.Module], list[Tensor]], list[Tensor]]:
    """Find a way in which the module runs. Return a function that runs any module in that way, and the outputs."""
    largest = max(module.parameters(), key=Tensor.numel, default=torch.zeros(1))
    own_type = largest.real.dtype if largest.is_floating_point() or largest.is_complex() else torch.float32
    in_own_type, in_float32 = (partial(_place, largest.device, dtype) for dtype in (own_type, torch.float32))
    # A module in 16 bits may cast its inputs itself, and `forward` may differentiate, as for a Hamiltonian.
    first, *others = (
        partial(_observe, run, place, has_gradients)
        for has_gradients in (False, True)
        for place in (in_own_type, in_float32)
    )
    try:
        return first, first(module)
    except Exception:
        for observe in others:
            with suppress(Exception):
                return observe, observe(module)
        raise


def _place(device: torch.device, floats: torch.dtype, tensor: Tensor) -> Tensor:
    return tensor.detach().to(device, floats if tensor.is_floating_point() else tensor.dtype, copy=True)


def _observe(run: Run, place: Place, has_gradients: bool, module: nn.Module) -> list[Tensor]:
    """Return a sample of each output's elements. Every run starts from the same state of the random generators."""
    with preserving_state(module), torch.set_grad_enabled(has_gradients):
        remove_mixed_precision(module)  # as a copy does
        module.train()  # layers drop their caches here
        module.eval()
        return [_sample(output) for result in run(module, place) for output in _iter_tensors(result)]


def _iter_tensors(result: Any) -> Iterator[Tensor]:
    if isinstance(result, Tensor):
        yield torch.view_as_real(result.resolve_conj()) if result.is_complex() else result
    elif isinstance(result, Mapping | tuple | list):
        for item in result.values() if isinstance(result, Mapping) else result:
            yield from _iter_tensors(item)
    elif isinstance(logits := getattr(result, "logits", None), Tensor):
        yield logits


def _sample(output: Tensor) -> Tensor:
    flat = output.detach().to_dense().flatten()
    if len(flat) > KEPT_ELEMENTS:  # a fixed step could skip whole columns
        flat = flat[torch.as_tensor(np.random.default_rng(0).integers(len(flat), size=KEPT_ELEMENTS))]
    return flat.to("cpu", copy=True)


def _describe_difference(
    observe: Callable[[nn.Module], list[Tensor]], module: nn.Module, expected: Sequence[Tensor]
) -> str | None:
    """Run a module, and say how it departs from the expected outputs. Return None if it agrees with them."""
    try:
        found = observe(module)
    except Exception as error:  # noqa: BLE001  (the user's code may raise anything)
        return f"fails where the module works: {summarize(error.__cause__ or error)}"
    if list(map(len, found)) != list(map(len, expected)):
        return "returns outputs of other shapes"
    for copied, own in zip(found, expected, strict=True):
        if (is_wrong := _find_errors(copied, own)).any():
            return f"returns {copied[is_wrong][0].item():.6g} where the module returns {own[is_wrong][0].item():.6g}"
    return None


def _find_errors(found: Tensor, expected: Tensor) -> Tensor:
    """Return which elements clearly differ. The scale comes from medians, which a mask of -1e9 rarely inflates."""
    precision = torch.finfo(expected.dtype).eps if expected.is_floating_point() else 0
    rounding = max(ROUNDING, 2 * precision)
    finite = expected[expected.isfinite()].double()
    limit = 0.0
    if len(finite):
        spread = (finite - finite.median()).abs().median()
        limit = float(TOLERANCE * spread + rounding * finite.abs().median())
    return ~torch.isclose(found.double(), expected.double(), rtol=rounding, atol=limit, equal_nan=True)


def _explain(module: nn.Module, copied: nn.Module) -> str:
    """Name the attributes that a copy has lost, and the methods that may have lost them."""
    own, other = list_state(module), list_state(copied)
    changed = [path for path, value in own.items() if path not in other or not _is_alike(value, other[path])]
    lost: list[str] = []
    for path in changed:
        if len(lost) < MAX_NAMED and not any(_holds(outer, path) for outer in lost):
            lost.append(path)
    holders = [value for path, value in own.items() if not lost or any(_holds(path, inner) for inner in lost)]
    methods = list(dict.fromkeys(method for value in holders for method in _list_copying_methods(type(value))))

    advice = OUTSIDE_STATE
    if methods:
        advice = f"The likely cause is {_quote(methods[:MAX_NAMED], 'or')}: keep everything that `forward` needs"
    return f"The copy lacks or changes {_quote([path or 'self' for path in lost], 'and')}. {advice}" if lost else advice


def _holds(outer: str, inner: str) -> bool:
    return outer in ("", inner) or inner.startswith((f"{outer}.", f"{outer}["))


def _is_alike(own: Any, copied: Any) -> bool:
    """Compare two values, without the items or attributes that `list_state` lists separately."""
    if isinstance(own, Tensor | np.ndarray) and isinstance(copied, Tensor | np.ndarray):
        with suppress(TypeError, RuntimeError):  # sparse tensors, and arrays of objects
            return torch.equal(torch.as_tensor(own).nan_to_num(), torch.as_tensor(copied).nan_to_num())
        return True
    if isinstance(own, bool | int | float | str | np.generic):
        return repr(own) == repr(copied)
    return type(own).__name__ == type(copied).__name__


def _list_copying_methods(kind: type) -> list[str]:
    bases = [base for base in kind.__mro__ if base.__module__.partition(".")[0] not in TRUSTED_PACKAGES]
    return [f"{base.__name__}.{name}" for base in bases for name in COPYING_METHODS if name in vars(base)]


def _quote(names: Sequence[str], conjunction: str) -> str:
    return f" {conjunction} ".join(f"`{name}`" for name in names)
