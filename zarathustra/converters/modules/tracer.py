"""Converts torch's ATen operators as a module calls them.

Each operator really runs, so shapes, dtypes and everything that depends only on constants come from torch itself.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import zip_longest
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor
from torch._decomp import decomposition_table
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves, tree_map, tree_map_only

from zarathustra.converters.graph.builder import Value, require
from zarathustra.converters.loading import summarize
from zarathustra.converters.modules.complex_numbers import COMPLEX_REWRITES
from zarathustra.converters.modules.elements import Elements, Operand
from zarathustra.converters.modules.layers import LAYERS
from zarathustra.converters.modules.ops import OPS
from zarathustra.converters.modules.refusals import (
    ADVICE,
    BRANCHING,
    MASKED,
    RANDOM,
    READS_VALUES,
    RefusalError,
    is_checking,
)
from zarathustra.converters.modules.rewrites import REWRITES
from zarathustra.converters.onnx.interpreter import MALFORMED
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_real_array

CONVERTERS: Final = OPS | LAYERS
# Operators that only move elements, and the positions of their data. They are converted by running them on the ids.
MOVES: Final[Mapping[str, tuple[int, ...]]] = {
    **dict.fromkeys(("clone", "cat", "stack", "flip", "roll", "repeat", "tril", "triu", "diag_embed", "im2col"), (0,)),
    **dict.fromkeys(("index", "index_select", "gather", "take", "masked_select", "embedding"), (0,)),
    **{f"{kind}_pad{rank}d": (0,) for kind in ("reflection", "replication") for rank in (1, 2, 3)},
    **{f"{kind}{rank}d": (0,) for kind in ("upsample_nearest", "_upsample_nearest_exact") for rank in (1, 2, 3)},
    **dict.fromkeys(("complex", "fill", "slice_scatter", "select_scatter", "diagonal_scatter"), (0, 1)),
    **dict.fromkeys(("index_put", "masked_scatter"), (0, 2)),
    **dict.fromkeys(("scatter", "index_copy", "index_fill"), (0, 3)),
}

Operator = Any  # torch has no public type for them
Options = Mapping[str, Any]


class Tracer(TorchDispatchMode):
    """Context in which each result that depends on an input or a weight gets its ids in `elements`."""

    def __init__(self, elements: Elements) -> None:
        super().__init__()  # type: ignore[no-untyped-call]
        self.elements = elements
        self._is_paused = False
        self._decomposing: list[Operator] = []

    @classmethod
    def _should_skip_dynamo(cls) -> bool:
        return False  # otherwise torch imports its compiler, which takes seconds

    def __torch_dispatch__(
        self, func: Operator, types: Any, args: Sequence[Any] = (), kwargs: Options | None = None
    ) -> Any:
        if self._is_paused:
            return func(*args, **kwargs or {})
        try:
            return self._dispatch(func, args, kwargs or {})
        except Invalid as error:  # the outermost operator is the one that the owner knows
            raise RefusalError(
                _get_name(func), error.why if isinstance(error, RefusalError) else error.message
            ) from error

    @contextmanager
    def paused(self) -> Iterator[None]:
        self._is_paused = True
        try:
            yield
        finally:
            self._is_paused = False

    def _dispatch(self, func: Operator, args: Sequence[Any], kwargs: Options) -> Any:
        """Run an operator, and record its results if they depend on an input or a weight."""
        name, given = _get_name(func), _list_tensors(args, kwargs)
        if name == "_conj":  # a lazy conjugate would share its ids with the original
            return self._dispatch(torch.ops.aten._conj_physical.default, args, kwargs)
        if name == "rand" and not given:  # LayerDrop draws a number even in evaluation mode, and then ignores it
            return self._forbid_reading(func(*args, **kwargs), RefusalError(name, RANDOM))
        has_only_constants = not any(map(self.elements.has_ids, given))
        changes_only_strides = torch.Tag.inplace_view in func.tags
        if has_only_constants or changes_only_strides:
            return _run(func, args, kwargs)
        if func._schema.is_mutable and (name.endswith("_") or "out" in kwargs):
            return self._write_in_place(name, args, dict(kwargs))

        result = _run(func, args, kwargs)
        outputs = _list_tensors(result)
        is_view = any(map(self.elements.has_ids, outputs))  # it shares an argument's storage, and so its ids
        if is_view:
            require(func != torch.ops.aten.view.dtype, "the bits of a number cannot be reinterpreted")
            return result
        reads_only_shapes = name.endswith("_like") or name.startswith("new_")
        if reads_only_shapes or not any(map(self.elements.is_traced, given)):
            return result
        require(name not in READS_VALUES or is_checking(), BRANCHING)
        if outputs:
            dense_args = tree_map_only(Tensor, _densify, args)
            self.record(name, outputs, self._convert(func, dense_args, kwargs, outputs))
        return result

    def _forbid_reading(self, tensor: Tensor, error: Invalid) -> Tensor:
        self.elements.set_ids(tensor, self.elements.add_source(error, tensor.numel()))
        return tensor

    def _write_in_place(self, name: str, args: Sequence[Any], kwargs: dict[str, Any]) -> Tensor:
        target: Tensor = kwargs.pop("out", args[0])
        require(name not in ("normal_", "uniform_", "bernoulli_"), RANDOM)
        with self:
            new = args[1] if name == "copy_" else getattr(torch.ops.aten, name.removesuffix("_"))(*args, **kwargs)
            new = new.to(target.dtype).expand_as(target)
        self.elements.set_ids(target, self.elements.get_ids(new))
        return target.copy_(new)

    def _convert(self, func: Operator, args: Sequence[Any], kwargs: Options, outputs: Sequence[Tensor]) -> Any:
        """Return an operator's results as graph values, operands, traced tensors or ids."""
        name = _get_name(func)
        if func.namespace == "prims" or _is_composite(func):
            return self._decompose(func, args, kwargs)
        if self._is_move(name, args, kwargs):
            return self._move(func, args, kwargs)
        require(name == "index" or torch.Tag.dynamic_output_shape not in func.tags, MASKED)
        is_complex = any(one.is_complex() for one in _list_tensors(args, outputs))
        try:
            found = None if is_complex else self.run_converter(name, args, kwargs)
            if found is None and (rewrite := (COMPLEX_REWRITES if is_complex else REWRITES).get(name)):
                with self:
                    found = rewrite(*args, **kwargs)
            return self._decompose(func, args, kwargs) if found is None else found
        except (*MALFORMED, RuntimeError) as error:
            raise Invalid(Reason.UNKNOWN_OP, f"these arguments are not supported ({summarize(error)})") from error

    def run_converter(self, name: str, args: Sequence[Any], kwargs: Options) -> Any:
        if name not in CONVERTERS:
            return None
        operands, options = tree_map_only(Tensor, self.elements.read, (args, kwargs))
        return CONVERTERS[name](*operands, **options)

    def _decompose(self, func: Operator, args: Sequence[Any], kwargs: Options) -> Any:
        """Trace torch's own definition of an operator. A primitive is defined by the operator that calls it."""
        is_primitive = func.namespace == "prims"
        definition: Any = func.impl_aten if is_primitive else decomposition_table.get(func)
        if _is_composite(func):
            definition = func.decompose
        is_circular = is_primitive and func in self._decomposing
        require(definition and not is_circular, next(why for part, why in ADVICE.items() if part in _get_name(func)))
        self._decomposing.append(func)
        try:
            with self:
                return definition(*args, **kwargs)
        finally:
            self._decomposing.pop()

    def _is_move(self, name: str, args: Sequence[Any], kwargs: Options) -> bool:
        if name not in MOVES or "reduce" in kwargs or (name == "index_put" and any(args[3:])):
            return False
        indices = [one for position, one in enumerate(args) if position not in MOVES[name]]
        return not any(map(self.elements.is_traced, _list_tensors(indices)))

    def _move(self, func: Operator, args: Sequence[Any], kwargs: Options) -> Any:
        def to_ids(data: Tensor | complex) -> Tensor | complex:
            tensor = torch.as_tensor(data)
            if not isinstance(data, Tensor):
                return torch.as_tensor(to_ids(tensor.to(args[0].dtype))).item()
            ids = torch.tensor(self.elements.get_ids(tensor).astype(np.float64))
            return torch.complex(ids[..., 0], ids[..., 1]) if tensor.is_complex() else ids

        moved = [tree_map(to_ids, one) if at in MOVES[_get_name(func)] else one for at, one in enumerate(args)]
        return to_real_array(func(*moved, **kwargs)).astype(np.int64)

    def record(self, name: str, outputs: Sequence[Tensor], found: Any) -> None:
        """Give an operator's real outputs the ids of its converted results."""
        for output, result in zip_longest(outputs, [one for one in tree_leaves(found) if one is not None]):
            if isinstance(result, Tensor):
                ids = self.elements.get_ids(result)
            elif isinstance(result, Value):
                ids = self.elements.add_value(result.reshape(output.shape)).ids
            elif result is None:
                missing = Invalid(Reason.UNKNOWN_OP, f"only the first result of {name} can be used")
                ids = self.elements.add_source(missing, output.numel())
            else:
                ids = result.ids if isinstance(result, Operand) else result
            self.elements.set_ids(output, ids)


def _run(func: Operator, args: Sequence[Any], kwargs: Options) -> Any:
    if torch.Tag.nondeterministic_seeded not in func.tags:
        return func(*args, **kwargs)
    state, result = torch.get_rng_state(), func(*args, **kwargs)
    require(torch.equal(state, torch.get_rng_state()), RANDOM)
    return result


def _is_composite(func: Operator) -> bool:
    """Return whether torch implements an operator by calling others."""
    return torch._C._dispatch_has_kernel_for_dispatch_key(func.name(), "CompositeImplicitAutograd")


def _get_name(func: Operator) -> str:
    return str(func.overloadpacket.__name__)


def _list_tensors(*nested: Any) -> list[Tensor]:
    return [one for one in tree_leaves(nested) if isinstance(one, Tensor) and not one.is_meta]


def _densify(tensor: Tensor) -> Tensor:
    return tensor if tensor.layout == torch.strided else tensor.to_dense()
