"""Finds further copies of a model's weights in a checkpoint, such as their moving average, and matches their tensors.

Libraries store an average under the model's names, under names without dots, or as a list. So a copy is recognized by
its shapes.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import takewhile
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.files.arrays import to_real_array
from zarathustra.files.torch_files import StoredTensor

# The words that name averaged weights. Optimizers average gradients under names such as `exp_avg`.
AVERAGE: Final = re.compile(
    r"(?i:(?<![a-z])(emas?|swa|(?<!exp_)(?<!square_)(?<!grad_)avg|averag[a-z]*|shadows?|polyak)(?![a-z]))"
    r"|(?<![A-Z])EMA|Ema(?![a-z])"
)
STATISTICS: Final = ("running_mean", "running_var")
COMPARED_VALUES: Final = 256  # of each matrix, to tell which one an average follows
MIN_COMPARED_VALUES: Final = 16  # fewer can correlate by chance

Tensors = Mapping[str, Any]


@dataclass(frozen=True)
class SavedState:
    """A model's tensors in a checkpoint, by their full names, in the file's order.

    `parameters` names the trainable ones in the module's order, if that is known.
    """

    place: str
    tensors: Tensors
    parameters: Sequence[str] = ()

    @cached_property
    def floats(self) -> list[str]:
        """The names of the tensors that can be averaged. A tied tensor has only its first name."""
        first_names: dict[Hashable, str] = {}
        for name, tensor in self.tensors.items():
            if is_float(tensor):
                first_names.setdefault(locate(tensor), name)
        return list(first_names.values())

    @cached_property
    def learned(self) -> list[str]:
        return [name for name in self.floats if not name.endswith(STATISTICS)]

    @cached_property
    def size(self) -> int:
        """The number of values that an average would have."""
        return sum(prod(self.tensors[name].shape) for name in self.parameters or self.learned)

    @cached_property
    def names_by_shape(self) -> Mapping[tuple[int, ...], list[str]]:
        names = defaultdict(list)
        for name, tensor in self.tensors.items():
            names[tuple(tensor.shape)].append(name)
        return dict(names)

    @cached_property
    def _keys(self) -> dict[str, str]:
        wrapper = find_common_path(self.tensors)
        return {name: _simplify(name.removeprefix(wrapper)) for name in self.tensors}

    def find_namesake(self, name: str, tensor: Any) -> str | None:
        """Return the model's tensor with this shape and, apart from a prefix and separators, this name."""
        key, candidates = _simplify(name), self.names_by_shape.get(tuple(tensor.shape), [])
        matches = [own for own in candidates if self._keys[own] and key.endswith(self._keys[own])]
        return max(matches, key=lambda own: len(self._keys[own]), default=None)


def find_common_path(names: Iterable[str]) -> str:
    """Return the longest dotted path that contains all these names."""
    return find_common_start(names).rpartition(".")[0]


def find_common_start(texts: Iterable[str]) -> str:
    columns = takewhile(lambda letters: len(set(letters)) == 1, zip(*texts, strict=False))
    return "".join(letters[0] for letters in columns)


def is_float(tensor: Any) -> bool:
    return "float" in str(tensor.dtype) or "complex" in str(tensor.dtype)


def locate(tensor: Any) -> Hashable:
    """Return a value that tied tensors share."""
    if isinstance(tensor, StoredTensor):
        return tensor.location
    is_dense_torch = str(getattr(tensor, "layout", "")) == "torch.strided"
    return (tensor.data_ptr(), tuple(tensor.shape), tensor.stride()) if is_dense_torch else id(tensor)


def find_copies(model: SavedState, leftovers: Tensors) -> list[Tensors]:
    """Return the groups of leftover tensors that repeat the model's shapes."""
    floats = {name: tensor for name, tensor in leftovers.items() if is_float(tensor)}
    vectors = {name: tensor for name, tensor in floats.items() if _is_flattened_average(model, name, tensor)}
    named = {name: tensor for name, tensor in floats.items() if name not in vectors and AVERAGE.search(name)}
    unnamed = {name: tensor for name, tensor in floats.items() if not AVERAGE.search(name)}
    flattened = [{name: vector} for name, vector in vectors.items()]
    return [*flattened, *_iter_copies(model, named, 0), *_iter_copies(model, unnamed, 0)]


def _is_flattened_average(model: SavedState, name: str, tensor: Any) -> bool:
    is_new_shape = tuple(tensor.shape) not in model.names_by_shape
    return is_new_shape and tuple(tensor.shape) == (model.size,) and AVERAGE.search(name) is not None


