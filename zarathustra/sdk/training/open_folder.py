"""`OpenFolder`: lets a training script read a project's rows, score a model and save it for submission."""

from os import PathLike
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.core.promotion import MIN_ROUNDS, mean_score
from zarathustra.core.types import Seed
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.evaluators.holdout import BLOCKS, find_holdout
from zarathustra.formats.measures import describe_evaluator
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import parse_preprocessing
from zarathustra.formats.work import prepare_evaluator
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import compute_pseudo_values
from zarathustra.scoring.metrics import REGRESSION
from zarathustra.sdk.converters import import_model
from zarathustra.sdk.files.user_files import write_file
from zarathustra.sdk.projects.folder import ARCHITECTURE, DATA, EVALUATOR, PREPROCESSING
from zarathustra.starter_kit.scripts import MODEL

SEED: Final = Seed(bytes(32))


class OpenFolder:
    """The local folder of an open-architecture project, for training scripts. It needs no network.

    The project must have one output and a JSON evaluator. A `model` is a fitted LightGBM, XGBoost, CatBoost or
    scikit-learn model, a torch module, or the path of a model file such as ONNX.

    Attributes:
        inputs: The training rows as arrays by input id, or generated samples if the project has no rows.
        targets: The targets, with one row per sample.

    Raises:
        Invalid: A file is malformed.

    Example:
        project = zarathustra.OpenFolder("entry")
        print(project.score(model, slice(-500, None)))  # on the last 500 training rows
        project.save(model)
    """

    def __init__(self, folder: str | PathLike[str]) -> None:
        self._folder = Path(folder)
        architecture, evaluator, preprocessing = map(self._read, (ARCHITECTURE, EVALUATOR, PREPROCESSING))
        self._architecture = parse_open_architecture(architecture)
        self._preprocessing = parse_preprocessing(preprocessing) if preprocessing else None
        self._measure = describe_evaluator(evaluator, preprocessing, architecture)
        rounds = BLOCKS if find_holdout(evaluator) else MIN_ROUNDS
        prepared = prepare_evaluator(self._architecture, evaluator, self._read(DATA), rounds)
        samples = self._load_samples(prepared)
        (self._goal,) = prepared.goals
        (self.targets,) = prepared.compute_targets(samples)
        self.inputs = {item.id: samples[item.id] for item in self._architecture.inputs}

    def score(self, model: Any, rows: slice) -> str:
        """Return the project's metric for a model on these rows, such as "RMSE 612.3"."""
        graph = build_graph(*read_model(self._architecture, self._convert_model(model)))
        (outputs,) = graph.run({name: values[rows] for name, values in self.inputs.items()}).values()
        scores = compute_pseudo_values(self._goal.metric, outputs, self.targets[rows], unit=self._goal.unit)
        return self._measure.format_score(mean_score(scores))

    def save(self, model: Any, name: str = MODEL) -> Path:
        """Convert a model, write the file to submit, and return its path.

        The converted model must predict like the original, and stay within the project's size and compute limits.
        """
        return write_file(self._folder / name, self._convert_model(model))

    def _read(self, name: str) -> bytes:
        path = self._folder / name
        return b"" if name in (DATA, PREPROCESSING) and not path.exists() else path.read_bytes()

    def _load_samples(self, evaluator: Evaluator) -> Samples:
        if evaluator.data is not None:
            return dict(evaluator.data.tensors)
        rounds = list(map(evaluator.open_task(self._architecture.inputs, SEED, MIN_ROUNDS), range(MIN_ROUNDS)))
        return {name: np.concatenate([samples[name] for samples in rounds]) for name in rounds[0]}

    def _convert_model(self, model: Any) -> bytes:
        is_regression = self._goal.metric in REGRESSION
        return import_model(
            model,
            self._architecture,
            rows=self.inputs,
            preprocessing=self._preprocessing,
            outputs="values" if is_regression else "logits",
        )
