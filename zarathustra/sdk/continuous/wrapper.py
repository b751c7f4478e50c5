"""Writes the published `evaluator.py`: the owner's code, followed by a short wrapper with the operators' settings."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final

from zarathustra.formats.score_scale import ScoreScale
from zarathustra.formats.versions import DECLARATION
from zarathustra.sdk.continuous.own_code import OwnFile, TorchModel, TrialRound

RESERVED: Final = re.compile(r"\b(SAMPLES|CALLS|LOSS_RANGE|DIFFERENCE_RANGE|LEVEL|TRAINING_LOSS)\b")
FUTURE: Final = re.compile(r"(?m)^from __future__ import [\w, ]+")
WRAPPER: Final = '''


# --- Added by zarathustra.create_continuous. Operators read these settings, and call the last function. ---
import numpy as _np

ZARATHUSTRA_SCORE = {scale}
{settings}
{adapter}

def _scaled_losses(model, rng):
    """Return each sample's distance from the best value, in the unit of on-chain scores."""
    values = _np.atleast_1d(_np.asarray(own_evaluate({model}, rng), float))
    values = values.reshape(len(values), -1).mean(axis=1){clip}
    return (values - ZARATHUSTRA_SCORE["best"]) * ZARATHUSTRA_SCORE["scale"]


def evaluate(model, rng):
    return {result}
'''
ADAPTER: Final = '''

def _call(model, *inputs):
    """Accept any batch axes, and return the outputs in the same form as the torch module."""
    from collections import namedtuple

    shapes = {shapes}
    batch = _np.shape(inputs[0])[: _np.ndim(inputs[0]) - len(shapes[0])]
    outputs = model(*(_np.reshape(x, (-1, *shape)) for x, shape in zip(inputs, shapes)))
    y = [one.reshape(batch + one.shape[1:]) for one in (outputs if isinstance(outputs, tuple) else [outputs])]
    return {result}
'''


@dataclass(frozen=True)
class Wrapper:
    """The contents of the wrapper. `highest_loss` is the owner's own LOSS_RANGE, in the owner's unit."""

    scale: ScoreScale
    settings: Mapping[str, float | str]
    highest_loss: float | None = None
    adapter: str = ""


def write_evaluator(evaluator: OwnFile, wrapper: Wrapper) -> bytes:
    """Return the file to publish, without the declaration of its format. The owner's lines keep their numbers."""
    # The wrapper defines these names again, and the owner's code must keep its own values.
    own = re.sub(r"(?m)^def +evaluate\b", "def own_evaluate", RESERVED.sub(r"OWN_\1", evaluator.source))
    losses = "_scaled_losses(model, rng)"
    added = WRAPPER.format(
        scale=json.dumps(asdict(wrapper.scale), ensure_ascii=False),
        settings="\n".join(f"{name} = {json.dumps(value)}" for name, value in wrapper.settings.items()),
        adapter=wrapper.adapter,
        model="lambda *inputs: _call(model, *inputs)" if wrapper.adapter else "model",
        clip="" if wrapper.highest_loss is None else f".clip(max={wrapper.highest_loss!r})",
        result=losses if "LOSS_RANGE" in wrapper.settings else f"-{losses}.mean()",
    )
    return (own.replace(DECLARATION, "").rstrip() + added).encode()


def declare_format(evaluator: bytes) -> bytes:
    """Put the declaration of `evaluator/3` first. Only imports from `__future__` must precede it."""
    source = evaluator.decode()
    return "\n".join([*FUTURE.findall(source), DECLARATION, FUTURE.sub("", source)]).encode()


def write_adapter(model: TorchModel, rounds: Sequence[TrialRound]) -> str:
    """Return the code that makes the operators' model behave like the module, or "" if it already does.

    Theirs takes exactly one batch axis, and returns an array or a flat tuple.
    """
    leaves: list[str] = []
    result = _describe_outputs(model(*model.example), leaves)
    is_flat = result == ("y[0]" if len(leaves) == 1 else f"({', '.join(leaves)},)")
    if is_flat and all(len(batch) == 1 for one in rounds for batch in one.batches):
        return ""
    return ADAPTER.format(shapes=[one.shape[1:] for one in model.example], result=result)


def _describe_outputs(outputs: Any, leaves: list[str]) -> str:
    """Return an expression that builds this structure from the list `y` of its arrays."""
    if isinstance(outputs, Mapping):
        return "{" + ", ".join(f"{key!r}: {_describe_outputs(one, leaves)}" for key, one in outputs.items()) + "}"
    if isinstance(outputs, tuple | list):
        kind = f'namedtuple("Outputs", {outputs._fields})' if hasattr(outputs, "_fields") else ""
        return f"{kind}({', '.join(_describe_outputs(one, leaves) for one in outputs)},)"
    leaves.append(f"y[{len(leaves)}]")
    return leaves[-1]
