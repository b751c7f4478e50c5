"""Turns a state dict into the weights file of an `architecture/4`, which names every tensor of the owner's module."""

from collections.abc import Collection, Iterator, Mapping
from functools import partial
from math import prod
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import PARAMETERS, encode_arrays, to_real_array
from zarathustra.files.model_copies import SavedState, find_common_path
from zarathustra.files.model_parts import COMPILED, HOW_TO_CHOOSE, LOSS, MAX_DEPTH, Entries, choose_model, is_tensor
from zarathustra.files.sb3 import NORMALIZER
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.module_state import COUNTER, NAME, PARAMETER, StateTensor
from zarathustra.formats.parameters import iter_fixed_state

ROUNDING: Final = 1e-5  # a computed buffer, such as a table of sines, differs between machines in its last bits
OTHER_CLASS: Final = "Use the owner's class with the owner's arguments, or the module from `zarathustra.load_module`"
MERGED: Final = "It has no adapter, as after `merge_and_unload`. Use the peft model with its adapter unmerged"
WITHOUT_STATISTICS: Final = "Pass the Stable-Baselines3 model itself, with its VecNormalize, and not only its policy"
TORCH_TABLES: Final = ("_parameters", "_buffers", "_modules", "_flat_weights")


class OtherClassError(Invalid):
    """A model's tensors are not those of the owner's class."""

    def __init__(self, cause: str) -> None:
        super().__init__(Reason.BAD_SHAPE, f"{cause}. {OTHER_CLASS}")


def encode_state(
    checkpoint: Mapping[str, Any],
    architecture: Architecture,
    base: bytes,
    attributes: Mapping[str, Any],
    *,
    part: str | None = None,
) -> bytes:
    """Return a checkpoint's weights as float32. Raises Invalid unless they mean the same in the owner's module."""
    found = match_names(
        choose_state(checkpoint, architecture.weights, architecture.fixed, part), architecture, attributes
    )
    given = {one for one in architecture.fixed if found.keys() & one.names}
    for one, published in iter_fixed_state(architecture, base) if given else ():
        if one in given and not _is_close(read_tensor(one, found), published):
            why = f"`{one.name}` differs from the project's, which contributors cannot change"
            remedy = "Start from `zarathustra.load_champion(module, folder)`, and do not train or round it"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. {remedy}")
    with np.errstate(over="ignore"):  # validation reports infinity
        weights = {one.name: read_tensor(one, found).astype(np.float32) for one in architecture.weights}
    return encode_arrays(weights, PARAMETERS)


def choose_state(
    checkpoint: Mapping[str, Any], weights: tuple[StateTensor, ...], fixed: tuple[StateTensor, ...], part: str | None
) -> dict[str, Any]:
    """Return the tensors of a checkpoint's only model with these weights, or of the one that `part` names."""
    chosen = choose_model(checkpoint, partial(_find_models, weights, fixed), part)
    return {name: entry.tensor for name, entry in chosen.items()}


def _find_models(
    weights: tuple[StateTensor, ...], fixed: tuple[StateTensor, ...], entries: Entries
) -> list[SavedState]:
    known = {name: tensor for tensor in weights + fixed for name in tensor.names}
    models = []
    for prefix in _list_prefixes(entries, weights):
        tensors = {
            name: entry.tensor
            for name, entry in entries.items()
            if name.startswith(prefix) and (own := known.get(name.removeprefix(prefix))) and _fits(entry.tensor, own)
        }
        names = [next((prefix + name for name in weight.names if prefix + name in tensors), "") for weight in weights]
        if all(names):
            parameters = [name for name, weight in zip(names, weights, strict=True) if weight.role == PARAMETER]
            models.append(SavedState(prefix.removesuffix("."), tensors, parameters))
    # The project's model may contain a frozen twin of its own layers, such as a target network.
    return [model for model in models if not any(model.tensors.keys() < other.tensors.keys() for other in models)]


