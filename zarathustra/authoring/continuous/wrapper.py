"""Writes the published `evaluator.py`: the owner's code, followed by a short wrapper with the operators' settings.

The wrapper overwrites none of the owner's names. Its imports and helpers are local, and the owner's code sees its own
constants and its own `evaluate`. `comparison` tests that.
"""

import inspect
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from textwrap import indent
from typing import Final

from zarathustra.authoring.continuous.own_code import OwnFile, Repetition
from zarathustra.authoring.continuous.own_source import embed_source
from zarathustra.authoring.continuous.repetition import repeat
from zarathustra.formats.score_scale import WRAPPER_HEADING, ScoreScale
from zarathustra.formats.versions import GOAL_DECLARATION, LANGUAGE_DECLARATION, PACKAGES_DECLARATION
from zarathustra.store.unixfs import compute_cid

SCALED_LOSSES: Final = "_scaled_losses"  # clients call this function too, for training
WRAPPER: Final = '''


{heading} Operators read these settings, and call the last function. ---
ZARATHUSTRA_SCORE = {scale}
_globals_of_owner = globals().copy()
{settings}
globals().update(_globals_of_owner)  # the settings are read from the text, so the code above keeps its own values
{restorer}

def _scaled_losses(model, rng{data}, *, own_evaluate=evaluate):
    """Return each sample's distance from the best value, times the scale."""
    global evaluate
    import numpy as _np
{adapter}
    published, evaluate = evaluate, own_evaluate  # it may refer to itself
    try:
        result = own_evaluate({model}, rng{own_data})
    finally:
        evaluate = published
    values = _np.array(result[ZARATHUSTRA_SCORE["name"]] if isinstance(result, dict) else result, float, ndmin=1)
    values = values.reshape(len(values), -1).mean(axis=1){clip}
    return (values - ZARATHUSTRA_SCORE["best"]) * ZARATHUSTRA_SCORE["scale"]


def evaluate(model, rng{data}):
    import numpy as _np{scipy}

{scoring}
'''
SCORE_ONCE: Final = "return -_np.arcsinh(_scaled_losses(model, rng{data}).mean())"
SCORE_REPEATEDLY: Final = """\
{library}
means = repeat(lambda counted: _scaled_losses(counted, rng{data}).mean(), model, {count}, {max_calls})
return -_np.arcsinh(_np.mean(means))"""
RESTORE_TYPES: Final = '''
_TYPES_TO_RESTORE = {types!r}


def _restore_types(data):
    """Give the arrays the types that the data file lacks. This happens once in each round."""
    while _TYPES_TO_RESTORE:
        name, dtype = _TYPES_TO_RESTORE.popitem()
        data[name] = data[name].astype(dtype)
    return data
'''
RESTORE_FOR_TRAINING: Final = """

def generate(*arguments, _generate=generate, **keywords):
    if _TYPES_TO_RESTORE:  # a training script calls this without `evaluate`
        _restore_types(arguments[2])
    return _generate(*arguments, **keywords)
"""
INDENT: Final = "    "


@dataclass(frozen=True)
class Wrapper:
    """The contents of the wrapper. `highest_loss` is the owner's own LOSS_RANGE, in the owner's unit.

    `packed_data` is the data file of an evaluator with packages. `imports_scipy` makes operators load SciPy for them.
    """

    scale: ScoreScale
    settings: Mapping[str, float | str]
    highest_loss: float | None = None
    adapter: str = ""
    packed_data: bytes = b""
    imports_scipy: bool = False
    repetition: Repetition = field(default_factory=Repetition)


def write_evaluator(evaluator: OwnFile, wrapper: Wrapper) -> bytes:
    """Return the file to publish. Its first line declares the format, so the owner's lines move down by one."""
    declaration = PACKAGES_DECLARATION if wrapper.packed_data else GOAL_DECLARATION
    if evaluator.has_tokenizer:
        declaration = LANGUAGE_DECLARATION
    parameters, data = (["model", "rng", "data"], ", data") if evaluator.data else (["model", "rng"], "")
    added = WRAPPER.format(
        heading=WRAPPER_HEADING,
        scale=_write_scale(wrapper),
        settings=_write_settings(wrapper.settings, wrapper.packed_data or evaluator.data),
        restorer=_write_restorer(evaluator),
        data=data,
        adapter=indent(f"\n{wrapper.adapter.strip()}\n", INDENT) if wrapper.adapter else "",
        model="_adapt(model)" if wrapper.adapter else "model",
        own_data=", _restore_types(data)" if evaluator.restored_types else data,
        clip="" if wrapper.highest_loss is None else f".clip(max={wrapper.highest_loss!r})",
        scipy=f"\n{INDENT}import scipy" if wrapper.imports_scipy else "",
        scoring=indent(_write_scoring(wrapper.repetition, data), INDENT),
    )
    return (embed_source(evaluator.source, declaration, parameters, set(wrapper.settings)).rstrip() + added).encode()


def _write_scale(wrapper: Wrapper) -> str:
    scale = wrapper.scale
    line = {"name": scale.name, "best": scale.best, "scale": scale.scale, "goal": scale.goal}
    if wrapper.repetition.runs > 1:
        line["repeats"] = wrapper.repetition.runs
    return json.dumps(line, ensure_ascii=False)


def _write_settings(settings: Mapping[str, float | str], data_file: bytes) -> str:
    if data_file:
        settings = {**settings, "DATA": compute_cid(data_file)}
    literals = {name: json.dumps(value) if isinstance(value, str) else value for name, value in settings.items()}
    return "\n".join(f"{name} = {literal}" for name, literal in literals.items())


def _write_restorer(evaluator: OwnFile) -> str:
    if not evaluator.restored_types:
        return ""
    restorer = RESTORE_TYPES.format(types=dict(evaluator.restored_types))
    return restorer + RESTORE_FOR_TRAINING if evaluator.find_function("generate") else restorer


def _write_scoring(repetition: Repetition, data: str) -> str:
    if repetition.runs == 1:
        return SCORE_ONCE.format(data=data)
    library = inspect.getsource(repeat)
    return SCORE_REPEATEDLY.format(library=library, data=data, count=repetition.runs, max_calls=repetition.max_calls)
