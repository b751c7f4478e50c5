"""The options and the result of `create_continuous`. Importing them needs no torch."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from zarathustra.core.findings import Accepted, Finding, summarize
from zarathustra.core.formatting.rows import format_rows
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.sdk.competitions.deadlines import Deadline
from zarathustra.telemetry.status_line import report_step

REWARD: Final = "1 ETH"
DURATION: Final = "30d"


@dataclass(frozen=True, kw_only=True)
class ContinuousOptions:
    """The options that `create_continuous` documents. `source` replaces the search for the module's source."""

    reward: str = REWARD
    duration: Deadline = DURATION
    title: str | None = None
    description: str | None = None
    licence: str | None = None
    tags: Sequence[str] = ()
    metric: str | None = None
    goal: float | None = None
    best: float | None = None
    higher_is_better: bool | None = None
    after: int | None = None
    call: Callable[..., Any] | str | None = None
    data: Mapping[str, Any] | None = None
    packages: Sequence[str] | None = None
    accepted: Accepted = frozenset()
    findings: Sequence[Finding] = ()  # of the checks of a generated test, which ran earlier
    adapter: Callable[..., Any] | None = None  # a generated test's own `call`, around the owner's
    longest_round_seconds: float = 0.0  # if a better model can make a round last longer than the baseline's
    source: str | None = None
    fit_evaluator: Callable[[Any, Any], Any] | None = None  # sizes an `OwnFile` for the `ConvertedModule`
    prepare_evaluator: Callable[..., Any] | None = None  # a generated test's own trial, instead of the usual one
    open_rounds: Callable[[Any], Any] | None = None  # for a module, a faster function from a key to a `TrialRound`
    check_artefacts: Callable[[Any], Sequence[Finding]] = lambda _: ()  # a generated test's check of its `Artefacts`
    torch_rounds: int = MIN_ROUNDS  # of the trial, which are compared with the operators' first ones
    copy_check_rows: int | None = None  # of each call, on which the module is compared with its copy
    sample_name: str = "samples"  # in advice on the size of a generated test
    progress: Callable[[str], None] = report_step


@dataclass(frozen=True)
class ContinuousDraft:
    """A new continuous project, as `create_continuous` wrote it. Print it for a summary.

    Attributes:
        torch_score: The mean of your evaluator's values for your module, computed in torch.
        operator_score: The same mean as operators compute it, on the same test data.
        notes: What was derived, such as the rewards and the limits, by topic.
        warnings: What you should look at before you publish.
        findings: The same warnings, each with the id of its rule.
    """

    torch_score: float
    operator_score: float
    notes: Mapping[str, str]
    warnings: Sequence[str]
    findings: Sequence[Finding] = ()

    def __str__(self) -> str:
        return format_rows({**self.notes, **summarize(self.findings)})
