"""Writes the published `evaluator.py`: the owner's code, followed by a short wrapper with the operators' settings."""

import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Final

from zarathustra.formats.score_scale import ScoreScale
from zarathustra.formats.versions import DECLARATION, GOAL_DECLARATION
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.store.unixfs import compute_cid

RESERVED: Final = re.compile(r"\b(SAMPLES|CALLS|LOSS_RANGE|DIFFERENCE_RANGE|LEVEL|TRAINING_LOSS|HANDLES_NON_FINITE)\b")
FUTURE: Final = re.compile(r"(?m)^from __future__ import [\w, ]+(?:#.*)?\r?\n")
WRAPPER: Final = '''


# --- Added by zarathustra.create_continuous. Operators read these settings, and call the last function. ---
import numpy as _np

ZARATHUSTRA_SCORE = {scale}
{settings}
{adapter}{restorer}

def _scaled_losses(model, rng{data}):
    """Return each sample's distance from the best value, times the scale."""
    result = own_evaluate({model}, rng{own_data})
    values = _np.array(result[ZARATHUSTRA_SCORE["name"]] if isinstance(result, dict) else result, float, ndmin=1)
    values = values.reshape(len(values), -1).mean(axis=1){clip}
    return (values - ZARATHUSTRA_SCORE["best"]) * ZARATHUSTRA_SCORE["scale"]


def evaluate(model, rng{data}):
    return {result}
'''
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


@dataclass(frozen=True)
class Wrapper:
    """The contents of the wrapper. `highest_loss` is the owner's own LOSS_RANGE, in the owner's unit."""

    scale: ScoreScale
    settings: Mapping[str, float | str]
    highest_loss: float | None = None
    adapter: str = ""


def write_evaluator(evaluator: OwnFile, wrapper: Wrapper) -> bytes:
    """Return the file to publish. Its first line declares the format, so the owner's lines move down by one."""
    # The wrapper defines these names again, and the owner's code must keep its own values.
    own = re.sub(r"(?m)^def +evaluate\b", "def own_evaluate", RESERVED.sub(r"OWN_\1", evaluator.source))
    settings, data = dict(wrapper.settings), ""
    if evaluator.data:
        own = re.sub(r"""(?<!["'])\bDATA\b""", "OWN_DATA", own)
        settings["DATA"], data = compute_cid(evaluator.data), ", data"
    scale = {name: value for name, value in asdict(wrapper.scale).items() if value is not None}
    added = WRAPPER.format(
        scale=json.dumps(scale, ensure_ascii=False),
        settings="\n".join(
            f"{name} = {json.dumps(value) if isinstance(value, str) else value}" for name, value in settings.items()
        ),
        adapter=wrapper.adapter,
        model="_adapt(model)" if wrapper.adapter else "model",
        clip="" if wrapper.highest_loss is None else f".clip(max={wrapper.highest_loss!r})",
        data=data,
        restorer=_write_restorer(evaluator),
        own_data=", _restore_types(data)" if evaluator.restored_types else data,
        result=_write_result(wrapper, f"_scaled_losses(model, rng{data})"),
    )
    source = own.replace(DECLARATION, "").replace(GOAL_DECLARATION, "").rstrip() + added
    declaration = DECLARATION if wrapper.scale.goal is None else GOAL_DECLARATION
    # Imports from `__future__` must come first, and take their line with them.
    return "".join([*FUTURE.findall(source), f"{declaration}\n", FUTURE.sub("", source)]).encode()


def _write_restorer(evaluator: OwnFile) -> str:
    if not evaluator.restored_types:
        return ""
    restorer = RESTORE_TYPES.format(types=dict(evaluator.restored_types))
    return restorer + RESTORE_FOR_TRAINING if evaluator.find_function("generate") else restorer


def _write_result(wrapper: Wrapper, losses: str) -> str:
    if wrapper.scale.goal is not None:
        return f"-_np.arcsinh({losses}.mean())"
    return losses if "LOSS_RANGE" in wrapper.settings else f"-{losses}.mean()"
