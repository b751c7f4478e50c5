"""Chooses the model that the user means among the parts of a checkpoint.

Training state, such as an optimizer's moments, is skipped. If two parts could be the model and they differ, only the
user knows which one was validated, so the user must name it.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from math import prod
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import to_real_array
from zarathustra.files.model_copies import (
    AVERAGE,
    SavedState,
    Tensors,
    find_common_path,
    find_common_start,
    find_copies,
    locate,
    match_copy,
)
from zarathustra.files.torch_files import MAX_NESTING, Embedded, StoredTensor

COMPILED: Final = "_orig_mod"  # torch.compile can insert it anywhere in a name
MAX_DEPTH: Final = 4  # nesting depth at which to look for a checkpoint's state dict
# A small pickle can list one container, or one long key, millions of times.
MAX_VISITS: Final = 4
MAX_NAME_LENGTH: Final = 500
# A file with thousands of submodules must not make us compare every pair.
MAX_AVERAGES: Final = 4
MAX_TWINS: Final = 256
TOP_LEVEL: Final = "."
HOW_TO_CHOOSE: Final = "with --part (`part=` in Python)"
# Lightning's averaging callbacks put the model to use in `state_dict`, and keep these only to resume training.
LIGHTNING_STATE: Final = re.compile(
    r"(current_model_state|averaging_state|hyper_parameters|loops|callbacks\..*\.average_model_state)\."
)
STASHED: Final = re.compile(r"(^|\.)(collected_params|temp_stored_params)\.")  # old raw weights, beside an average
OPTIMIZER_AVERAGES: Final = ("ax", "ema", "param_ema", "swa_buffer")  # as in ASGD: the weights, not their gradients
LOSS: Final = re.compile(
    r"(?i)(^|\.)_*((\w+_)?(loss(es)?|criteri(on|a))(_\w+|f[a-z]*)?|(\w+_)?(crit|objective|lpips|b?ce|nll|xent|focal)"
    r"(_?loss|_fn)?|cross_?entropy(_?loss)?|(class|pos)_weights?)\d*(\.|$)"
)


@dataclass(frozen=True)
class Entry:
    """A tensor in a checkpoint. `place` is the dotted path of its container. An incidental one is never the model."""

    place: str
    key: str | int
    tensor: Any
    is_incidental: bool


Entries = Mapping[str, Entry]
FindModels = Callable[[Entries], list[SavedState]]


def is_tensor(value: object) -> bool:
    """Return whether a value is a numeric tensor or array, without importing torch."""
    is_array = isinstance(value, np.ndarray | np.generic) and value.dtype.kind in "fiubc"
    return is_array or isinstance(value, StoredTensor) or (hasattr(type(value), "detach") and hasattr(value, "shape"))


def choose_model(checkpoint: Mapping[Any, Any], find_models: FindModels, part: str | None) -> Entries:
    """Return a checkpoint's tensors by their dotted paths, without training state and any model but the chosen one.

    If `part` names an average, its tensors replace those of the model. Raises Invalid(BAD_SHAPE) if there is no such
    part, or if the user must choose one.
    """
    entries = dict(_iter_entries(checkpoint, (), Counter(), is_embedded=False))
    path = None if part is None else _resolve_part(entries, part)
    skipped = [STASHED.search]
    if checkpoint.keys() & {"pytorch-lightning_version", "averaging_state"}:
        skipped.append(LIGHTNING_STATE.match)
    skipped = [matches for matches in skipped if not matches(f"{path}.")]
    kept = {name: entry for name, entry in entries.items() if not any(matches(name) for matches in skipped)}
    return _choose(kept, find_models, path)


def split_wrapper(state: SavedState) -> list[SavedState]:
    """Return the models in the state dict of a wrapper that has only a model and its average, as ema-pytorch's does.

    Any other state dict is one model. If it has further layers, an averaged submodule may be part of that model.
    """
    sizes = Counter(path for name in state.tensors for path in _list_averaged_paths(name, state.place))
    for path, _ in sizes.most_common(MAX_AVERAGES):
        twins = _find_twins(state.tensors, _list_within(state.tensors, path))
        others = state.tensors.keys() - {name for twin in twins for name in twin.tensors}
        if len(twins) > 1 and all(prod(state.tensors[name].shape) == 1 or LOSS.search(name) for name in others):
            return twins
    return [state]


def _list_averaged_paths(name: str, place: str) -> list[str]:
    """Return the submodules of a state dict that contain a tensor, and are named like an average."""
    *modules, _ = name.removeprefix(f"{place}.").split(".")
    return [_join(place, ".".join(modules[: depth + 1])) for depth, one in enumerate(modules) if AVERAGE.search(one)]


def _find_twins(tensors: Tensors, names: list[str]) -> list[SavedState]:
    """Return each submodule with the same names and shapes as these tensors have below their common path."""
    start = f"{find_common_path(names)}."
    shapes = {name.removeprefix(start): tuple(tensors[name].shape) for name in names}
    first = next(iter(shapes))
    places = [name.removesuffix(first).removesuffix(".") for name in tensors if f".{name}".endswith(f".{first}")]
    twins = []
    for place in places[:MAX_TWINS]:
        found = {key: tensors[name] for key in shapes if (name := _join(place, key)) in tensors}
        if {key: tuple(tensor.shape) for key, tensor in found.items()} == shapes:
            twins.append(SavedState(place, {_join(place, key): tensor for key, tensor in found.items()}))
    return twins


def _choose(entries: Entries, find_models: FindModels, path: str | None) -> Entries:
    regular = {name: entry for name, entry in entries.items() if not entry.is_incidental}
    models = sorted(find_models(regular), key=lambda model: -len(model.tensors))
    if not models:
        return regular if path is None else _choose_within(entries, find_models, path)
    taken = {name for model in models for name in model.tensors}
    leftovers = {name: entry.tensor for name, entry in entries.items() if name not in taken}
    copies = find_copies(models[0], leftovers)
    if path is None:
        _require_one_model(models, copies)
        chosen = models[0]
    elif named := [model for model in models if model.place == path]:
        chosen = named[0]
    else:
        within = find_copies(models[0], {name: leftovers[name] for name in _list_within(leftovers, path)})
        if within and not _list_within(taken, path):
            return _replace_with_copy(entries, models, within)
        return _choose_within(entries, find_models, path)
    others = taken.union(*copies) - chosen.tensors.keys()
    return {name: regular[name] for name in _list_within(regular, path or "") if name not in others}


def _choose_within(entries: Entries, find_models: FindModels, path: str) -> Entries:
    within = {name: replace(entries[name], is_incidental=False) for name in _list_within(entries, path)}
    for name, entry in within.items():
        if len(entry.place) < len(path) < len(name):  # the part is a prefix of a state dict's keys
            within[name] = replace(entry, place=path, key=name.removeprefix(f"{path}."))
    return _choose(within, find_models, None)


def _require_one_model(models: list[SavedState], copies: list[Tensors]) -> None:
    first, *others = models
    places = [model.place or TOP_LEVEL for model in others if not _is_same_model(first, model)]
    places += [_name_copy(copy, models) for copy in copies if not _is_same(first, match_copy(first, copy))]
    if places:
        raise _ask_for_part([first.place or TOP_LEVEL, *places])


def _is_same_model(model: SavedState, other: SavedState) -> bool:
    renamed = {
        _join(model.place, name.removeprefix(other.place).lstrip(".")): one for name, one in other.tensors.items()
    }
    return renamed.keys() == model.tensors.keys() and _is_same(model, renamed)


def _is_same(model: SavedState, tensors: Tensors | None) -> bool:
    return tensors is not None and all(
        tuple(tensor.shape) == tuple(model.tensors[name].shape)
        and np.array_equal(to_real_array(tensor), to_real_array(model.tensors[name]))
        for name, tensor in tensors.items()
    )


def _replace_with_copy(entries: Entries, models: list[SavedState], copies: list[Tensors]) -> Entries:
    """Return the model with an average's tensors. Those that the average lacks, such as buffers, stay."""
    model, places = models[0], [_name_copy(copy, models) for copy in copies]
    if len(copies) > 1:
        raise _ask_for_part(places)
    matched = match_copy(model, copies[0])
    is_base_unclear = not all(_is_same_model(model, other) for other in models[1:])
    if matched is None or (is_base_unclear and not matched.keys() >= set(model.floats)):
        why = f"it is not clear which layers the tensors of {places[0]!r:.200} belong to"
        remedy = "Load them into your module, as torch_ema's `copy_to` does, and save its state dict"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. {remedy}").with_own_remedy()
    tied = {locate(model.tensors[name]): tensor for name, tensor in matched.items()}
    return {
        name: replace(entries[name], tensor=matched.get(name, tied.get(locate(tensor), tensor)))
        for name, tensor in model.tensors.items()
    }


