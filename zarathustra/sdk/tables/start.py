"""The files of a project that begins with data: a network that fits it, what a score is, and the first champion."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import ceil
from typing import Any, Final

import numpy as np
from safetensors.numpy import load, save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.formats.architecture import EXACT, FORMAT
from zarathustra.formats.evaluators.evaluator import FORMAT as EVALUATOR_FORMAT
from zarathustra.formats.evaluators.evaluator import MIN_DEALT_SAMPLES
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TEXT, MAX_TITLE, clean_text, link_preprocessing
from zarathustra.formats.preprocessing import encode_preprocessing
from zarathustra.sdk.arrays import encode_data_set
from zarathustra.sdk.owning.initial import build_random_parameters
from zarathustra.sdk.owning.owner import Artefacts
from zarathustra.sdk.tables.features import Features
from zarathustra.sdk.trying.recall import MAX_GAIN, measure_recall
from zarathustra.store.unixfs import compute_cid

ROUNDS: Final = (32, 16)  # of a task; a small table has rows for the second only
HIDDEN: Final = 64
MAX_LOSS: Final = 16  # what a row can lose: less for a target that is never four spreads from its mean
NOISE: Final = (0.05, 0.1, 0.2, 0.3, 0.4, 0.6, 0.8, 1.0)
CHANNELS: Final = (16, 32)  # of the convolutions
MIX: Final = {"change": "mix", "share": 0.2}
INPUT, TARGET, OUTPUT = "x", "target", "y"

Layer = tuple[str, Mapping[str, int]]


@dataclass(frozen=True)
class Start:
    """The artefacts, the rounds of a task that the data suffices for, and what a person should know of both."""

    artefacts: Artefacts
    rounds: int
    notes: Mapping[str, str]


def build_start(features: Features, title: str) -> Start:
    """Build a project. Its evaluator adds as much noise to the rows as makes it useless to know them by heart.

    Raises Invalid(BAD_DATA) if there are too few rows for that, or for a task, which uses none twice.
    """
    rows = len(features.targets)
    paired = 2 if features.inputs.ndim > 2 else 1
    rounds = next((one for one in ROUNDS if one * MIN_DEALT_SAMPLES * paired <= rows), None)
    if rounds is None:
        least = ROUNDS[-1] * MIN_DEALT_SAMPLES * paired
        raise Invalid(Reason.BAD_DATA, f"too few rows: a task needs {least} and uses none twice", rows=rows)
    data = encode_data_set({INPUT: features.inputs, TARGET: features.targets})
    architecture = _encode(_describe_network(features.inputs.shape[1:], len(features.classes) or 1))
    preprocessing = encode_preprocessing(features.preprocessing)
    metadata = link_preprocessing(_encode(_describe_project(features, title)), compute_cid(preprocessing))
    parameters = _predict_mean(build_random_parameters(architecture, seed=0), features)
    for noise in NOISE:
        evaluator = _encode(_describe_score(features, compute_cid(data), noise))
        artefacts = Artefacts(architecture, parameters, evaluator, metadata, data, preprocessing=preprocessing)
        recall = measure_recall(artefacts, rounds=rounds)
        if recall is None or recall.gain <= MAX_GAIN:
            return Start(artefacts, rounds, _describe_start(features, noise))
    raise Invalid(Reason.BAD_DATA, "models could learn so few rows by heart: add more", rows=rows)


def _describe_start(features: Features, noise: float) -> Mapping[str, str]:
    shape = features.inputs.shape[1:]
    score = (
        f"the share of right classes, of {len(features.classes)}"
        if features.classes
        else "the squared error with a minus before it: −1 knows only the mean, 0 is perfect. --classes for names"
    )
    known = "the most frequent class" if features.classes else "the mean"
    return {
        "rows": f"{len(features.targets)}, in random order",
        "inputs": f"{' × '.join(map(str, shape))} numbers",
        "score": score,
        **features.notes,
        "noise": f"{noise:g} on each number, so that knowing the rows by heart wins nothing",
        "first model": f"knows {known} only: start from a better one (train.py), or pay for what a straight line finds",
    }


def _describe_network(shape: Sequence[int], outputs: int) -> Mapping[str, Any]:
    """Describe a chain of layers: two hidden ones for columns, two convolutions for images."""
    layers = _list_dense(*shape) if len(shape) == 1 else _list_convolutions(*shape)
    layers = [*layers, ("Linear", {"in_features": HIDDEN, "out_features": outputs})]
    names = [INPUT, *(f"{op.lower()}{place}" for place, (op, _) in enumerate(layers[:-1], start=1)), OUTPUT]
    nodes = [
        {"id": names[place], "op": op, "in": [names[place - 1]], "args": arguments}
        for place, (op, arguments) in enumerate(layers, start=1)
    ]
    inputs = [{"id": INPUT, "shape": list(shape)}]
    return {"format": FORMAT, "engine": EXACT, "inputs": inputs, "nodes": nodes, "outputs": [OUTPUT]}


def _list_dense(columns: int) -> list[Layer]:
    widths = (columns, HIDDEN, HIDDEN)
    return [
        layer
        for before, after in pairwise(widths)
        for layer in (("Linear", {"in_features": before, "out_features": after}), ("SiLU", {}))
    ]


def _list_convolutions(channels: int, height: int, width: int) -> list[Layer]:
    layers: list[Layer] = []
    for after in CHANNELS:
        layers += [("Conv2d", {"in_channels": channels, "out_channels": after, "kernel_size": 3, "padding": 1})]
        layers += [("ReLU", {})]
        channels = after
        if min(height, width) >= 4:
            layers += [("MaxPool2d", {"kernel_size": 2})]
            height, width = height // 2, width // 2
    size = channels * height * width
    return [*layers, ("Flatten", {}), ("Linear", {"in_features": size, "out_features": HIDDEN}), ("ReLU", {})]


def _describe_score(features: Features, data: Cid, noise: float) -> Mapping[str, Any]:
    """Describe the score: the share of right classes, or the mean squared error, where 1 is that of the mean."""
    changes: list[Mapping[str, Any]] = [{"change": "noise", "std": noise}]
    if features.inputs.ndim > 2:
        changes = [{"change": "shift", "by": ceil(max(features.inputs.shape[2:]) / 16)}, MIX, *changes]
    return {
        "format": EVALUATOR_FORMAT,
        "data": {"cid": data, "rows": len(features.targets), "labels": {TARGET: 1}},
        "inputs": {INPUT: {"generator": "data", "augment": changes}},
        "target": TARGET,
        "metric": "accuracy" if features.classes else "mse",
        "loss_range": 1 if features.classes else min(MAX_LOSS, ceil(np.square(features.targets).max())),
    }


def _describe_project(features: Features, title: str) -> Mapping[str, Any]:
    columns = "\n".join(f"{name}: {meaning}" for name, meaning in features.meanings.items())
    return {"format": METADATA_FORMAT, "title": clean_text(title)[:MAX_TITLE], "description": columns[:MAX_TEXT]}


def _predict_mean(parameters: bytes, features: Features) -> bytes:
    """Return parameters whose last layer answers the mean, or the most frequent class, whatever comes in."""
    tensors = load(parameters)
    tensors[f"{OUTPUT}.weight"][:] = 0
    if features.classes:
        shares = np.bincount(features.targets, minlength=len(features.classes)) / len(features.targets)
        tensors[f"{OUTPUT}.bias"][:] = np.log(shares.clip(1e-6))
    return bytes(save(tensors))


def _encode(document: Mapping[str, Any]) -> bytes:
    return (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode()
