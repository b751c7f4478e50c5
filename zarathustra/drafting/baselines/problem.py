"""The learning problem of a competition: its public rows, its metric, and the folds on which models are compared."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

import numpy as np

from zarathustra.datasets.features import Rows
from zarathustra.drafting.baselines.validation import PseudoValues, score_outputs
from zarathustra.formats.preprocessing import Array, Supervised, list_targets
from zarathustra.formats.spec import ProjectSpec

LARGE_TABLE: Final = 50_000  # rows; up to here, every step of the comparison uses all rows

Folds = Sequence[tuple[Rows, Rows]]


@dataclass(frozen=True)
class Problem:
    """The public rows of a competition, its architecture and metric, and the folds on which models are compared.

    `targets` has a column for each target if there are several. `weights` and `positive_class` are the evaluator's.
    """

    architecture: bytes
    preprocessing: Supervised
    inputs: Array
    targets: Array
    metric: str
    folds: Folds
    weights: Array | None = None
    positive_class: int | None = None

    @property
    def outputs(self) -> int:
        return len(self.preprocessing.target.classes) or len(list_targets(self.preprocessing))

    @property
    def validation_rows(self) -> Rows:
        return np.concatenate([validation for _, validation in self.folds])

    def score(self, outputs: Array) -> PseudoValues:
        """Score a model's outputs on the validation rows."""
        rows = self.validation_rows
        return score_outputs(
            self.metric,
            outputs,
            self.targets[rows],
            "validation rows",
            scale=find_scale(self.architecture),
            weights=None if self.weights is None else self.weights[rows],
            positive_class=self.positive_class,
        )


class Candidates(Protocol):
    """The models that are compared on a problem. The best of the `eligible` ones becomes the baseline."""

    names: Sequence[str]
    eligible: Sequence[str]
    remark: str
    max_validation_rows: int

    def predict(self, name: str, training: Rows, validation: Rows) -> Array:
        """Fit a candidate on the training rows, and return its outputs on the validation rows."""

    def build_baseline(self, name: str, rows: Rows) -> bytes:
        """Fit a candidate on these rows, and return its model file. Raises Invalid if it cannot be converted."""


def find_scale(architecture: bytes) -> float:
    """Return the number by which regression errors are divided before scoring.

    A project that accepts any architecture declares this scale with its output. For a fixed architecture it is 1.
    """
    return ProjectSpec(architecture=architecture).output_scale


def sample_rows(rows: Rows, most: int) -> Rows:
    """Return a seeded random sample of at most `most` rows, in their order. It covers all periods and groups."""
    return rows if len(rows) <= most else rows[np.sort(np.random.default_rng(0).permutation(len(rows))[:most])]
