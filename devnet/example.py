"""Loads `examples/square`, the project that the local network publishes. It does not need torch."""

import json
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

from zarathustra.authoring.templates.folders import SCAFFOLD
from zarathustra.sdk.projects import folder as sdk_folder
from zarathustra.sdk.projects.definition import Artefacts

FOLDER = SCAFFOLD
TRAINING_SCRIPT = FOLDER / ("fit.py" if find_spec("torch") is None else "train.py")
FEW_SAMPLES = 256
INITIAL_SEED = 2  # the seed of `initial.safetensors`; fixed, so that demo runs are comparable


def load_artefacts(folder: Path = FOLDER, *, drop_box: str = "") -> Artefacts:
    """Load the example project's files, and write the upload service's URL (`drop_box`) into its metadata."""
    artefacts = sdk_folder.load_artefacts(folder)
    metadata = {**json.loads(artefacts.metadata), "dropBox": drop_box}
    return replace(artefacts, metadata=json.dumps(metadata).encode())


def shorten_evaluation(artefacts: Artefacts) -> Artefacts:
    """Reduce the evaluator's sample count, for runs with hundreds of tasks. A task then takes about 0.05 s."""
    evaluator = {**json.loads(artefacts.evaluator), "samples": FEW_SAMPLES}
    return replace(artefacts, evaluator=json.dumps(evaluator).encode())
