"""Reads the archive that `torch.save` writes, without running any of its code.

A tensor's values are read only when they are needed, so an optimizer's state costs no memory and counts for no limit.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import lru_cache, partial
from math import prod
from typing import Any, Final
from zipfile import ZipFile

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_array
from zarathustra.files.memory import CELL_BYTES, MAX_EXPANSION, require_allowance
from zarathustra.files.pickles import STORED, Pickled, parse_pickle
from zarathustra.files.reading import translate_read_errors
from zarathustra.starter_kit.install_source import build_install_hint

PICKLE: Final = "data.pkl"
ADVICE: Final = "save only the weights: torch.save(model.state_dict(), 'model.pt')"
SAVE_DENSE: Final = "If that is right, save dense tensors that do not share memory, as `clone()` returns them"
MAX_NESTING: Final = 40
MAX_RANK: Final = 64  # NumPy's limit
STORAGE_TYPES: Final = {
    "torch.DoubleStorage": "float64",
    "torch.FloatStorage": "float32",
    "torch.HalfStorage": "float16",
    "torch.BFloat16Storage": "bfloat16",
    "torch.LongStorage": "int64",
    "torch.IntStorage": "int32",
    "torch.ShortStorage": "int16",
    "torch.CharStorage": "int8",
    "torch.ByteStorage": "uint8",
    "torch.BoolStorage": "bool",
    "torch.ComplexFloatStorage": "complex64",
    "torch.ComplexDoubleStorage": "complex128",
}
# The first argument of these factories is the tensor itself.
TENSOR_WRAPPERS: Final = (
    "_rebuild_parameter",
    "_rebuild_parameter_with_state",
    "_rebuild_device_tensor_from_cpu_tensor",
)


@dataclass(frozen=True, eq=False)
class StoredTensor:
    """A tensor that is still in its file. NumPy reads it like an array. Tied tensors have equal `location`s."""

    shape: tuple[int, ...]
    dtype: str
    location: Hashable
    file_bytes: int
    load: Callable[[], Any]

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> NDArray[Any]:
        # A sparse or expanded tensor can have any shape in a few bytes.
        require_allowance(CELL_BYTES * prod(self.shape), self.file_bytes, SAVE_DENSE)
        with translate_read_errors("the checkpoint", reason=Reason.BAD_HEADER):
            return np.asarray(to_array(self.load()), dtype)


@dataclass(frozen=True)
class Embedded:
    """The content of an object that was pickled into a checkpoint. It is never the model, but may be a copy of it."""

    content: Any


def read_torch_archive(archive: ZipFile, file_bytes: int) -> Any:
    """Return a checkpoint as nested dicts, lists and `Embedded`s. Call this inside `translate_read_errors`.

    The archive stays open as long as one of its `StoredTensor`s lives. Raises Invalid for a whole module.
    """
    reader = _Reader(archive, file_bytes)
    if f"{reader.folder}byteorder" in archive.namelist() and reader.read_member("byteorder") != b"little":
        raise Invalid(Reason.BAD_HEADER, "the checkpoint is big-endian: load it with torch, and save it again")
    # A parsed pickle can take this much memory for each byte. Only a compressed one can exceed the allowance.
    require_allowance(MAX_EXPANSION * archive.getinfo(reader.folder + PICKLE).file_size, file_bytes)
    root = parse_pickle(reader.read_member(PICKLE))
    if isinstance(root, Pickled) and (_is_module(root) or root.name.startswith("__torch__")):
        raise Invalid(Reason.BAD_HEADER, f"the file holds a whole module; {ADVICE}")
    found = reader.convert(root, 0)
    return found.content if isinstance(found, Embedded) else found


class _Reader:
    def __init__(self, archive: ZipFile, file_bytes: int) -> None:
        self.folder = next(name for name in archive.namelist() if name.endswith(PICKLE)).removesuffix(PICKLE)
        # Consecutive tensors may be views of one large storage, as in an RNN.
        self.read_member = lru_cache(1)(partial(_read_member, archive, file_bytes, self.folder))
        self._file_bytes = file_bytes
        self._converted: dict[int, Any] = {}

    def convert(self, value: Any, depth: int) -> Any:
        if not isinstance(value, Pickled | tuple):
            return value
        if id(value) not in self._converted and depth < MAX_NESTING:
            self._converted[id(value)] = None  # a reference to a parent ends here
            self._converted[id(value)] = self._convert_once(value, depth + 1)
        return self._converted.get(id(value))

    def _convert_once(self, value: Pickled | tuple[Any, ...], depth: int) -> Any:
        if isinstance(value, tuple):
            return [self.convert(item, depth) for item in value]
        if value.has_keys:
            pairs = enumerate(value.list_pairs())
            return {key if isinstance(key, str) else _number(key, n): self.convert(v, depth) for n, (key, v) in pairs}
        if value.name == "list":
            return [self.convert(item, depth) for item in value.items]
        return self._describe_tensor(value.name, value.arguments) or Embedded(self._convert_object(value, depth))

    def _convert_object(self, value: Pickled, depth: int) -> Any:
        if array := _describe_array(value, self._file_bytes):
            return array
        state = self.convert(value.state, depth)
        if _is_module(value):  # its tensors get the names that they have in its state dict
            return _merge_tables(state)
        return state or [self.convert(item, depth) for item in value.items] or self.convert(value.arguments, depth)

    def _describe_tensor(self, factory: str, arguments: tuple[Any, ...]) -> StoredTensor | None:
        match factory.rpartition(".")[2], arguments:
            case name, [Pickled(inner, inner_arguments), *_] if name in TENSOR_WRAPPERS:
                return self._describe_tensor(inner, inner_arguments)
            case "_rebuild_from_type_v2", [Pickled(inner), _, tuple(inner_arguments), _]:  # a subclass of Tensor
                return self._describe_tensor(inner, inner_arguments)
            case "_rebuild_tensor_v2", [Pickled(name, (_, Pickled(kind), key, *_)), *view] if name == STORED:
                return self._describe_view(key, STORAGE_TYPES[kind], view[:3], view[5:])
            case "_rebuild_tensor_v3", [Pickled(name, (_, _, key, *_)), *view] if name == STORED:
                return self._describe_view(key, view[5].name.removeprefix("torch."), view[:3], view[6:])
            case "_rebuild_sparse_tensor", [Pickled(_, [str(layout)]), tuple(data)]:
                parts = [self._describe_tensor(part.name, part.arguments) for part in data[: _count_parts(layout)]]
                size = data[len(parts)]
                shape = _parse_shape(size.arguments[0] if isinstance(size, Pickled) else size)
                load = partial(_load_sparse, layout.removeprefix("torch."), parts, shape)
                return parts[-1] and StoredTensor(shape, parts[-1].dtype, load, self._file_bytes, load)
        return None

    def _describe_view(self, key: str, dtype: str, view: list[Any], metadata: list[Pickled]) -> StoredTensor:
        offset, shape, strides = int(view[0]), _parse_shape(view[1]), _parse_shape(view[2])
        flags = [name for table in metadata for name, is_set in table.list_pairs()[:2] if is_set]
        read_storage = partial(self.read_member, f"data/{key:.100}")
        load = partial(_load_view, read_storage, dtype, (shape, strides, offset), flags)
        return StoredTensor(shape, dtype, (self.read_member, key, offset, shape, strides), self._file_bytes, load)


def _read_member(archive: ZipFile, file_bytes: int, folder: str, name: str) -> bytearray:
    member = archive.getinfo(folder + name)
    require_allowance(2 * member.file_size, file_bytes)  # the bytes, and the copy that torch needs
    if getattr(member, "CRC", None) == 0:  # `torch.serialization.set_crc32_options` can leave checksums out
        del member.CRC
    with archive.open(member) as file:
        return bytearray(file.read(member.file_size))


def _number(key: object, position: int) -> int:
    """Return a key that is safe to hash. A pickled optimizer's keys are tensors."""
    return key if isinstance(key, int) and 0 <= key < 1 << 32 else position