def _name_copy(copy: Tensors, models: list[SavedState]) -> str:
    """Return the path that a copy's names share. If a model is there too, return a pattern such as `ema_*`."""
    path = next(iter(copy)) if len(copy) == 1 else find_common_path(copy)
    if all(model.place != path for model in models):
        return path
    start, reversed_end = find_common_start(copy), find_common_start(name[::-1] for name in copy)
    return f"{start}*{reversed_end[::-1]}"


def _ask_for_part(places: list[str]) -> Invalid:
    listed = ", ".join(f"{place!r:.200}" for place in places[:8])
    remedy = f"Name the one that you validated {HOW_TO_CHOOSE}"
    return Invalid(Reason.BAD_SHAPE, f"found several models, {listed}. {remedy}").with_own_remedy()


def _resolve_part(entries: Entries, part: str) -> str:
    """Return a part's full path. The user may leave out the container of a state dict's keys."""
    if part == TOP_LEVEL:
        return ""
    places = sorted({entry.place for entry in entries.values() if isinstance(entry.key, str) and "." in entry.key})
    if _list_within(entries, part):
        return part
    if len(paths := [path for place in places if _list_within(entries, path := f"{place}.{part}")]) == 1:
        return paths[0]
    known = ", ".join(f"{name!r:.100}" for name in list(dict.fromkeys(name.partition(".")[0] for name in entries))[:8])
    raise Invalid(Reason.BAD_SHAPE, f"the checkpoint has no tensors in {part!r}, only in {known}").with_own_remedy()


