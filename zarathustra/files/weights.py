"""Converts checkpoints to the format that operators accept: safetensors with tensors named `<node>.<tensor>`.

It reads safetensors (also sharded), torch files (without running their code), NumPy archives, and modules or arrays in
memory. Wrappers are recognized by structure: a checkpoint holds one state dict, and a prefix that all names share comes
from a wrapper. A file that is already valid is returned unchanged.
"""

import json
import re
import zipfile
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from io import BytesIO
from pathlib import Path
from pickle import UnpicklingError
from typing import Any, Final, Protocol, TypeAlias

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.adapters import (
    compare_settings,
    read_settings,
    require_same_adapters,
    require_same_model,
    require_same_settings,
    restore_adapter_names,
)
from zarathustra.files.arrays import PARAMETERS, decode_arrays, encode_arrays, is_safetensors
from zarathustra.files.checkpoints import restore_parameters
from zarathustra.files.lora import encode_adapter
from zarathustra.files.reading import describe_content, read_file
from zarathustra.files.saved_folders import (
    SUBMIT_MODULE,
    Layout,
    SavedFile,
    explain_unusable_folder,
    find_weights_file,
    locate_files,
    read_layout,
    report_changed_settings,
    report_other_adapters,
    restore_names,
)
from zarathustra.files.state_dicts import COMPILED, MAX_DEPTH, OtherClassError, encode_state, list_attributes
from zarathustra.formats.architecture import ARCHITECTURE_4, Architecture
from zarathustra.formats.float_types import DTYPES
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import ADAPTER_CONFIG
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.module_state import COUNTER
from zarathustra.formats.open_architecture import AnyArchitecture
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.tensor_file import Shape, find_shapes, read_tensors
from zarathustra.starter_kit.install_source import build_install_hint

MAX_INDEX_BYTES: Final = 1024 * 1024  # the index file of a sharded model
PARTS_OF_ATTENTION: Final = ("qkv", "projection")  # the only tensors whose names have two parts
ADVICE: Final = "save only the weights: torch.save(model.state_dict(), 'model.pt')"
NOT_TENSORS: Final = f"the file holds more than tensors, such as a whole module, or is damaged; {ADVICE}"
PLAIN_PICKLE: Final = (
    "the file is a plain pickle, as from `pickle.dump` or PyTorch before 1.6, which cannot be read safely; if you "
    f"trust it, load it yourself, and {ADVICE}"
)
MAPPINGS: Final = (".defaultdict", ".AttributeDict")  # mapping classes of Python and Lightning
LAYER_TENSOR: Final = re.compile(r"(^|[._])(weight|bias|running_mean|running_var)(_[a-z0-9_]+)?$")


class Module(Protocol):
    """The part of `torch.nn.Module` that is needed here, so that torch is imported only to read its files."""

    def state_dict(self) -> Mapping[str, Any]:
        """Return the tensors by name."""


Model: TypeAlias = Module | Mapping[str, NDArray[Any]] | str | Path
ReadPart: TypeAlias = Callable[[str], bytes]


def encode_model(model: Model) -> bytes:
    """Return a model's weights as the safetensors file that a project with a fixed architecture takes.

    Args:
        model: A torch module, its tensors by name, or the path of a checkpoint.

    Raises:
        Invalid: The file is unreadable, or a tensor cannot be stored as float32.
    """
    if isinstance(model, str | Path):
        return _read_path(Path(model), decode_model)
    try:
        return _encode_checkpoint(model) if isinstance(model, Mapping) else _encode_module(model)
    except (AttributeError, TypeError, ValueError, RuntimeError) as error:
        found, wanted = type(model).__name__, "a module, arrays by name or a path"
        raise Invalid(Reason.BAD_SHAPE, f"found a {found}, expected {wanted}", cause=error) from error


def encode_weights(model: Model | bytes, architecture: Architecture, base: bytes = b"") -> bytes:
    """Return a module, a state dict or a checkpoint as the weights file of a fixed architecture. Raises Invalid.

    For a converted module, any fixed state and adapter settings must equal those in `base`.
    """
    if architecture.language:
        return encode_adapter(model, architecture.language)
    if isinstance(model, bytes):
        return fit_parameters(model, architecture, base)
    if not architecture.weights:
        return fit_parameters(encode_model(model), architecture)
    if isinstance(model, str | Path):
        return _encode_path(Path(model), architecture, base)
    if isinstance(model, Mapping):
        return encode_state(model, architecture, base, {})
    if not hasattr(type(model), "named_modules"):
        raise Invalid(Reason.BAD_SHAPE, f"found a {type(model).__name__}, expected a module, arrays by name or a path")
    require_same_adapters(model, base)
    return encode_state(model.state_dict(), architecture, base, list_attributes(model))


