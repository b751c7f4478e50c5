"""The owner's options for a new competition."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from secrets import token_hex
from typing import Any, Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.core.competition import MAX_SLOTS
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Accepted
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.gas_costs import GasQuote
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Wei
from zarathustra.datasets.minimums import CLASS_MINIMUMS, PRIZE_MINIMUMS, Minimums
from zarathustra.drafting.baselines.validation import Progress
from zarathustra.formats import metrics
from zarathustra.formats.metadata import MAX_TITLE
from zarathustra.formats.preprocessing import DataLink
from zarathustra.formats.release_key import KeyPair, generate_key_pair
from zarathustra.starter_kit.prize import FULL_GAIN, GUARANTEED
from zarathustra.telemetry.status_line import report_step

# The values of --metric, and their names in an evaluator.
METRICS: Final = {
    **{one.option: one.name for one in metrics.METRICS.values() if one.is_regression or one.is_classification},
    metrics.MEAN_ACCURACY: "accuracy",
}
METRIC_LIST: Final = ", ".join(metrics.abbreviate_metrics(METRICS))
OTHER_METRICS: Final = "For any other measure, pass your torch module with your own `loss`, which the metric then names"
BASELINES: Final = ("best", "linear")
IMAGE_SIDES: Final = range(8, 209)  # at the largest, a data set still holds the smallest test set
ID: Final = "id"
LICENCE: Final = "Apache-2.0"


@dataclass(frozen=True)
class Secrets:
    """The random values in a competition's two secret files. Without them, anybody could test guesses against a hash.

    They are independent, because a relayer gets the leaderboard's labels and must not learn the release key.
    """

    release_key: KeyPair = field(default_factory=generate_key_pair)
    labels_salt: str = field(default_factory=token_hex, repr=False)


@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of `project init` for a competition. `deadline` is in Unix seconds.

    `holdout` is the fraction of rows to hide as the test set. It may be 1 only in a follow-up competition, which
    inherits its training data. `metric` is a key of METRICS, and is chosen from the target by default. `baseline` is
    "best" or "linear". `block_seconds` is the chain's block time.

    `other_targets` are further columns to predict, `weight` is the column with each row's weight, and `positive_class`
    names the class that a metric such as binary F1 is about. The columns in `kept` may give the target away.

    A competition on a table, sentences or images accepts models of any architecture, unless `is_fixed` is set. `model`
    is the owner's own baseline, in any form that `import_model` accepts. `tokenizer` is a file, a folder, or a model's
    name on Hugging Face. `image_size` is the side to which a folder's images are resized.

    With a `solution`, a table of hidden labels by `id_column`, entries are files of predictions. The data is then
    published as it is, `links` name more of it, and `model` is a table of the owner's predictions. With
    `is_predictions` alone, the data is one labelled table, from which the files and the solution are made.

    `prize` is an amount of `token`, such as "2 ETH". The winner gets its share `guaranteed` for any gain, and all of it
    for removing the share `full_gain` of the baseline's loss. Without a `prize`, only a proven gain is paid. `min_fee`
    is the network's minimum fee in `token`. `licence` is that of the winning model: by default Apache-2.0, or the last
    round's.

    With `is_invited`, entrants need a join code, and `entries` of their models count. Without a `prize`, that is a
    class, which pays nothing. `secrets` are random by default. `gas` is the network's gas price, if known.

    `earlier_tables` are other competitions' split tables. A corrected version of one keeps its random split.

    `has_module` means that entries are weights for the owner's torch module. With `is_proven`, the `prize` is paid for
    the proven gain.
    """

    deadline: int
    holdout: float = 0.3
    target: str | None = None
    group: str | None = None
    time: str | None = None
    other_targets: Sequence[str] = ()
    weight: str | None = None
    metric: str | None = None
    positive_class: str | None = None
    baseline: str = "best"
    model: Any = None
    is_fixed: bool = False
    has_classes: bool = False
    dropped: Sequence[str] = ()
    kept: Sequence[str] = ()
    decimal: str | None = None
    tokenizer: Path | None = None
    image_size: int | None = None
    drop_box: str = ""
    prize: str | None = None
    guaranteed: float = GUARANTEED
    full_gain: float = FULL_GAIN
    licence: str | None = None
    token: Token = ETH
    min_fee: Wei = DeploymentParameters.coin_min_fee
    block_seconds: float = ETHEREUM_BLOCK_SECONDS
    is_predictions: bool = False
    solution: Any = None
    id_column: str | Sequence[str] = ID
    links: Sequence[DataLink] = ()
    is_invited: bool = False
    entries: int = 1
    secrets: Secrets | None = None
    earlier_tables: Sequence[Path] = ()
    progress: Progress = report_step
    gas: GasQuote | None = None
    has_module: bool = False
    is_proven: bool = False
    accepted: Accepted = frozenset()  # only for `review_findings`, because no check may see an override

    def __post_init__(self) -> None:
        rules = (
            (0 < self.holdout <= 1, "`holdout` (--holdout) is the share of rows to hide, such as 0.3"),
            (self.deadline > 0, "a competition needs a `deadline` (--deadline)"),
            (
                self.group is None or self.time is None,
                "`group` (--group) and `time_column` (--time) cannot be combined",
            ),
            (self.metric in (None, *METRICS), f"`metric` (--metric) must be one of {METRIC_LIST}. {OTHER_METRICS}"),
            (self.baseline in BASELINES, f"`baseline` (--baseline) must be {' or '.join(BASELINES)}"),
            (
                self.model is None or self.baseline == "best",
                "your own file is the baseline, so leave out `baseline` (--baseline)",
            ),
            (
                self.model is None or not self.is_fixed,
                "`model` (--model) and `fixed_architecture=True` (--fixed-architecture) cannot be combined",
            ),
            (
                self.prize is None or isinstance(self.prize, str),
                "`prize` (--prize) needs a unit, as in '2 ETH' or '5000 USDC'",
            ),
            (
                _is_share(self.guaranteed),
                "`guaranteed` (--guaranteed) is a share of the prize from 0 to 1, such as 0.5",
            ),
            (
                _is_share(self.full_gain) and self.full_gain > 0,
                "`full_gain` (--full-gain) is a share above 0 and up to 1, such as 0.1",
            ),
            (
                self.prize is not None or (self.guaranteed, self.full_gain) == (GUARANTEED, FULL_GAIN),
                "`guaranteed` (--guaranteed) and `full_gain` (--full-gain) need a `prize` (--prize)",
            ),
            (
                self.takes_predictions or self.has_module or not self.links,
                "`links` (--link) needs `predictions=True` (--predictions)",
            ),
            (
                not (self.is_predictions and (self.tokenizer or self.image_size or self.baseline != "best")),
                "with `predictions=True` (--predictions), leave out `tokenizer` (--tokenizer), `image_size` "
                "(--image-size) and `baseline` (--baseline), which are for models",
            ),
            (
                self.solution is None or self.prize is None or self.model is not None,
                "with a solution, a `prize` (--prize) needs your own predictions as `model` (--baseline-file): the "
                "baseline would otherwise be a constant, and almost any entry would win the whole prize",
            ),
            (
                self.solution is None or not (self.dropped or self.tokenizer),
                "with a solution, you split the data yourself: leave out `drop` (--drop) and `tokenizer` (--tokenizer)",
            ),
            (
                self.image_size is None or (type(self.image_size) is int and self.image_size in IMAGE_SIDES),
                f"`image_size` (--image-size) is a side of {IMAGE_SIDES[0]} to {IMAGE_SIDES[-1]} pixels. For larger "
                "photos, use `predictions=True` (--predictions)",
            ),
            (
                self.licence is None or _is_name(self.licence),
                f"`licence` (--licence) is a short name, such as {LICENCE} or MIT",
            ),
            (bool(self.id_column), "`id_column` (--id) needs the name of a column"),
            (isinstance(self.is_invited, bool), "invited is True or False"),
            (
                type(self.entries) is int and 1 <= self.entries <= MAX_SLOTS,
                f"`entries` (--entries) is 1 or {MAX_SLOTS}",
            ),
            (self.is_invited or self.entries == 1, "`entries` (--entries) needs `invited=True` (--invited)"),
        )
        if problems := [problem for is_fine, problem in rules if not is_fine]:
            raise Invalid(Reason.BAD_SETTING, "; ".join(problems))

    def keeps(self, *columns: str) -> bool:
        """Return whether the host has declared that entrants may use all these columns, whatever they reveal."""
        return set(map(_fold_name, columns)) <= set(map(_fold_name, self.kept))

    @property
    def takes_predictions(self) -> bool:
        return self.is_predictions or self.solution is not None

    @property
    def id_columns(self) -> tuple[str, ...]:
        return (self.id_column,) if isinstance(self.id_column, str) else tuple(self.id_column)

    @property
    def is_plain_gain(self) -> bool:
        """Whether entries are compared by their scores, and not by their proven gains."""
        return self.has_leaderboard and not self.is_proven

    @property
    def has_leaderboard(self) -> bool:
        """Whether to set rows aside for a public leaderboard."""
        return self.prize is not None or self.is_invited

    @property
    def is_class(self) -> bool:
        return self.is_invited and self.prize is None

    @property
    def minimums(self) -> Minimums:
        return CLASS_MINIMUMS if self.is_class else PRIZE_MINIMUMS

    @property
    def min_hidden_rows(self) -> int:
        return self.minimums.hidden_rows

    @property
    def invited_entries(self) -> int:
        return self.entries if self.is_invited else 0


def _fold_name(name: str) -> str:
    return name.strip().casefold()


def _is_share(value: object) -> bool:
    """Return whether a value is a number from 0 to 1 with at most the six decimals that `terms.toml` allows."""
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 <= value == round(value, 6) <= 1


def _is_name(text: str) -> bool:
    return isinstance(text, str) and text.isprintable() and 0 < len(text.strip()) <= MAX_TITLE