def _list_within(names: Iterable[str], path: str) -> list[str]:
    start, star, end = path.partition("*")
    if star:
        return [name for name in names if name.startswith(start) and name.endswith(end)]
    return [name for name in names if not path or f"{name}.".startswith(f"{path}.")]


def _join(place: str, key: object) -> str:
    return f"{place}.{key}" if place else str(key)


def _iter_entries(
    container: Any, path: tuple[str, ...], visits: Counter[int], *, is_embedded: bool
) -> Iterator[tuple[str, Entry]]:
    place = ".".join(path).replace(f"{COMPILED}.", "")
    for key, item in _iter_items(container):
        if len(place) + len(str(key)) > MAX_NAME_LENGTH:
            continue
        is_inner = is_embedded or isinstance(item, Embedded)
        value = item.content if isinstance(item, Embedded) else item
        if is_tensor(value) and prod(value.shape):
            entry = Entry(place, key, value, is_inner or len(path) > MAX_DEPTH)
            yield _join(place, key).replace(f"{COMPILED}.", ""), entry
        elif isinstance(value, Mapping | list | tuple) or hasattr(type(value), "named_modules"):
            visits[id(value)] += 1
            if visits[id(value)] <= MAX_VISITS and len(path) < MAX_NESTING:
                yield from _iter_entries(value, (*path, str(key)), visits, is_embedded=is_inner)


def _iter_items(container: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(container, list | tuple):
        return enumerate(container)
    if not isinstance(container, Mapping):
        return container.state_dict().items()  # type: ignore[no-any-return]
    if "param_groups" not in container:
        return container.items()
    # Of an optimizer's state, only averages of the weights matter.
    state = container.get("state")
    slots = [slot for slot in state.values() if isinstance(slot, Mapping)] if isinstance(state, Mapping) else []
    averages = {
        name: values for name in OPTIMIZER_AVERAGES if (values := [slot[name] for slot in slots if name in slot])
    }
    others = {key: value for key, value in container.items() if key not in ("state", "param_groups")}
    return ({name: Embedded(values) for name, values in averages.items()} | others).items()