def _encode_path(path: Path, architecture: Architecture, base: bytes) -> bytes:
    """Convert a checkpoint, or the folder of `save_pretrained`, for an `architecture/4`."""
    layout = read_layout(base) or []
    files = locate_files(path, layout)
    report_other_adapters(path, files or [find_weights_file(path)])
    report_changed_settings(files, layout)
    try:
        if not files or all(file.is_state_dict for file in layout):
            return _read_path(path, partial(_decode_state, architecture, base))
        return encode_state(read_saved_files(files, layout, list(architecture.tensors)), architecture, base, {})
    except Invalid as error:
        if files and (problem := explain_unusable_folder(architecture, base)):
            raise Invalid(error.reason, f"{problem}. {SUBMIT_MODULE}", path=path) from error
        if isinstance(error, OtherClassError) and find_weights_file(path) != path:
            why = f"{error.message}. If you did, `save_pretrained` has renamed or left out tensors. {SUBMIT_MODULE}"
            raise Invalid(error.reason, why, **error.details) from error
        raise


def read_saved_files(paths: Sequence[Path], layout: Layout, names: Sequence[str]) -> dict[str, Any]:
    """Read the files of a saved module whose weights have these names. Raises Invalid for other adapter settings."""
    files = [_read_path(path, partial(_decode_saved_file, file)) for path, file in zip(paths, layout, strict=True)]
    return restore_adapter_names(restore_names(files, layout), names)  # the owner may have had another version of peft


def _decode_saved_file(file: SavedFile, content: bytes, read_part: ReadPart) -> Mapping[str, Any]:
    if file.adapter:
        config = _read_adapter_config(read_part)
        compare_settings(config, file.adapter.encode())
        require_same_model(config, file.adapter.encode())
    return _read_tensors(content, read_part)


def _decode_state(architecture: Architecture, base: bytes, content: bytes, read_part: ReadPart) -> bytes:
    """Convert a checkpoint for an `architecture/4`. A valid weights file keeps its bytes, and so its CID."""
    with suppress(Invalid):
        read_tensors(content, {one.name: one.stored_shape for one in architecture.weights}, DTYPES)
        return content
    found, adapter_config = _decode_checkpoint(list(architecture.tensors), content, read_part)
    require_same_settings(adapter_config, base)
    require_same_model(adapter_config, read_settings(base))
    return encode_state(found, architecture, base, {})


def read_checkpoint(path: Path, names: Sequence[str]) -> tuple[Mapping[str, Any], bytes]:
    """Read a checkpoint of a module whose weights have these names. If peft saved it, also return its settings."""
    return _read_path(path, partial(_decode_checkpoint, names))


def _decode_checkpoint(names: Sequence[str], content: bytes, read_part: ReadPart) -> tuple[Mapping[str, Any], bytes]:
    found = _read_tensors(content, read_part)
    restored = dict(zip(_strip_wrapper_prefixes(names), names, strict=True))
    if found.keys() == restored.keys():  # `encode_model` takes the owner's `net.` for a wrapper
        return {restored[name]: one for name, one in found.items()}, b""
    adapter = restore_adapter_names(found, names)
    if adapter.keys() == found.keys():
        return found, b""
    return adapter, _read_adapter_config(read_part)


def _read_adapter_config(read_part: ReadPart) -> bytes:
    with suppress(Invalid):
        if config := read_part(ADAPTER_CONFIG):
            return config
    why = f"this is a peft adapter without its {ADAPTER_CONFIG}, so its settings cannot be checked"
    raise Invalid(Reason.BAD_SHAPE, f"{why}. Pass the folder that `save_pretrained` wrote")


def read_base(path: Path, architecture: bytes) -> bytes:
    """Read an architecture's base model. That of an `architecture/4` is no checkpoint, so it is never converted."""
    if ARCHITECTURE_4 in list_used_formats(architecture):
        return read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    return encode_model(path)


def _read_path[T](path: Path, decode: Callable[[bytes, ReadPart], T]) -> T:
    path = find_weights_file(path)
    content = read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    try:
        return decode(content, lambda name: read_file(path.with_name(name), max_bytes=MAX_PARAMETERS_BYTES))
    except Invalid as error:
        error.details = {"path": path, **error.details}
        raise


def _encode_module(model: Module) -> bytes:
    """Encode a torch module's state dict.

    If the module is or wraps a single network that `build_module` created from a project's architecture, only that
    network's trainable tensors are kept.
    """
    parts = getattr(model, "modules", lambda: ())()
    graphs = [part for part in parts if isinstance(getattr(part, "architecture", None), Architecture)]
    if len(graphs) != 1:
        return _encode_checkpoint(model.state_dict())
    state, architecture = graphs[0].state_dict(), graphs[0].architecture
    trained = {name: state[name] for name in architecture.tensors}
    return encode_weights(trained, architecture) if architecture.weights else _encode_checkpoint(trained)


