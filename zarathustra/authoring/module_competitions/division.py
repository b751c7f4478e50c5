"""Orders a module's test rows, and divides them into the leaderboard's rows and the hidden test set."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

import numpy as np

from zarathustra.authoring.module_competitions.counted_labels import parse_draft
from zarathustra.authoring.module_competitions.overlap import Order, Overlap, count_gap_rows, find_overlap, measure_leak
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.authoring.module_competitions.row_files import RowFiles
from zarathustra.authoring.module_competitions.rows import Rows
from zarathustra.authoring.module_competitions.sizes import count_leaderboard_capacity
from zarathustra.authoring.module_competitions.splitting import count_leaderboard_rows, is_exactly_sorted
from zarathustra.authoring.module_competitions.targets import check_revealing_inputs, list_numeric_targets
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, count_rows, select_rows
from zarathustra.datasets.splits import is_sorted_by_label
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import find_scoring_problem
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.evaluators.goals import MAX_TARGETS, Goal
from zarathustra.formats.evaluators.holdout import split_blocks
from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.rows import RowScorer

# Shares of the hidden rows. Chance reaches about 2 %, and dropping a leaderboard costs little.
MAX_LEADERBOARD_LEAK, MAX_TRAINING_LEAK = 0.05, 0.1
MIN_CHANGES: Final = 20  # of a label in a random order; with fewer, chance alone can halve them
AS_GIVEN: Final = (
    "keep their order, and a leaderboard takes the first ones. Pass windows with the oldest first, name the `group` of "
    "related rows, or shuffle independent ones with `ordered=False`"
)
INDEPENDENT: Final = (
    "taken as independent, and shuffled{}. If they overlap or follow each other in time, pass `ordered=True`. If some "
    "belong together, name their `group`"
)
IN_ORDER: Final = (
    "not taken as independent: they {}, and stay in time order. For independent rows or groups, pass `ordered=False` "
    "or a `group`"
)
DECLARE_ORDER: Final = (
    "Shuffling a time series would give its targets away on the leaderboard, and let luck pass for a proven gain. Pass "
    "`ordered=True` (--ordered) if the rows follow each other in time, and else `ordered=False` (--unordered)."
)
FEW_PERIODS: Final = "In time order, {} once a short period is left out: add rows, so that the labels vary in several"
SHUFFLED: Final = (
    "The test rows overlap, but are shuffled, so luck can pass for a proven gain. Pass them with the oldest first, or "
    "name the `group` of each series."
)
ACCEPT_SHUFFLING: Final = "To accept that, pass `ordered=False` (--unordered)."


@dataclass(frozen=True)
class Division:
    """The rows of the three files. `leaderboard` is None if there is none.

    The first `spare_rows` hidden rows were meant for a leaderboard that was dropped, and `objection` says why it was.
    """

    public: Arrays
    hidden: Arrays
    leaderboard: Arrays | None = None
    notes: Mapping[str, str] = field(default_factory=dict)
    findings: Sequence[Finding] = ()
    spare_rows: int = 0
    objection: str = ""


@dataclass(frozen=True)
class _Scoring:
    """A competition's evaluator, for a module with so many `outputs` in each row."""

    pipeline: Pipeline
    evaluator: Evaluator
    outputs: int
    needs_all_tags: bool = False  # in the hidden rows; operators would skip a tag whose metric is undefined

    @property
    def goal(self) -> Goal:
        return self.evaluator.goals[0]

    def find_problem(self, rows: Arrays, *, needs_blocks: bool = True) -> str:
        labels, evaluator = self.pipeline.to_stored(rows), self.evaluator
        if needs_blocks and self.needs_all_tags:
            evaluator = replace(evaluator, goals=(replace(self.goal, skips_undefined_tags=False),))
        return find_scoring_problem(evaluator, labels, outputs=self.outputs, needs_blocks=needs_blocks)

    def list_labels(self, hidden: Arrays) -> set[int]:
        """Return the classes that these rows have, or the tags that are both set and unset in at least two blocks."""
        if not self.goal.definition.is_classification:
            return set()
        labels = hidden[self.pipeline.targets[0]]
        if self.goal.target_count == 1:
            return {int(label) for label in np.unique(labels) if label != self.goal.ignored}
        blocks = [labels[block].reshape(-1, self.goal.target_count) for block in split_blocks(len(labels))]
        unset_in, set_in = (np.sum([(block == value).any(axis=0) for block in blocks], axis=0) for value in (0, 1))
        return set(np.flatnonzero((unset_in >= 2) & (set_in >= 2)).tolist())

    def measure_leak(self, hidden: Arrays, public: Iterable[Arrays], overlap: Overlap) -> float:
        targets = list_numeric_targets(self.pipeline, self.goal, hidden)
        return measure_leak(hidden, public, overlap.series, targets)


