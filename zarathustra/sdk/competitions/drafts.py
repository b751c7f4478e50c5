"""An unpublished competition: the owner's options, its files, and estimates of what entries would earn."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from math import sqrt
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Wei
from zarathustra.formats.evaluators.goals import NEXT_TOKEN
from zarathustra.formats.evaluators.holdout import BLOCKS, FORMAT, MIN_ROWS
from zarathustra.formats.measures import Measure, describe_evaluator
from zarathustra.formats.metadata import link_preprocessing
from zarathustra.formats.preprocessing import Preprocessing, encode_preprocessing
from zarathustra.formats.work import count_max_rows
from zarathustra.scoring.holdout import OUT_OF_RANGE, compute_lower_bound
from zarathustra.sdk.baselines.validation import Progress, Validation
from zarathustra.sdk.datasets.data_file import DataFile
from zarathustra.sdk.network.config import LEGACY_ENGINES
from zarathustra.sdk.projects.defaults import choose_fee, count_attempt_blocks
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.documents import encode_document
from zarathustra.sdk.projects.prizes import MAX_REWARD, MIN_FULL_GAIN, Prize, choose_prize, write_terms
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid

# The values of --metric, and their names in an evaluator.
METRICS: Final = {
    "accuracy": "accuracy",
    "log-loss": "cross_entropy",
    "auc": "auroc",
    "f1": "f1",
    "rmse": "rmse",
    "mae": "mae",
    "r2": "r2",
}
BASELINES: Final = ("best", "linear")
FEW_ROWS: Final = 5_000  # with fewer hidden rows, many real improvements cannot be proven


@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of `project init` for a competition. `deadline` is in Unix seconds.

    `holdout` is the fraction of rows to hide as the test set. It may be 1 only in a follow-up competition, which
    inherits its training data. `metric` is a key of METRICS, and is chosen from the target by default. `baseline` is
    "best" or "linear". `block_seconds` is the chain's block time.

    A competition on a table accepts models of any architecture, unless `is_fixed` is set. `model` is the owner's own
    baseline for a table or images, in any form that `import_model` accepts; with it, any architecture is accepted.

    `engines` lists the network's scoring engines. A fixed architecture uses the engine `float32` if that is listed.
    """

    deadline: int
    holdout: float = 0.3
    target: str | None = None
    group: str | None = None
    time: str | None = None
    metric: str | None = None
    baseline: str = "best"
    model: Any = None
    is_fixed: bool = False
    has_classes: bool = False
    dropped: Sequence[str] = ()
    decimal: str | None = None
    tokenizer: Path | None = None
    drop_box: str = ""
    engines: Sequence[str] = LEGACY_ENGINES
    block_seconds: float = ETHEREUM_BLOCK_SECONDS
    progress: Progress = lambda _step: None

    def __post_init__(self) -> None:
        rules = (
            (0 < self.holdout <= 1, "--holdout is the share of rows to hide, such as 0.3"),
            (self.deadline > 0, "a competition needs a --deadline"),
            (self.group is None or self.time is None, "--group and --time cannot be combined"),
            (self.metric in (None, *METRICS), f"--metric must be one of {', '.join(METRICS)}"),
            (self.baseline in BASELINES, f"--baseline must be {' or '.join(BASELINES)}"),
            (self.model is None or self.baseline == "best", "--model is the baseline, so leave out --baseline"),
            (self.model is None or not self.is_fixed, "--model and --fixed-architecture cannot be combined"),
        )
        if problems := [problem for is_fine, problem in rules if not is_fine]:
            raise Invalid(Reason.BAD_SETTING, "; ".join(problems))


@dataclass(frozen=True)
class Estimate:
    """A reference model's validation score, and the reward in wei that an equally good entry can expect."""

    model: str
    score: Micro
    reward: Wei


@dataclass(frozen=True)
class Draft:
    """An unpublished competition, with estimates of what entries would earn. `print(draft)` summarizes it.

    Attributes:
        estimates: The validation score of each reference model, and what an equally good entry would earn.
        measure: The metric. Its `to_value` converts a score or a gain to the metric's own unit.
        provable_gain: An estimate of the smallest gain that a test set of this size can prove.
        notes: How the data was read and split, by topic.
        warnings: Problems to look at before you publish.
    """

    artefacts: Artefacts = field(repr=False)
    test_set: bytes = field(repr=False)
    terms: bytes = field(repr=False)
    measure: Measure
    validation: Validation = field(repr=False)
    estimates: Sequence[Estimate]
    provable_gain: Micro
    prize: Prize
    notes: Mapping[str, str]
    warnings: Sequence[str]

    def __str__(self) -> str:
        scores = {one.model: self.measure.format_score(one.score) for one in self.estimates}
        scores[self.validation.baseline] += " (the baseline)"
        warnings = {"warnings": "\n".join(self.warnings)} if self.warnings else {}
        return format_rows({**self.notes, **scores, "prize": self.describe_gains(), **warnings})

    def describe_gains(self) -> str:
        """Return a paragraph on how much better than the baseline a model must be to get paid."""
        measure, prize = self.measure, self.prize
        margin, paid, full = (
            measure.format_gain(self.provable_gain + gain) for gain in (0, prize.min_gain, prize.full_gain)
        )
        text = (
            f"A safety margin for luck, about {margin} in {measure.name}, is subtracted from every improvement. A "
            f"model must beat the baseline by about {paid} to be paid, and by {full} to earn the whole "
            f"{format_ether(MAX_REWARD)}."
        )
        if (measure.test_rows or 0) < FEW_ROWS and measure.metric != NEXT_TOKEN:  # a sequence has many tokens
            rows = f"{measure.test_rows:,} rows"
            text += f" The test set has only {rows}: a smaller gain earns nothing, even if it is real."
        return f"{text} {self.validation.remark}"


