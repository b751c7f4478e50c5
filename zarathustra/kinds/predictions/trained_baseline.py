"""The baseline of a prediction competition on one table: the model that a competition on models would have."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Array
from zarathustra.kinds.predictions.classes import match_classes
from zarathustra.kinds.predictions.description import Form
from zarathustra.kinds.predictions.entries import Template
from zarathustra.kinds.predictions.lookup import rank_classes


@dataclass(frozen=True)
class TrainedBaseline:
    """A model's predictions for the test file, as rows × targets, or with `classes` as rows × targets × probabilities.

    `weakness` says why any usual model would beat it, if that is so.
    """

    name: str
    values: Array
    classes: Sequence[str] = ()
    weakness: str = ""

    def to_entry(self, template: Template) -> Array:
        """Return the predictions as rows × the columns of an entry."""
        if template.form is Form.NUMBER:
            return self.values
        wanted, targets = template.setup.target.classes, self.values.shape[1]
        if targets > len(template.setup.target_names):  # one-hot columns, which have become the classes
            shares = np.zeros((len(self.values), 1, len(wanted)))
            shares[:, 0, :targets] = self.values[..., 1] / self.values[..., 1].sum(axis=1, keepdims=True)
        else:
            shares = self.values @ (match_classes(wanted, self.classes)[:, None] == np.arange(len(wanted)))
        match template.form:
            case Form.CLASS:
                return np.asarray(shares.argmax(axis=2))
            case Form.RANKING:
                return rank_classes(shares[:, 0], template.metric.top_k)
            case Form.PROBABILITIES:
                return shares[:, 0]
        return shares[..., 1]


# Takes the training file and the test file. Raises Invalid if no model can be trained on them.
Trainer = Callable[[Path, Path, Options], TrainedBaseline]