def fit_submission(content: bytes, architecture: AnyArchitecture, base: bytes = b"") -> bytes:
    """Validate a model for submission, and rename its tensors to match the project's architecture if that is fixed.

    Raises Invalid if operators would reject it.
    """
    if isinstance(architecture, Architecture):
        content = fit_parameters(content, architecture, base)
    validate_submission(architecture, content)
    return content


def fit_parameters(parameters: bytes, architecture: Architecture, base: bytes = b"") -> bytes:
    """Rename a checkpoint's tensors to the names that a project's architecture uses.

    Frozen tensors are left out, because operators have them. A file that lacks a tensor is returned unchanged. Raises
    Invalid(BAD_SHAPE) if the result would compute something different from the saved model.
    """
    if architecture.language:
        return parameters
    if architecture.weights:
        return _decode_state(architecture, base, parameters, lambda _: b"")
    found = _read_shapes(parameters)
    if not found or found.keys() == architecture.tensors.keys():
        return parameters
    restored = restore_parameters(decode_arrays(parameters), architecture)
    return parameters if restored is None else encode_arrays(restored, PARAMETERS)


def decode_model(content: bytes, read_part: ReadPart) -> bytes:
    """Convert a model file of any supported format to safetensors.

    `read_part` reads another shard of a sharded model. Raises Invalid with BAD_HEADER if the file is not a model,
    BAD_SHAPE if it is ambiguous, OVERSIZE if it is too large, and NO_TORCH if reading it needs torch.
    """
    if is_safetensors(content) and not _needs_conversion(content):
        return content
    return _encode_checkpoint(_read_tensors(content, read_part))


def _needs_conversion(content: bytes) -> bool:
    """Return whether a safetensors file needs renaming or casting. A corrupt file is left for validation to reject."""
    shapes = _read_shapes(content)
    try:
        read_tensors(content, shapes, DTYPES)
    except Invalid as error:
        return error.reason is Reason.BAD_SHAPE
    return () in shapes.values() or _strip_wrapper_prefixes(shapes) != list(shapes)


def _read_shapes(content: bytes) -> Mapping[str, Shape]:
    """Return the shapes in a safetensors file, or an empty mapping if it is corrupt. Validation reports that later."""
    try:
        return find_shapes(content)
    except Invalid:
        return {}


def _read_tensors(content: bytes, read_part: ReadPart) -> Mapping[str, Any]:
    """Load a model file as a mapping, which may be nested and may hold more than tensors."""
    if is_safetensors(content):
        return decode_arrays(content)
    if content.startswith(b"PK\x03\x04"):
        names = _list_archive(content)
        if all(name.endswith(".npy") for name in names):
            return dict(np.load(BytesIO(content), allow_pickle=False))
        if not any(name.endswith("data.pkl") for name in names):
            raise Invalid(Reason.BAD_HEADER, "found a zip archive: unpack it, and name the model in it")
        return _load_torch(content)
    if content.startswith(b"\x80"):
        raise Invalid(Reason.BAD_HEADER, PLAIN_PICKLE)
    if b'"weight_map"' in content[:MAX_INDEX_BYTES]:
        return _read_shards(content, read_part)
    raise Invalid(Reason.BAD_HEADER, f"found {describe_content(content)}, expected a model; {ADVICE}")


def _list_archive(content: bytes) -> list[str]:
    """List a zip archive's members. Raises Invalid(OVERSIZE) if they would unpack to more than a model's size limit."""
    try:
        members = zipfile.ZipFile(BytesIO(content)).infolist()
    except (zipfile.BadZipFile, ValueError, NotImplementedError) as error:
        raise Invalid(Reason.BAD_HEADER, "the archive is damaged: download or save it again", cause=error) from error
    if sum(member.file_size for member in members) > 2 * MAX_PARAMETERS_BYTES:
        raise Invalid(Reason.OVERSIZE, f"the archive holds more than a model can have; {ADVICE}")
    return [member.filename for member in members]