def _is_module(value: Pickled) -> bool:
    state = value.state
    return isinstance(state, Pickled) and state.has_keys and "_parameters" in state.items[::2]


def _merge_tables(module: dict[str, Any]) -> dict[str, Any]:
    tables = (module.get(name) for name in ("_parameters", "_buffers", "_modules"))
    return {name: value for table in tables if isinstance(table, dict) for name, value in table.items()}


def _count_parts(layout: str) -> int:
    """Return how many dense tensors make up a sparse one: its values, and one or two of indices."""
    return 2 if layout.endswith("coo") else 3


def _parse_shape(sizes: Any) -> tuple[int, ...]:
    if len(sizes) > MAX_RANK or not all(isinstance(size, int) and 0 <= size < 1 << 63 for size in sizes):
        raise Invalid(Reason.BAD_HEADER, "the checkpoint has a tensor with an impossible shape")
    return tuple(sizes)


def _describe_array(value: Pickled, file_bytes: int) -> StoredTensor | None:
    """Describe a pickled NumPy array of floats. Pickle's protocol 2, which torch uses, stores its bytes as a text."""
    match value.state:
        case [1, tuple(sizes), Pickled("numpy.dtype", ["f2" | "f4" | "f8" as code, *_]), bool(is_fortran), data]:
            shape, dtype = _parse_shape(sizes), np.dtype(f"<{code}")

            def load() -> NDArray[Any]:
                content = data if isinstance(data, bytes) else data.arguments[0].encode("latin-1")
                return np.frombuffer(content, dtype).reshape(shape, order="F" if is_fortran else "C")

            return StoredTensor(shape, dtype.name, load, file_bytes, load)
    return None


def _load_view(read_storage: Callable[[], bytearray], dtype: str, view: tuple[Any, ...], flags: list[str]) -> Any:
    torch = _import_torch()
    if not prod(view[0]):
        return torch.empty(view[0], dtype=getattr(torch, dtype))
    tensor = torch.frombuffer(read_storage(), dtype=getattr(torch, dtype)).as_strided(*view)
    tensor = tensor.conj().resolve_conj() if "conj" in flags else tensor
    return -tensor if "neg" in flags else tensor.clone()  # a view would keep its whole storage in memory


def _load_sparse(layout: str, parts: list[Any], shape: tuple[int, ...]) -> Any:
    torch = _import_torch()
    require_allowance(sum(CELL_BYTES * prod(part.shape) for part in parts), parts[0].file_bytes)
    tensors = [part.load() for part in parts]
    if layout == "sparse_coo":
        return torch.sparse_coo_tensor(*tensors, shape, check_invariants=True).to_dense()
    return torch.sparse_compressed_tensor(
        *tensors, shape, layout=getattr(torch, layout), check_invariants=True
    ).to_dense()


def _import_torch() -> Any:
    try:
        import torch
    except ImportError as error:
        raise Invalid(Reason.NO_TORCH, f"reading this file needs torch: {build_install_hint('evaluation')}") from error
    return torch
