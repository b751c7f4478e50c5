"""Converts checkpoints to the format that operators accept: safetensors with tensors named `<node>.<tensor>`.

It takes the files that `model_files` reads, and modules or arrays in memory. Wrappers are recognized by structure: a
prefix that all names share comes from a wrapper. A file that is already valid is returned unchanged.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from math import prod
from pathlib import Path
from typing import Any, Final, Protocol, TypeAlias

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
from zarathustra.files.memory import require_allowance
from zarathustra.files.model_copies import AVERAGE, SavedState, Tensors, find_copies
from zarathustra.files.model_files import SavedModel, read_other_files
from zarathustra.files.model_parts import COMPILED, LOSS, Entries, choose_model, split_wrapper
from zarathustra.files.reading import read_file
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
from zarathustra.files.state_dicts import OtherClassError, encode_state, list_attributes
from zarathustra.files.torch_files import ADVICE, SAVE_DENSE, StoredTensor
from zarathustra.formats.architecture import ARCHITECTURE_4, Architecture
from zarathustra.formats.float_types import DTYPES
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import ADAPTER_CONFIG
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.module_state import COUNTER
from zarathustra.formats.open_architecture import AnyArchitecture
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.tensor_file import Shape, find_shapes, read_tensors

PARTS_OF_ATTENTION: Final = ("qkv", "projection")  # the only tensors whose names have two parts
LAYER_SUFFIXES: Final = (".weight", ".bias", ".running_mean", ".running_var")
COPIES_IN_MEMORY: Final = 3  # of the weights while they are encoded: the arrays, their bytes and the file
LAYER_TENSOR: Final = re.compile(r"(^|[._])(weight|bias|running_mean|running_var)(_[a-z0-9_]+)?$")


class Module(Protocol):
    """The part of `torch.nn.Module` that is needed here, so that torch is imported only to read its files."""

    def state_dict(self) -> Mapping[str, Any]:
        """Return the tensors by name."""


Model: TypeAlias = Module | Mapping[str, NDArray[Any]] | str | Path


def encode_model(model: Model, *, part: str | None = None) -> bytes:
    """Return a model's weights as the safetensors file that a project with a fixed architecture takes.

    Args:
        model: A torch module, its tensors by name, or the path of a checkpoint.
        part: The key of the model that you mean, such as "ema", if the checkpoint holds several.

    Raises:
        Invalid: The file is unreadable or holds several models, or a tensor cannot be stored as float32.
    """
    if isinstance(model, str | Path):
        with _opening(Path(model)) as saved:
            return _decode_model(saved, read_other_files(Path(model)), part)
    try:
        return _encode_checkpoint(model, part) if isinstance(model, Mapping) else _encode_module(model, part)
    except (AttributeError, TypeError, ValueError, RuntimeError) as error:
        found, wanted = type(model).__name__, "a module, arrays by name or a path"
        raise Invalid(Reason.BAD_SHAPE, f"found a {found}, expected {wanted}", cause=error) from error


def encode_weights(
    model: Model | bytes, architecture: Architecture, base: bytes = b"", *, part: str | None = None
) -> bytes:
    """Return a module, a state dict or a checkpoint as the weights file of a fixed architecture. Raises Invalid.

    For a converted module, any fixed state and adapter settings must equal those in `base`. `part` is as in
    `encode_model`.
    """
    if architecture.language:
        return encode_adapter(model, architecture.language)
    if isinstance(model, bytes) and architecture.weights:
        return _decode_state(architecture, base, SavedModel(model), {}, part)
    if isinstance(model, bytes):
        return fit_parameters(model if part is None else _decode_model(SavedModel(model), {}, part), architecture, base)
    if not architecture.weights:
        return fit_parameters(encode_model(model, part=part), architecture)
    if isinstance(model, str | Path):
        return _encode_path(Path(model), architecture, base, part)
    if isinstance(model, Mapping):
        return encode_state(model, architecture, base, {}, part=part)
    if not hasattr(type(model), "named_modules"):
        raise Invalid(Reason.BAD_SHAPE, f"found a {type(model).__name__}, expected a module, arrays by name or a path")
    require_same_adapters(model, base)
    return encode_state(model.state_dict(), architecture, base, list_attributes(model), part=part)


def _encode_path(path: Path, architecture: Architecture, base: bytes, part: str | None) -> bytes:
    """Convert a checkpoint, or the folder of `save_pretrained`, for an `architecture/4`."""
    layout = read_layout(base) or []
    files = locate_files(path, layout)
    report_other_adapters(path, files or [find_weights_file(path)])
    report_changed_settings(files, layout)
    try:
        if not files or all(file.is_state_dict for file in layout):
            with _opening(path) as saved:
                return _decode_state(architecture, base, saved, read_other_files(path), part)
        found = read_saved_files(files, layout, list(architecture.tensors)) | read_other_files(path)
        return encode_state(found, architecture, base, {}, part=part)
    except Invalid as error:
        if files and (problem := explain_unusable_folder(architecture, base)):
            raise Invalid(error.reason, f"{problem}. {SUBMIT_MODULE}", path=path) from error
        if isinstance(error, OtherClassError) and find_weights_file(path) != path:
            why = f"{error.message}. If you did, `save_pretrained` has renamed or left out tensors. {SUBMIT_MODULE}"
            raise Invalid(error.reason, why, **error.details) from error
        raise


def read_saved_files(paths: Sequence[Path], layout: Layout, names: Sequence[str]) -> dict[str, Any]:
    """Read the files of a saved module whose weights have these names. Raises Invalid for other adapter settings."""
    files = [_read_saved_file(path, file) for path, file in zip(paths, layout, strict=True)]
    return restore_adapter_names(restore_names(files, layout), names)  # the owner may have had another version of peft


def _read_saved_file(path: Path, file: SavedFile) -> Mapping[str, Any]:
    with _opening(path) as saved:
        if file.adapter:
            config = _read_adapter_config(saved)
            compare_settings(config, file.adapter.encode())
            require_same_model(config, file.adapter.encode())
        return saved.read_tensors()


def _decode_state(
    architecture: Architecture, base: bytes, saved: SavedModel, other_files: Mapping[str, Any], part: str | None
) -> bytes:
    """Convert a checkpoint for an `architecture/4`. A valid weights file keeps its bytes, and so its CID."""
    if part is None and not other_files:
        with suppress(Invalid):
            read_tensors(saved.content, {one.name: one.stored_shape for one in architecture.weights}, DTYPES)
            return saved.content
    found, adapter_config = _decode_checkpoint(list(architecture.tensors), saved)
    require_same_settings(adapter_config, base)
    require_same_model(adapter_config, read_settings(base))
    return encode_state({**other_files, **found}, architecture, base, {}, part=part)


def read_checkpoint(path: Path, names: Sequence[str]) -> tuple[Mapping[str, Any], bytes]:
    """Read a checkpoint of a module whose weights have these names. If peft saved it, also return its settings."""
    with _opening(path) as saved:
        return _decode_checkpoint(names, saved)


def _decode_checkpoint(names: Sequence[str], saved: SavedModel) -> tuple[Mapping[str, Any], bytes]:
    found = saved.read_tensors()
    restored = dict(zip(_strip_wrapper_prefixes(names), names, strict=True))
    if found.keys() == restored.keys():  # `encode_model` takes the owner's `net.` for a wrapper
        return {restored[name]: one for name, one in found.items()}, b""
    adapter = restore_adapter_names(found, names)
    if adapter.keys() == found.keys():
        return found, b""
    return adapter, _read_adapter_config(saved)


def _read_adapter_config(saved: SavedModel) -> bytes:
    with suppress(Invalid):
        if config := saved.read_beside(ADAPTER_CONFIG):
            return config
    why = f"this is a peft adapter without its {ADAPTER_CONFIG}, so its settings cannot be checked"
    raise Invalid(Reason.BAD_SHAPE, f"{why}. Pass the folder that `save_pretrained` wrote")


def read_base(path: Path, architecture: bytes) -> bytes:
    """Read an architecture's base model. That of an `architecture/4` is no checkpoint, so it is never converted."""
    if ARCHITECTURE_4 in list_used_formats(architecture):
        return read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    return encode_model(path)