def _load_torch(content: bytes) -> Mapping[str, Any]:
    """Load a torch file safely: none of its code runs, and objects other than tensors and containers are skipped."""
    try:
        import torch
    except ImportError as error:
        why = f"reading this file needs torch: {build_install_hint('evaluation')}"
        raise Invalid(Reason.NO_TORCH, why) from error
    try:
        foreign = torch.serialization.get_unsafe_globals_in_checkpoint(BytesIO(content))
        stand_ins: list[Any] = [
            (_skip_mapping if name.endswith(MAPPINGS) else _SkippedObject, name) for name in foreign
        ]
        with torch.serialization.safe_globals(stand_ins):
            found = torch.load(BytesIO(content), map_location="cpu", weights_only=True)
    except (UnpicklingError, RuntimeError, EOFError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise Invalid(Reason.BAD_HEADER, NOT_TENSORS) from error
    if isinstance(found, _SkippedObject):
        raise Invalid(Reason.BAD_HEADER, NOT_TENSORS)
    return found if isinstance(found, Mapping) else {}


class _SkippedObject:
    """Inert stand-in for a class or function that a checkpoint names, such as numpy's scalars or a configuration."""

    def __init__(self, *_: object) -> None:
        pass

    def __setstate__(self, _: object) -> None:
        pass


def _skip_mapping(*_: object) -> OrderedDict[object, object]:
    """Stand-in for a mapping class: torch's unpickler sets items only on dicts."""
    return OrderedDict()


def _read_shards(index: bytes, read_part: ReadPart) -> Mapping[str, Any]:
    """Load the tensors of a sharded model from the files that its index lists."""
    try:
        names = sorted({Path(name).name for name in json.loads(index)["weight_map"].values()})
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise Invalid(Reason.BAD_HEADER, "the index of the sharded model has no weight_map") from error
    tensors: dict[str, Any] = {}
    length = 0
    for name in names:
        part = read_part(name)
        length += len(part)
        if length > MAX_PARAMETERS_BYTES:
            raise Invalid(Reason.OVERSIZE, "the model's shards are too large in total", limit=MAX_PARAMETERS_BYTES)
        if b'"weight_map"' in part[:MAX_INDEX_BYTES] and not is_safetensors(part):
            raise Invalid(Reason.BAD_HEADER, "the index of the sharded model lists another index", name=name)
        tensors |= _read_tensors(part, read_part)
    return tensors


def _encode_checkpoint(found: Mapping[str, Any]) -> bytes:
    tensors = _find_state_dict(found)
    return encode_arrays(dict(zip(_strip_wrapper_prefixes(tensors), tensors.values(), strict=True)), PARAMETERS)


def _find_state_dict(found: Mapping[str, Any]) -> Mapping[str, Any]:
    """Find the state dict in a checkpoint. Raises Invalid(BAD_SHAPE) unless there is exactly one."""
    models = dict(_iter_state_dicts(found))
    # A checkpoint may also hold RNG state, a loss history or class weights. None of those has layer names.
    layered = {place: one for place, one in models.items() if any(map(_is_layer_tensor, one))}
    models = layered or models
    if not models:
        raise Invalid(Reason.BAD_SHAPE, f"found no named tensors; {ADVICE}")
    if len(models) > 1:
        names = ", ".join(map(repr, models))
        raise Invalid(Reason.BAD_SHAPE, f"found several models, {names}: save the one that you mean")
    return next(iter(models.values()))


def _is_layer_tensor(name: str) -> bool:
    return "." in name and LAYER_TENSOR.search(name) is not None


def _is_integer(tensor: Any) -> bool:
    return "int" in str(tensor.dtype)


def _iter_state_dicts(found: Mapping[str, Any], place: str = "") -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield each candidate state dict in a nested checkpoint, with its dotted path.

    Optimizer state is skipped, because its keys are numbers. Scalars are skipped too: they are batch counters or
    losses, and no op stores one.
    """
    named = {name: one for name, one in found.items() if isinstance(name, str) and not name.endswith(COUNTER)}
    tensors = {name: one for name, one in named.items() if hasattr(one, "dtype") and getattr(one, "shape", None)}
    if any(map(_is_layer_tensor, tensors)):  # integers beside layers are indices or a generator's state
        tensors = {name: one for name, one in tensors.items() if _is_layer_tensor(name) or not _is_integer(one)}
    if tensors:
        yield place, tensors
    if place.count(".") < MAX_DEPTH:
        for name, one in named.items():
            if isinstance(one, Mapping):
                yield from _iter_state_dicts(one, f"{place}.{name}".lstrip("."))


def _strip_wrapper_prefixes(tensors: Iterable[str]) -> list[str]:
    """Strip the prefixes that wrappers such as DataParallel or torch.compile add to tensor names."""
    names = [[part for part in name.split(".") if part != COMPILED] for name in tensors]
    wrappers = {tuple(name[: -_count_essential_name_parts(name)]) for name in names}
    if len(wrappers) == 1:
        names = [name[len(next(iter(wrappers))) :] for name in names]
    return [".".join(name) for name in names]


def _count_essential_name_parts(name: list[str]) -> int:
    """Return how many trailing parts of a dotted tensor name must be kept when wrapper prefixes are stripped."""
    return 3 if name[-2:-1] and name[-2] in PARTS_OF_ATTENTION else 2