@dataclass(frozen=True)
class _Arrangement:
    """Test rows in their final order, with the summary's line about it."""

    rows: Arrays
    is_in_order: bool
    note: str
    findings: Sequence[Finding] = ()


def divide_rows(
    pipeline: Pipeline,
    rows: Rows,
    evaluator: Mapping[str, Any],
    options: Options,
    *,
    ordered: bool | None,
    outputs: int,
) -> Division:
    """Set aside a leaderboard unless it would leak or cannot be scored.

    Objects if public rows give hidden targets away, or if the rows' order would let luck win.
    """
    positions = rows.chosen.positions
    is_complete = len(positions) == count_rows(rows.test)
    as_given = rows.test if is_complete else select_rows(rows.test, np.sort(positions))
    shuffled = select_rows(rows.test, positions)
    scoring = _choose_scoring(pipeline, evaluator, shuffled, outputs)
    overlap = find_overlap(as_given, pipeline.inputs, pipeline.targets)
    divide = partial(_divide, scoring, rows, overlap, options)
    if options.group:
        note = f"taken as independent between groups by {options.group}. Only rows without a `group` can be `ordered`"
        division = divide(_Arrangement(shuffled, is_in_order=False, note=note))
    elif ordered is None and overlap.order is Order.INDEPENDENT:
        division = _divide_by_default(scoring, divide, as_given, shuffled)
    else:
        division = divide(_arrange(scoring, shuffled, as_given, overlap.order, ordered=ordered))
    leaks = Finding.each(Rule.MEMORIZABLE_TEST, _check_public_rows(scoring, rows, division.hidden, overlap))
    # A smooth series follows from its own last values, which is no leak.
    inputs = [name for name in pipeline.inputs if overlap.series is None or name != overlap.series.column]
    revealing = check_revealing_inputs(pipeline, scoring.goal, inputs, rows.public, division.hidden)
    leaks += Finding.each(Rule.REVEALING_INPUT, revealing)
    public = _mix_training_rows(scoring, rows, count_rows(division.hidden))
    return replace(division, public=public, findings=[*leaks, *division.findings])


def _choose_scoring(pipeline: Pipeline, evaluator: Mapping[str, Any], test: Arrays, outputs: int) -> _Scoring:
    """Return how rare a tag may be. If all test rows define every tag, a division must not cost the hidden ones any."""
    lenient = _Scoring(pipeline, parse_draft(evaluator), outputs)
    goal = lenient.goal
    if not goal.has_tags or goal.labels or goal.target_count > MAX_TARGETS:  # a large panel always has rare tags
        return lenient
    strict = replace(lenient, needs_all_tags=True)
    return lenient if strict.find_problem(test) else strict


def _divide_by_default(
    scoring: _Scoring, divide: Callable[[_Arrangement], Division], as_given: Arrays, shuffled: Arrays
) -> Division:
    """Keep the owner's order if that costs nothing, because rows can follow each other in time without overlapping.

    Objects if the rows would have to be shuffled, but look like a time series.
    """
    name, goal = scoring.pipeline.targets[0], scoring.goal
    is_numeric = name in list_numeric_targets(scoring.pipeline, goal, as_given)
    if not goal.positions and is_exactly_sorted(as_given[name], is_numeric=is_numeric):
        trend = [f"The test rows are sorted by {name}, which may be a trend. {DECLARE_ORDER}"] if is_numeric else []
        note = INDEPENDENT.format(f", because they are sorted by {name}")
        return divide(_Arrangement(shuffled, False, note, Finding.each(Rule.DEPENDENT_ROWS, trend)))
    in_order = divide(_Arrangement(as_given, True, AS_GIVEN))
    at_random = divide(_Arrangement(shuffled, False, INDEPENDENT.format("")))
    if not (cost := _find_cost_of_order(scoring, in_order, at_random)):
        return in_order
    runs = [f"The labels of the test rows come in runs, and in their order {cost}. {DECLARE_ORDER}"]
    findings = Finding.each(Rule.DEPENDENT_ROWS, runs) if _has_runs(as_given[name], shuffled[name]) else []
    note = INDEPENDENT.format(f", because in their order {cost}")
    return divide(_Arrangement(shuffled, False, note, findings))