@contextmanager
def _opening(path: Path) -> Iterator[SavedModel]:
    """Open a model file or a saved folder, and add the file's path to any error about it."""
    saved = SavedModel.open(path)
    try:
        yield saved
    except Invalid as error:
        error.details = {"path": saved.path, **error.details}
        raise


def _encode_module(model: Module, part: str | None) -> bytes:
    """Encode a torch module's state dict.

    If the module is or wraps a single network that `build_module` created from a project's architecture, only that
    network's trainable tensors are kept.
    """
    layers = getattr(model, "modules", lambda: ())()
    graphs = [layer for layer in layers if isinstance(getattr(layer, "architecture", None), Architecture)]
    if len(graphs) != 1 or part is not None:
        return _encode_checkpoint(model.state_dict(), part)
    state, architecture = graphs[0].state_dict(), graphs[0].architecture
    trained = {name: state[name] for name in architecture.tensors}
    return encode_weights(trained, architecture) if architecture.weights else _encode_checkpoint(trained, None)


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
        return _decode_state(architecture, base, SavedModel(parameters), {}, None)
    found = _read_shapes(parameters)
    if not found or found.keys() == architecture.tensors.keys():
        return parameters
    restored = restore_parameters(decode_arrays(parameters), architecture)
    return parameters if restored is None else encode_arrays(restored, PARAMETERS)


