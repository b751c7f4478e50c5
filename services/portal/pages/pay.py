"""What a competition's entries would earn, and why they were or were not paid, in the command line's sentences."""

from dataclasses import dataclass, replace

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.prizes import build_prize, describe_prize
from services.portal.projection.reads.standings import list_standings
from services.portal.schemas import Competition, Ending, Project, PublicStanding, ScoreSource, Standing
from zarathustra.chain.contract_releases import Release
from zarathustra.core.competition import Phase
from zarathustra.relaying import pay
from zarathustra.relaying.responses import Baseline
from zarathustra.starter_kit.prize import Prize


@dataclass(frozen=True)
class Pay:
    """The rule of a competition with a prize. `entries` is its market's count, or None if that keeps none."""

    competition: Competition
    prize: Prize
    entries: int | None = None

    @property
    def is_open(self) -> bool:
        """Whether the test set has no scores yet, so that the public rows are the best guess."""
        return self.competition.claims_until is None and not self._is_over

    @property
    def usual_gain(self) -> int | None:
        """The gain that usually passes the test against luck; None without that test, or a baseline's score."""
        if not self.prize.measure.has_step_test or self.prize.baseline is None:
            return None
        return int(float(f"{pay.estimate_needed_gain(self.prize, self.prize.baseline, self.entries):.2g}"))

    def estimate(self, row: PublicStanding, baseline: Baseline) -> pay.PayEstimate | None:
        if row.score is None:
            return None
        return pay.estimate_pay(self.prize, row.score, baseline, self.entries, rescaling_gain=row.rescaling_gain)

    def describe_needed_gain(self, baseline: Baseline) -> str:
        text = pay.describe_needed_gain(self.prize, baseline, self.entries)
        needed = pay.estimate_needed_gain(self.prize, baseline.score, self.entries)
        if baseline.step > needed > 1:
            return f"{text} That is less than these scores' rounding, so an entry near the baseline may still win."
        return text

    def explain(self, row: Standing) -> str:
        """Say why an entrant's best entry was or was not paid; empty unless somebody else has checked its score."""
        baseline = self.competition.baseline_test_score
        if row.score is None or baseline is None or not _is_checked(row):
            return ""
        winner = self.competition.winner
        return pay.explain_pay(
            self.prize,
            gain=row.score - baseline,
            certified=row.certified_gain,
            winning_gain=winner.gain_lower_bound if winner else None,
            is_over=self._is_over,
            is_winner=row.is_winner,
        )

    @property
    def _is_over(self) -> bool:
        return Phase[self.competition.phase].is_over


def _is_checked(row: Standing) -> bool:
    return row.source is not ScoreSource.ENTRANT


def find_pay(project: Project, release: Release | None = None) -> Pay | None:
    """Return None unless a project is a competition with a prize, whose evaluator the portal has read."""
    competition = project.competition
    if competition is None or project.is_class or (prize := build_prize(project, competition)) is None:
        return None
    return Pay(competition, prize, competition.registered_models if release and release.counts_entries else None)


def state_prize_in_gains(project: Project) -> Project:
    """Return a running competition whose prize names no scores.

    Those are on the hidden rows, so beside public scores they would make entrants seem to win or to lose.
    """
    if (rule := find_pay(project)) is None or not rule.is_open:
        return project
    prize = describe_prize(replace(rule.prize, baseline=None))
    return replace(project, competition=replace(rule.competition, prize=prize))


async def add_reason_for_no_winner(connection: AsyncConnection, project: Project) -> Project:
    """Return a competition without a true claim with an `obstacle` that says what its best entry lacked."""
    if (rule := find_pay(project)) is None or rule.competition.ending is not Ending.NO_TRUE_CLAIM:
        return project
    if (baseline := rule.competition.baseline_test_score) is None:
        return project
    rows = await list_standings(connection, project)
    entries = (pay.ScoredEntry(row.score, _is_checked(row), row.certified_gain) for row in rows)
    reason = pay.explain_no_winner(rule.prize, baseline, entries)
    return replace(project, obstacle=reason.removesuffix(".") or project.obstacle)