def _has_runs(as_given: Array, shuffled: Array) -> bool:
    """Return whether a label or tag changes from row to row less than half as often as in a random order."""
    given, by_chance = (np.count_nonzero(labels[1:] != labels[:-1], axis=0) for labels in (as_given, shuffled))
    return bool(np.any((2 * given < by_chance) & (by_chance >= MIN_CHANGES)))


def _find_cost_of_order(scoring: _Scoring, in_order: Division, at_random: Division) -> str:
    """Return what the competition would lose by keeping the owner's order instead of shuffling, or an empty text."""
    if problem := scoring.find_problem(in_order.hidden):
        return problem
    lost = scoring.list_labels(at_random.hidden) - scoring.list_labels(in_order.hidden)
    if scoring.goal.labels:  # the others do not count
        lost &= set(scoring.goal.labels)
    if lost:
        if scoring.goal.target_count > 1:
            return f"the hidden rows would not define the metric for the tag {min(lost)}"
        return f"the hidden rows would lack the class {min(lost)}"
    if in_order.leaderboard is None and at_random.leaderboard is not None:
        return f"there would be no leaderboard: {in_order.objection}"
    return ""


def _arrange(
    scoring: _Scoring, shuffled: Arrays, as_given: Arrays, found: Order, *, ordered: bool | None
) -> _Arrangement:
    """Follow `ordered`, or else keep overlapping rows in time order, so that the proof's blocks are independent.

    Raises Invalid if the rows contradict `ordered=True`. Objects if they cannot be in time order and nothing was
    declared.
    """
    if ordered:
        if found in (Order.NEWEST_FIRST, Order.SHUFFLED):
            why = f"`ordered=True` (--ordered) means oldest first, but the test rows seem to be {found.value}"
            raise Invalid(Reason.BAD_DATA, f"{why}: sort them by time")
        if problem := scoring.find_problem(as_given):
            raise Invalid(Reason.BAD_DATA, f"the test rows cannot be scored. {FEW_PERIODS.format(problem)}")
        return _Arrangement(as_given, True, IN_ORDER.format("are declared as ordered"))
    independent = _Arrangement(shuffled, False, INDEPENDENT.format(""))
    if ordered is False:
        if found is Order.INDEPENDENT:
            return independent
        return replace(independent, findings=[Finding(Rule.SHUFFLED_WINDOWS, SHUFFLED)])
    if found is Order.SHUFFLED:
        return replace(independent, findings=[Finding(Rule.DEPENDENT_ROWS, SHUFFLED, ACCEPT_SHUFFLING)])
    oldest_first = as_given if found is Order.OLDEST_FIRST else select_rows(as_given, slice(None, None, -1))
    if problem := scoring.find_problem(oldest_first):
        risk = f"The test rows overlap, so shuffling them lets luck pass for a proven gain. {ACCEPT_SHUFFLING}"
        return replace(independent, findings=[Finding(Rule.DEPENDENT_ROWS, f"{FEW_PERIODS.format(problem)}. {risk}")])
    return _Arrangement(oldest_first, True, IN_ORDER.format(f"overlap, with the {found.value}"))


def _divide(scoring: _Scoring, rows: Rows, overlap: Overlap, options: Options, arranged: _Arrangement) -> Division:
    """Return the division of rows in this order, with the summary's line and the findings about that order."""
    division = _set_aside_leaderboard(scoring, rows, arranged, overlap, options)
    notes, findings = {"test rows": arranged.note, **division.notes}, [*arranged.findings, *division.findings]
    return replace(division, notes=notes, findings=findings)