def match_names(
    checkpoint: Mapping[str, Any], architecture: Architecture, attributes: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the tensors of a checkpoint and a module's attributes by the owner's names, without a wrapper's prefix.

    Raises Invalid(BAD_SHAPE) if a weight is missing, a tensor is unknown, or a shape differs.
    """
    return match_state(checkpoint, architecture.weights, architecture.fixed, attributes)


def match_state(
    checkpoint: Mapping[str, Any],
    weights: tuple[StateTensor, ...],
    fixed: tuple[StateTensor, ...],
    attributes: Mapping[str, Any],
) -> dict[str, Any]:
    """Like `match_names`, for a module that has no architecture yet."""
    saved = dict(_iter_tensors(checkpoint))
    prefix = find_prefix(saved, weights)
    tensors = dict(_iter_tensors(attributes)) | saved
    found = {name.removeprefix(prefix): one for name, one in tensors.items() if name.startswith(prefix)}
    known = {name: one for one in weights + fixed for name in one.names}
    for name in filter(known.__contains__, found):
        _validate_shape(name, found[name], known[name])
    for name in saved:
        if not name.endswith(COUNTER) and not (name.startswith(prefix) and name.removeprefix(prefix) in known):
            _require_harmless(name, prefix)
    return found


def _require_harmless(name: str, prefix: str) -> None:
    """Raise Invalid unless a tensor that the project's model lacks is a loss's, or lies beside it and is no layer's."""
    if LOSS.search(name.removeprefix(find_common_path([name, prefix]))):
        return
    why = f"the project's model has no tensor `{name}`"
    if name.startswith(prefix):
        raise OtherClassError(why)
    if name.endswith((".weight", ".bias")):
        raise OtherClassError(f"{why}. If the model is only {prefix[:-1]!r}, name that {HOW_TO_CHOOSE}")


def _list_prefixes(names: Collection[str], weights: tuple[StateTensor, ...]) -> list[str]:
    """Return the prefixes under which the first weight may be found."""
    prefixes = {name.removesuffix(end) for end in weights[0].names for name in names if name.endswith(f".{end}")}
    return ["", *sorted(prefixes, key=lambda prefix: (prefix.count("."), prefix))]


def find_prefix(names: Collection[str], weights: tuple[StateTensor, ...]) -> str:
    """Return the one prefix under which all weights are found."""
    missing = {
        prefix: [one.name for one in weights if not any(prefix + name in names for name in one.names)]
        for prefix in _list_prefixes(names, weights)
    }
    complete = [prefix for prefix, lacking in missing.items() if not lacking]
    if not complete:
        first, *others = min(missing.values(), key=len)
        more = f" and {len(others)} more" if others else ""
        why = f"the model lacks the project's weight `{first}`{more}"
        if first.startswith(f"{NORMALIZER}."):
            raise Invalid(Reason.BAD_SHAPE, f"{why}. {WITHOUT_STATISTICS}")
        if _lacks_adapter(first, names):
            raise Invalid(Reason.BAD_SHAPE, f"{why}. {MERGED}")
        raise OtherClassError(why)
    complete = [prefix for prefix in complete if not LOSS.search(prefix)] or complete  # a loss has a `weight` too
    if complete[0] and not all(prefix.startswith(complete[0]) for prefix in complete):
        places = ", ".join(repr(prefix.rstrip(".")) for prefix in complete)
        raise Invalid(Reason.BAD_SHAPE, f"found several models, {places}: pass only the one that you mean")
    return complete[0]


def _lacks_adapter(missing: str, names: Collection[str]) -> bool:
    """Return whether a missing weight belongs to a peft adapter, and none of these tensors does."""
    if "lora_" in missing:
        return not any("lora_" in name for name in names)
    kind = missing.partition(".default")[0].rpartition(".")[2]  # such as vera_lambda_b
    is_adapter_weight = ".default." in f"{missing}." and kind != "modules_to_save"
    return is_adapter_weight and not any(kind in name for name in names)


def _fits(tensor: Any, wanted: StateTensor) -> bool:
    shape, is_complex = tuple(tensor.shape), "complex" in str(tensor.dtype)
    return (shape, is_complex) in ((wanted.shape, wanted.is_complex), (wanted.stored_shape, False))


def _validate_shape(name: str, tensor: Any, wanted: StateTensor) -> None:
    if not _fits(tensor, wanted):
        shape = tensor.shape
        kind = "complex" if wanted.is_complex else "real"
        why = f"`{name}` has the shape {list(shape)}, but the project's is {kind} with the shape {list(wanted.shape)}"
        raise OtherClassError(why)


def read_tensor(one: StateTensor, found: Mapping[str, Any]) -> NDArray[Any]:
    first, *others = (to_real_array(found[name]).reshape(one.stored_shape) for name in one.names if name in found)
    if not all(np.array_equal(first, other, equal_nan=True) for other in others):
        raise OtherClassError(f"the project ties {' and '.join(one.names)}, but they differ")
    return first


def _is_close(found: NDArray[Any], published: NDArray[Any]) -> bool:
    if np.array_equal(found, published):
        return True
    if published.dtype.kind != "f":
        return False
    typical = np.quantile(np.abs(np.nan_to_num(published, posinf=0, neginf=0)), 0.5, method="lower")
    return np.allclose(found, published, ROUNDING, ROUNDING * min(typical, 1), equal_nan=True)


def list_attributes(module: Any) -> dict[str, Any]:
    """Return the tensors and arrays of a torch module that its state dict lacks, also those in lists and dicts."""
    held = {
        f"{path}.{name}".lstrip("."): value
        for path, part in module.named_modules(remove_duplicate=False)
        for name, value in (*vars(part).items(), *part.named_buffers(recurse=False, remove_duplicate=False))
        if name not in TORCH_TABLES
    }
    saved = dict(_iter_tensors(module.state_dict(keep_vars=True)))
    saved_ids = set(map(id, saved.values()))  # a plain list may repeat layers that the module has registered
    return {
        name: one
        for name, one in _iter_tensors(held)
        if name not in saved and id(one) not in saved_ids and NAME.fullmatch(name) and not isinstance(one, np.generic)
    }


def _iter_tensors(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    """Yield the numeric, non-empty tensors and arrays in nested containers, with their dotted paths."""
    if is_tensor(value):
        if prod(value.shape):
            yield ".".join(path).replace(f"{COMPILED}.", ""), value
    elif isinstance(value, Mapping | list | tuple) and len(path) <= MAX_DEPTH:
        for key, item in value.items() if isinstance(value, Mapping) else enumerate(value):
            yield from _iter_tensors(item, (*path, str(key)))
    elif hasattr(type(value), "named_modules"):  # a layer in a plain list
        yield from _iter_tensors(value.state_dict(keep_vars=True), path)
