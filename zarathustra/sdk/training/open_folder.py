"""`OpenFolder`: lets a training script read a project's rows, score a model and save it for submission."""

import warnings
from collections.abc import Callable, Sequence
from os import PathLike
from pathlib import Path
from typing import Any, Final, cast

import numpy as np

from zarathustra.converters import import_model
from zarathustra.converters.loading import load_model
from zarathustra.core.findings import Finding, collect_findings, decide, parse_accept
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.types import Seed
from zarathustra.files.user_files import write_file
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.evaluation.label_check import LabelledRows, check_labels, prepare_project
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import ARCHITECTURE, CHAMPION, DATA, EVALUATOR, INITIAL, PREPROCESSING
from zarathustra.starter_kit.scripts import MODEL

SEED: Final = Seed(bytes(32))


class OpenFolder:
    """The local folder of an open-architecture project, for training scripts. It needs no network.

    The project must have one output and a JSON evaluator. A `model` is a fitted LightGBM, XGBoost, CatBoost or
    scikit-learn model, a torch module, or the path of a model file such as ONNX. A list of models, or of
    (model, weight) pairs, is their average.

    Attributes:
        inputs: The training rows as arrays by input id, or generated samples if the project has no rows.
        targets: The targets, with one row per sample.

    Raises:
        Invalid: A file is malformed.

    Example:
        project = zarathustra.OpenFolder("entry")
        print(project.score(model, slice(-500, None)))  # on the last 500 training rows
        project.save(model, fitted_on=rows)
    """

    def __init__(self, folder: str | PathLike[str]) -> None:
        self._folder = Path(folder)
        architecture, evaluator = ((self._folder / name).read_bytes() for name in (ARCHITECTURE, EVALUATOR))
        data, preprocessing = self._read_optional(DATA), self._read_optional(PREPROCESSING)
        baseline = self._read_optional(CHAMPION) or self._read_optional(INITIAL)
        spec = ProjectSpec(architecture=architecture, evaluator=evaluator, preprocessing=preprocessing)
        self._artefacts = Artefacts.from_spec(spec, baseline, data=data)
        self._architecture, prepared = prepare_project(self._artefacts)
        self._preprocessing, self._measure = spec.preprocessing, spec.measure
        samples = self._load_samples(prepared)
        (self._goal,) = prepared.goals
        (self.targets,) = prepared.compute_targets(samples)
        self.inputs = {item.id: samples[item.id] for item in self._architecture.inputs}
        self._rows = LabelledRows(self._architecture, prepared, samples, self.targets)

    def score(self, model: Any, rows: slice) -> str:
        """Return the project's metric for a model on these rows, such as "RMSE 612.3"."""
        chosen, content = self._rows.select(rows), self._convert_model(model, None, lambda _: None)  # `save` checks it
        return self._measure.format_score(chosen.score(chosen.predict(content)))

    def save(
        self, model: Any, name: str = MODEL, *, fitted_on: Any = None, accept: Sequence[str] = (), force: bool = False
    ) -> Path:
        """Convert a model, print its score on the training rows, write the file to submit, and return its path.

        Args:
            model: The model to convert.
            name: The name of the file in the project's folder.
            fitted_on: The table that you passed to `fit`, as a DataFrame, an array or a path. If you edited its
                columns, the error names them, because the model would be scored on unedited ones. It is required
                if the model shows signs of an edit.
            accept: The ids of the rules whose findings should not stop the call, such as "no-better-than-constant".
            force: Accept every objection.

        Raises:
            Invalid: The model is unsupported, exceeds the project's limits, predicts differently after the conversion,
                or fails the check against the labels or `fitted_on`.
        """
        accepted, model = parse_accept(accept, force=force), load_model(model)
        with collect_findings(accepted) as findings:
            content = self._convert_model(model, fitted_on, findings.append)
        looks_for_edits = fitted_on is None and not isinstance(model, bytes)  # a converted file takes no `fitted_on`
        if check := check_labels(self._artefacts, content, looks_for_edits=looks_for_edits):
            check.print_scores()
            findings += check.findings
        for finding in decide(findings, accepted):
            warnings.warn(finding.describe(), stacklevel=2)
        return write_file(self._folder / name, content)

    def _read_optional(self, name: str) -> bytes:
        path = self._folder / name
        return path.read_bytes() if path.exists() else b""

    def _load_samples(self, evaluator: Evaluator) -> Samples:
        if evaluator.data is not None:
            return dict(evaluator.data.tensors)
        rounds = list(map(evaluator.open_task(self._architecture.inputs, SEED, MIN_ROUNDS), range(MIN_ROUNDS)))
        return {name: cast("Any", np.concatenate([samples[name] for samples in rounds])) for name in rounds[0]}

    def _convert_model(self, model: Any, fitted_on: Any, report: Callable[[Finding], None]) -> bytes:
        return import_model(
            model,
            self._architecture,
            rows=self.inputs,
            preprocessing=self._preprocessing,
            outputs="values" if self._goal.definition.is_regression else "logits",
            targets=self.targets,
            fitted_on=fitted_on,
            report=report,
            needs_fitted_on=True,
        )