@dataclass(frozen=True, kw_only=True)
class Parts:
    """The files of a competition that are built differently for tables, images and text, such as model and test set."""

    architecture: bytes
    baseline: bytes
    evaluator: Mapping[str, Any]
    metadata: bytes
    preprocessing: Preprocessing
    training: DataFile
    test_set: DataFile
    validation: Validation
    notes: Mapping[str, str]
    warnings: Sequence[str] = ()
    base: bytes = b""


def describe_scoring(name: str, data: Mapping[str, Any], goal: Mapping[str, Any]) -> dict[str, Any]:
    """Return a competition's evaluator document (`evaluator/2`), with placeholders for the CID and the row counts."""
    return {
        "format": FORMAT,
        "data": {"cid": compute_cid(b""), "rows": MIN_ROWS, **data},
        "holdout": {"rows": MIN_ROWS, "codec": "raw"},
        "inputs": {name: {"generator": "data"}},
        **goal,
    }


def count_scorable_rows(architecture: bytes, evaluator: Mapping[str, Any], *, rows: int, row_bytes: int) -> int:
    """Return the maximum number of test rows that a competition's size and compute limits allow.

    `rows` is the number of training rows, and `row_bytes` is the size of one row.
    """
    described = {**evaluator, "data": {**evaluator["data"], "rows": max(rows, MIN_ROWS)}}
    return count_max_rows(architecture, encode_document(described), row_bytes=row_bytes)


def build_draft(parts: Parts, options: Options) -> Draft:
    """Assemble a competition: complete its evaluator and metadata, and set its prize from the baseline's score."""
    training, hidden, validation = parts.training, parts.test_set, parts.validation
    if tuple(validation.runs[validation.baseline]) == OUT_OF_RANGE:
        raise Invalid(Reason.BAD_DATA, "the baseline's validation score is out of range: check the data for outliers")
    data = {**parts.evaluator["data"], "cid": compute_cid(training.content), "rows": training.rows}
    holdout = {"rows": hidden.rows, "codec": parse_cid(compute_cid(hidden.content)).codec.label}
    evaluator = encode_document({**parts.evaluator, "data": data, "holdout": holdout})
    preprocessing = encode_preprocessing(parts.preprocessing)
    metadata = link_preprocessing(parts.metadata, compute_cid(preprocessing))
    artefacts = Artefacts(
        parts.architecture, parts.baseline, evaluator, metadata, training.content, parts.base, preprocessing
    )

    measure = describe_evaluator(evaluator, preprocessing, parts.architecture)
    baseline = mean_score(validation.runs[validation.baseline])
    prize = choose_prize(measure, baseline)
    samples = -(-hidden.rows // BLOCKS)
    blocks = count_attempt_blocks(
        parts.architecture, samples=samples, rounds=BLOCKS, block_seconds=options.block_seconds
    )
    fee = choose_fee(parts.architecture, samples=samples, rounds=BLOCKS)
    terms = write_terms(prize, measure, baseline=baseline, deadline=options.deadline, attempt_blocks=blocks, fee=fee)
    estimates, provable = _estimate_rewards(validation, prize, hidden.rows)
    warnings = list(parts.warnings)
    if prize.full_gain == MIN_FULL_GAIN:
        warnings.append("The baseline is almost perfect, so there is little to win. Does an input leak the target?")
    elif provable + prize.min_gain > 2 * prize.full_gain:
        warnings.append(
            "A model would have to halve the baseline's loss to be paid, so there may be no winner. Hide more rows"
            + (", or use --metric log-loss." if measure.metric in ("accuracy", "f1") else ".")
        )
    return Draft(
        artefacts, hidden.content, terms, measure, validation, estimates, provable, prize, parts.notes, warnings
    )


def _estimate_rewards(validation: Validation, prize: Prize, hidden_rows: int) -> tuple[list[Estimate], Micro]:
    """Estimate the reward that each reference model would earn, and the smallest statistically significant gain.

    Rewards depend on the lower confidence bound of the gain over the baseline. The margin between the gain and that
    bound is measured on the validation rows, and scaled to the size of the test set by the square-root law. The
    smallest significant gain is the margin of the best model other than the baseline.
    """
    baseline = validation.runs[validation.baseline]
    estimates, margins = [], {}
    for name, run in validation.runs.items():
        gain = mean_score(run) - mean_score(baseline)
        margins[name] = round((gain - compute_lower_bound(baseline, run)) * sqrt(validation.rows / hidden_rows))
        estimates.append(Estimate(name, mean_score(run), prize.compute_reward(gain - margins[name])))
    rival = max((one for one in estimates if one.model != validation.baseline), key=lambda one: one.score)
    return estimates, Micro(margins[rival.model])