def _iter_copies(model: SavedState, group: Tensors, depth: int) -> Iterator[Tensors]:
    """Yield the smallest groups of names with a common path that each hold a whole copy."""
    if not (repeated := _count_repeated(model, group)):
        return
    children: dict[str, dict[str, Any]] = defaultdict(dict)
    for name, tensor in group.items():
        if len(path := name.split(".")) > depth:
            children[path[depth]][name] = tensor
    has_whole_child = any(_count_repeated(model, child) == repeated for child in children.values())
    if not has_whole_child and _is_copy(model, group):
        yield group
    else:
        for child in children.values():
            yield from _iter_copies(model, child, depth + 1)


def _count_repeated(model: SavedState, group: Tensors) -> int:
    """Return how many of the model's values have a counterpart in a tensor of the same shape."""
    counts = Counter(tuple(tensor.shape) for tensor in group.values())
    return sum(prod(shape) * min(count, len(model.names_by_shape.get(shape, ()))) for shape, count in counts.items())


def _is_copy(model: SavedState, group: Tensors) -> bool:
    """Return whether shapes repeat by more than chance. Class weights, say, have the shape of the last bias."""
    repeats = {name: tensor for name, tensor in group.items() if tuple(tensor.shape) in model.names_by_shape}
    is_most_of_model = 2 * _count_repeated(model, repeats) > model.size
    is_called_average = all(map(AVERAGE.search, repeats))
    if is_most_of_model == is_called_average:
        return is_most_of_model
    is_numbered = all(name[-1:].isdigit() for name in repeats)
    has_several = len(repeats) > 1 or (is_called_average and any(len(one.shape) > 1 for one in repeats.values()))
    return has_several and (is_numbered or all(model.find_namesake(*item) for item in repeats.items()))


def match_copy(model: SavedState, copy: Tensors) -> dict[str, Any] | None:
    """Return a copy's tensors under the model's names, or None unless there is only one way to assign them."""
    is_list = all(name.rpartition(".")[2].isdigit() for name in copy)
    if not is_list and (matched := _match_names(model, copy)):
        return matched
    return _match_list(model, list(copy.values())) if all(name[-1:].isdigit() for name in copy) else None


def _match_names(model: SavedState, copy: Tensors) -> dict[str, Any] | None:
    matched = {}
    for name, tensor in copy.items():
        own = model.find_namesake(name, tensor)
        if own in matched or (own is None and prod(tensor.shape) > 1):  # a single number may be the decay
            return None
        if own is not None:
            matched[own] = tensor
    return matched


def _match_list(model: SavedState, tensors: Sequence[Any]) -> dict[str, Any] | None:
    """Assign tensors in order. A list may leave out buffers and frozen parameters."""
    shapes = [tuple(tensor.shape) for tensor in tensors]
    for names in (model.parameters, model.floats, model.learned):
        candidates = [(name, tuple(model.tensors[name].shape)) for name in names]
        earliest, latest = _align(shapes, candidates), _align(shapes[::-1], candidates[::-1])[::-1]
        if len(earliest) == len(shapes) and earliest == latest:
            matched = dict(zip(earliest, tensors, strict=True))
            if not _is_misordered(model, matched):
                return matched
    return None


def _align(shapes: Sequence[tuple[int, ...]], candidates: Sequence[tuple[str, tuple[int, ...]]]) -> list[str]:
    """Give each shape the next candidate that has it, as far as there is one."""
    names: list[str] = []
    for name, shape in candidates:
        if len(names) < len(shapes) and shape == shapes[len(names)]:
            names.append(name)
    return names


def _is_misordered(model: SavedState, matched: Tensors) -> bool:
    """Return whether a matrix follows another one of the same shape, as if the layers were listed in another order."""
    for shape, names in model.names_by_shape.items():
        if len(names) < 2 or len(shape) < 2 or prod(shape) < MIN_COMPARED_VALUES:
            continue
        raw = np.stack([_compute_direction(model.tensors[name]) for name in names])
        for index, name in enumerate(names):
            if name in matched:
                correlations = raw @ _compute_direction(matched[name])
                if correlations.max() > max(0.8, correlations[index] + 0.2):
                    return True
    return False


def _compute_direction(tensor: Any) -> NDArray[np.float64]:
    values = to_real_array(tensor).ravel()[:COMPARED_VALUES].astype(np.float64)
    values = np.nan_to_num(values, posinf=0, neginf=0)
    return values / (float(np.linalg.norm(values)) or 1)


def _simplify(name: str) -> str:
    """Return a name without separators and words such as `ema`, which libraries add or remove."""
    return re.sub(r"[\W_]", "", AVERAGE.sub("", name))