def _set_aside_leaderboard(
    scoring: _Scoring, rows: Rows, arranged: _Arrangement, overlap: Overlap, options: Options
) -> Division:
    """Give the leaderboard the first rows, and leave out the next ones if they share targets with those."""
    test, total = arranged.rows, count_rows(arranged.rows)
    columns = RowScorer.of(scoring.goal).count_predictions(scoring.outputs)
    count_shown = partial(count_leaderboard_rows, total, rows.chosen.groups, outputs=columns, minimums=options.minimums)
    # Entrants compute the leaderboard's outputs themselves, so a graph that takes the labels cannot have one.
    if scoring.pipeline.loss is not None or not count_shown(capacity=total):
        return Division(rows.public, test)
    capacity = count_leaderboard_capacity(test)
    if not (count := count_shown(capacity=capacity)):
        return _drop_leaderboard(rows, test, f"its file can hold only {capacity:,} such rows, which are too few", 0)
    gap = count_gap_rows(test[scoring.pipeline.targets[0]], overlap.distance) if arranged.is_in_order else 0
    shown, hidden = select_rows(test, slice(count)), select_rows(test, slice(count + gap, None))
    if count_rows(hidden) < max(options.min_hidden_rows, total // 2):
        objection = f"its targets would overlap those of {gap:,} hidden rows, which are too many to leave out"
    else:
        objection = _find_objection(scoring, shown, hidden, overlap)
    if objection:
        return _drop_leaderboard(rows, test, objection, count)
    notes = {"gap": f"{gap:,} left out after the leaderboard's rows, whose targets they share"} if gap else {}
    return Division(rows.public, hidden, shown, notes)


def _drop_leaderboard(rows: Rows, test: Arrays, objection: str, spare_rows: int) -> Division:
    note = "none before the deadline; see the warning"
    warning = Finding(Rule.NO_LEADERBOARD, f"There is no leaderboard, because {objection}.")
    return Division(
        rows.public, test, None, {"leaderboard": note}, [warning], spare_rows=spare_rows, objection=objection
    )


def _find_objection(scoring: _Scoring, shown: Arrays, hidden: Arrays, overlap: Overlap) -> str:
    """Return why these rows cannot be a leaderboard, or an empty text."""
    if (share := scoring.measure_leak(hidden, [shown], overlap)) >= MAX_LEADERBOARD_LEAK:
        return f"its rows overlap the hidden ones, and would give away about {share:.0%} of their targets"
    if problem := scoring.find_problem(shown, needs_blocks=False):
        return f"on its rows, {problem}"
    if problem := scoring.find_problem(hidden):
        return f"without its rows, {problem}"
    first, last = (rows[scoring.pipeline.targets[0]] for rows in (shown, hidden))
    has_classes = scoring.goal.definition.is_classification and first[0].size == 1
    if has_classes and is_sorted_by_label(np.append(first, last)) and len(lost := np.setdiff1d(first, last)):
        return f"the rows are sorted by their label, and it would take all of the class {lost[0]:g}"
    return ""


def _check_public_rows(scoring: _Scoring, rows: Rows, hidden: Arrays, overlap: Overlap) -> list[str]:
    own_name = "training and validation rows" if rows.validation_rows else "training rows"
    sources = {own_name: RowFiles(rows.public, rows.hosted, [rows.public]), **rows.released}
    shares = {name: scoring.measure_leak(hidden, public, overlap) for name, public in sources.items()}
    return [
        f"The {name} overlap the hidden ones, and give away about {share:.0%} of the hidden targets, so memorizing can "
        "win. Split each series by time before you cut it into windows, and hide only the latest period."
        for name, share in shares.items()
        if share >= MAX_TRAINING_LEAK
    ]


def _mix_training_rows(scoring: _Scoring, rows: Rows, hidden_rows: int) -> Arrays:
    """Shuffle the training rows if the metric is undefined on the first ones, which operators score too."""
    if not scoring.find_problem(select_rows(rows.public, slice(hidden_rows))):
        return rows.public
    order = np.arange(count_rows(rows.public))
    for part in np.split(order, [len(order) - rows.validation_rows]):
        np.random.default_rng(0).shuffle(part)
    return select_rows(rows.public, order)