def _decode_model(saved: SavedModel, other_files: Mapping[str, Any], part: str | None) -> bytes:
    """Convert a model file of any supported format to safetensors.

    Raises Invalid with BAD_HEADER if the file is not a model, BAD_SHAPE if it is ambiguous, OVERSIZE if it is too
    large, and NO_TORCH if reading it needs torch.
    """
    may_keep = part is None and not other_files and len(saved.content) <= MAX_PARAMETERS_BYTES
    if may_keep and is_safetensors(saved.content) and not _needs_conversion(saved.content):
        return saved.content
    return _encode_checkpoint({**other_files, **saved.read_tensors()}, part)


def _needs_conversion(content: bytes) -> bool:
    """Return whether a safetensors file needs renaming or casting. Raises Invalid if it is damaged."""
    shapes = find_shapes(content)
    try:
        tensors = read_tensors(content, shapes, DTYPES)
    except Invalid as error:
        if error.reason is not Reason.BAD_SHAPE:
            raise
        return True
    has_average = bool(_list_averages(tensors)) or len(split_wrapper(SavedState("", tensors))) > 1
    return () in shapes.values() or _strip_wrapper_prefixes(shapes) != list(shapes) or has_average


def _read_shapes(content: bytes) -> Mapping[str, Shape]:
    """Return the shapes in a safetensors file, or an empty mapping if it is corrupt. Validation reports that later."""
    try:
        return find_shapes(content)
    except Invalid:
        return {}


def _encode_checkpoint(found: Mapping[str, Any], part: str | None) -> bytes:
    entries = choose_model(found, _find_state_dicts, part)
    if not (models := _find_state_dicts(entries)):
        raise Invalid(Reason.BAD_SHAPE, f"found no named tensors; {ADVICE}")
    tensors = models[0].tensors
    _require_allowed_size(tensors)
    names = _strip_wrapper_prefixes(str(entries[name].key) for name in tensors)
    return encode_arrays(dict(zip(names, tensors.values(), strict=True)), PARAMETERS)


def _find_state_dicts(entries: Entries) -> list[SavedState]:
    """Return the state dicts in a checkpoint, without scalars: those are counters or losses, and no op stores one."""
    places: dict[str, dict[str, Any]] = defaultdict(dict)
    for name, entry in entries.items():
        if isinstance(entry.key, str) and entry.tensor.shape and not name.endswith(COUNTER):
            places[entry.place][name] = entry.tensor
    # A checkpoint may also hold RNG state, a loss history or class weights. None of those has layer names.
    layered = {}
    for place, tensors in places.items():
        if layers := {name for name in tensors if _is_layer_tensor(str(entries[name].key))}:
            # Integers beside layers are indices or a generator's state.
            layered[place] = {name: one for name, one in tensors.items() if name in layers or not _is_integer(one)}
    states = [SavedState(place, _drop_averages(place, tensors)) for place, tensors in (layered or places).items()]
    models = [model for state in states for model in split_wrapper(state)]
    models = [model for model in models if not LOSS.search(model.place)] or models
    # An average that is no whole model takes the rest, such as BatchNorm's statistics, from the one that it follows.
    return [model for model in models if not any(_is_partial_average(model, other) for other in models)]


def _is_partial_average(model: SavedState, other: SavedState) -> bool:
    is_smaller_average = AVERAGE.search(model.place) is not None and len(model.tensors) < len(other.tensors)
    return is_smaller_average and bool(find_copies(other, model.tensors))


def _drop_averages(place: str, tensors: Tensors) -> Tensors:
    averages = _list_averages({name.removeprefix(f"{place}."): tensor for name, tensor in tensors.items()})
    return {name: tensor for name, tensor in tensors.items() if name.removeprefix(f"{place}.") not in averages}


def _list_averages(state: Tensors) -> set[str]:
    """Return the buffers in which a wrapper averages most of a state dict. An averaged submodule may be the model's."""
    averages = {name for name in state if AVERAGE.search(name) and not name.endswith(LAYER_SUFFIXES)}
    rest = SavedState("", {name: one for name, one in state.items() if name not in averages and not LOSS.search(name)})
    repeated = {rest.find_namesake(name, state[name]) for name in averages} - {None}
    return averages if len(repeated) > 1 and 2 * len(repeated) > len(rest.learned) else set()


def _require_allowed_size(tensors: Tensors) -> None:
    """Raise Invalid(OVERSIZE) before weights are read that no project takes, or that their files cannot contain."""
    stored = [tensor for tensor in tensors.values() if isinstance(tensor, StoredTensor)]
    values = sum(prod(tensor.shape) for tensor in stored)
    if 2 * values > MAX_PARAMETERS_BYTES:  # even in 16 bits
        raise Invalid(
            Reason.OVERSIZE, "the model has too many weights", weights=values, limit=MAX_PARAMETERS_BYTES // 2
        )
    file_bytes = sum({tensor.file_bytes for tensor in stored})
    require_allowance(COPIES_IN_MEMORY * 4 * values, file_bytes, SAVE_DENSE)


def _is_layer_tensor(name: str) -> bool:
    return "." in name and LAYER_TENSOR.search(name) is not None


def _is_integer(tensor: Any) -> bool:
    return "int" in str(tensor.dtype)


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
