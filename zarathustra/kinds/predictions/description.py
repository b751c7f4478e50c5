"""Says what an entry's file must hold in a competition on predictions, and what the host gets for the prize."""

from collections.abc import Sequence
from enum import Enum, auto
from math import sqrt
from typing import Final

from zarathustra.core.formatting.sentences import join_names
from zarathustra.formats.entry_traits import PREDICTIONS
from zarathustra.formats.evaluators.goals import MAX_LOSS
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.metrics import Metric
from zarathustra.formats.preprocessing import PredictionFiles

DATA_FOLDER: Final = "data"  # in a pulled project
PROMISE: Final = (
    "The prize buys predictions and a promise. The winner is asked to deliver its code, but no contract can enforce "
    "that, or check that the code is any good."
)
LOOKS_SHUFFLED: Final = (
    "These predictions are not clearly better on the public rows than in a random order. Check that each one is "
    "beside its own id, and that any probabilities refer to the right class."
)
HARD_LABELS: Final = (
    "These predictions look like class labels, but the metric scores probabilities, so labels score much worse. "
    "Submit the result of `predict_proba` instead of `predict`."
)
FAR_OFF: Final = (
    "These predictions are far outside the range of the labels. Check their unit, and look for outliers. Scores are "
    "clipped, so this entry may get the worst possible one."
)
TOO_SMALL: Final = (
    "These predictions are far smaller than the labels. Check their unit, undo any scaling or logarithm, and write "
    "numbers without thousands separators: 77.619 is read as less than 78."
)
MAX_SHRINKAGE: Final = 30  # a usable model's predictions are never this many times smaller than the best constant
OTHER_CLASS: Final = "(any other)"  # a last class that no row has, so that an entry can predict an unlisted one

FOLDER: Final = """\
The host's files are in `{data}/`. Use any method and any hardware, and write `{predictions}` beside
`sample_submission.csv`, which lists the ids and has the right columns. Rows are matched by id, in any order.

~~~~text
An entry is a table with {columns}.
~~~~
{links}"""

LINKS: Final = """
The host keeps more data elsewhere. Download it, and compare its hash with the output of `sha256sum`:

{links}
"""


class Form(Enum):
    """The kind of value that an entry gives for each row."""

    NUMBER = auto()
    CLASS = auto()
    RANKING = auto()  # the most likely classes, best first
    SCORE = auto()  # for the second of two classes; only the order of the rows counts
    PROBABILITY = auto()  # of the second of two classes
    PROBABILITIES = auto()  # one for each class


def choose_form(setup: PredictionFiles, metric: Metric) -> Form:
    """Return the kind of value that a competition's metric scores."""
    if not setup.target.classes:
        return Form.NUMBER
    if metric.uses_top_class:
        return Form.CLASS
    if metric.top_k:
        return Form.RANKING
    if len(setup.target.classes) > 2:
        return Form.PROBABILITIES
    return Form.SCORE if metric.is_binary else Form.PROBABILITY


def compute_max_distance(metric: Metric, scale: float) -> float | None:
    """Return the root mean squared error from which a score may be clipped, or None if the metric is bounded.

    If one block has all of the error, its pseudo-value is up to BLOCKS times the score.
    """
    if not (metric.loss_power or metric.needs_nonzero_target):
        return None
    is_squared = metric.loss_power == 2 and not metric.takes_root
    return scale * (sqrt(MAX_LOSS / BLOCKS) if is_squared else MAX_LOSS / BLOCKS)


def compute_min_size(metric: Metric, scale: float) -> float | None:
    """Return the root mean square below which predictions are too small even for labels around zero.

    Returns None if the metric ignores their unit, as a correlation does.
    """
    if not metric.is_regression or not (metric.loss or metric.loss_power):
        return None
    # Other metrics aim at the median, which skewed labels can have at any fraction of their standard deviation.
    return scale / (10 * MAX_SHRINKAGE) if metric.loss_power == 2 else 0


def list_classes(setup: PredictionFiles) -> Sequence[str]:
    """Return the classes that the owner's data has."""
    classes = setup.target.classes
    return classes[:-1] if classes[-1:] == (OTHER_CLASS,) else classes


def list_columns(setup: PredictionFiles, metric: Metric) -> Sequence[str]:
    """Return the columns of the sample submission that follow the id."""
    return setup.target.classes if choose_form(setup, metric) is Form.PROBABILITIES else setup.target_names


def describe_columns(setup: PredictionFiles, metric: Metric) -> str:
    """Describe an entry's columns, as in "the columns 'id' and 'churn', the probability of the class 'yes'"."""
    classes = list_classes(setup)
    last = repr(classes[-1]) if classes else ""
    meaning = {
        Form.NUMBER: "the predicted number",
        Form.CLASS: f"the predicted class ({join_names(classes, 'or')})",
        Form.RANKING: f"up to {metric.top_k} classes, best first and separated by spaces ({join_names(classes, 'or')})",
        Form.SCORE: f"the probability of the class {last}, or any score that rises with it",
        Form.PROBABILITY: f"the probability of the class {last}",
        Form.PROBABILITIES: "the probability of each class",
    }[choose_form(setup, metric)]
    return f"the columns {join_names([*setup.id_columns, *list_columns(setup, metric)])}, for {meaning}"


def describe_folder(setup: PredictionFiles, metric: Metric) -> str:
    """Write the part of a project's brief that says how to make an entry."""
    links = "\n".join(f"- <{link.url}>: `{link.sha256}`" for link in setup.links)
    return FOLDER.format(
        data=DATA_FOLDER,
        predictions=PREDICTIONS.file,
        columns=describe_columns(setup, metric),
        links=LINKS.format(links=links) if links else "",
    )
