"""Builds projects with public test rows, and the default neural network and metadata for a table or images."""

from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil
from pathlib import Path
from typing import Any, Final

import numpy as np
from safetensors.numpy import load, save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, Micro
from zarathustra.datasets.features import Features
from zarathustra.datasets.sources import Table
from zarathustra.drafting.baselines.networks import OUTPUT, build_random_parameters, describe_network
from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.drafting.titles import build_title
from zarathustra.files.arrays import encode_data_set
from zarathustra.formats.evaluators.evaluator import FORMAT as EVALUATOR_FORMAT
from zarathustra.formats.evaluators.evaluator import MIN_DEALT_SAMPLES
from zarathustra.formats.measures import ONE
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TEXT, MAX_TITLE, clean_text, link_preprocessing
from zarathustra.formats.preprocessing import encode_preprocessing
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.registry import get_kind
from zarathustra.sdk.evaluation.memorization import MAX_GAIN, measure_memorization
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.store.unixfs import compute_cid

ROUNDS: Final = (32, 16)  # evaluation rounds; a small table has only enough rows for 16
MAX_LOSS: Final = 16  # the squared error at which a row's loss is clipped
NOISE: Final = (0.05, 0.1, 0.2, 0.3, 0.4, 0.6, 0.8, 1.0, 1.5, 2.0, 3.0)
MIX: Final = {"change": "mix", "share": 0.2}


@dataclass(frozen=True)
class Start:
    """The files of a new project whose test rows are public, with notes for its owner.

    `rounds` is the number of test batches per evaluation that the data is large enough for. `headroom` is the score
    improvement of a perfect model over the initial model.
    """

    artefacts: Artefacts
    rounds: int
    notes: Mapping[str, str]
    headroom: Micro = Micro(ONE)


def build_start(features: Features, title: str) -> Start:
    """Build a project whose test rows are public, with enough noise in scoring that memorizing rows earns nothing.

    Its evaluator adds enough noise that memorizing them earns nothing.

    Raises Invalid(BAD_DATA) if no noise level achieves that, or if there are too few rows for one evaluation.
    """
    rows = len(features.targets)
    paired = 2 if features.inputs.ndim > 2 else 1
    rounds = next((one for one in ROUNDS if one * MIN_DEALT_SAMPLES * paired <= rows), None)
    if rounds is None:
        least = ROUNDS[-1] * MIN_DEALT_SAMPLES * paired
        raise Invalid(Reason.BAD_DATA, f"too few rows: an evaluation needs at least {least}", rows=rows)
    data = encode_data_set({INPUT: features.inputs, TARGET: features.targets})
    architecture = describe_network(features.inputs.shape[1:], len(features.classes))
    preprocessing = encode_preprocessing(features.preprocessing) if features.preprocessing else b""
    cid = compute_cid(preprocessing) if preprocessing else None
    metadata = link_preprocessing(describe_project(features, title), cid)
    parameters = _build_constant_weights(build_random_parameters(architecture, seed=0), features)
    for noise in NOISE:
        evaluator = encode_document(_build_evaluator(features, compute_cid(data), noise))
        artefacts = Artefacts(architecture, parameters, evaluator, metadata, data, preprocessing=preprocessing)
        recall = measure_memorization(artefacts, rounds=rounds)
        if recall is None or recall.gain <= MAX_GAIN:
            return Start(artefacts, rounds, _build_project_notes(features, noise), _compute_max_gain(features))
    why = "each row stays recognizable despite noise, so models could memorize them all: hide a test set with --holdout"
    raise Invalid(Reason.BAD_DATA, why, rows=rows, inputs=features.inputs[0].size)


def _compute_max_gain(features: Features) -> Micro:
    """Return how much a perfect model improves on a constant prediction.

    That is the error rate of predicting the most frequent class, or 1 for the MSE of a standardized target.
    """
    majority = np.bincount(features.targets).max() / len(features.targets) if features.classes else 0
    return Micro(round(ONE * (1 - majority)))


def _build_project_notes(features: Features, noise: float) -> Mapping[str, str]:
    score = (
        "accuracy" if features.classes else "negative MSE of the standardized target: the mean scores −1, the best 0"
    )
    known = "the most frequent class" if features.classes else "the mean"
    return {
        "rows": f"{len(features.targets):,}, shuffled, all public",
        **describe_inputs(features),
        "score": score,
        **features.notes,
        "noise": f"standard deviation {noise:g} is added to every input, so that memorizing rows earns nothing",
        "first model": f"predicts {known}. Run train.py before you publish, or even a linear model wins a reward",
    }


def describe_inputs(features: Features) -> dict[str, str]:
    """Return notes on the shape of the inputs and the kind of target."""
    shape, classes = features.inputs.shape[1:], len(features.classes)
    kind = f"{classes} classes" if classes else "numeric (add --classes if the numbers are labels)"
    return {"inputs": get_kind(features.preprocessing).describe_inputs(shape), "target": kind}


def build_default_title(table: Table, data: Path) -> str:
    """Return a default title, such as "Price of diamonds"."""
    return build_title(table.target, data.stem)


def describe_project(features: Features, title: str, *, details: str = "") -> bytes:
    """Return metadata whose description states the problem, followed by a paragraph of `details`."""
    if features.preprocessing:
        problem = get_kind(features.preprocessing).describe_problem()
    else:  # the description is then the only record of the columns' encoding
        problem = "\n".join(clean_text(f"{name}: {meaning}") for name, meaning in features.meanings.items())
    description = f"{problem}\n\n{details}".strip()
    title = clean_text(title)[:MAX_TITLE]
    return encode_document({"format": METADATA_FORMAT, "title": title, "description": description[:MAX_TEXT]})


def _build_evaluator(features: Features, data: Cid, noise: float) -> Mapping[str, Any]:
    """Return the evaluator document, which scores accuracy or standardized MSE on augmented rows."""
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


def _build_constant_weights(parameters: bytes, features: Features) -> bytes:
    """Return weights that always predict the mean, or the most frequent class."""
    tensors = load(parameters)
    tensors[f"{OUTPUT}.weight"][:] = 0
    if features.classes:
        shares = np.bincount(features.targets, minlength=len(features.classes)) / len(features.targets)
        tensors[f"{OUTPUT}.bias"][:] = np.log(shares.clip(1e-6))
    return bytes(save(tensors))
