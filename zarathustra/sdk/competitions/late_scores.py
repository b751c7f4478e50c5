"""The place that a score on a released test set would have had in the competition's ranking."""

from collections.abc import Sequence
from dataclasses import replace

from zarathustra.core.competition import ClaimStatus
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.outcomes import SCORED
from zarathustra.core.types import Micro, ProjectId
from zarathustra.relaying.ranking import LatePlace, Result, find_place, rank_results
from zarathustra.relaying.responses import Evidence, RankingRow
from zarathustra.sdk.competitions.leaderboards import fetch_leaderboards
from zarathustra.sdk.evaluation.dry_runs import ScoredOn, Trial, try_model
from zarathustra.sdk.network.client import Reader


async def try_and_place(reader: Reader, project_id: ProjectId, model: bytes, *, trust_owner: bool = False) -> Trial:
    """Dry-run a model as `try_model` does, and add its place if it was scored on a released test set."""
    trial = await try_model(reader, project_id, model, trust_owner=trust_owner)
    if trial.scored_on is not ScoredOn.TEST_SET or trial.outcome not in SCORED:
        return trial
    place = await fetch_late_place(reader, project_id, trial.challenger_score, baseline=trial.champion_score)
    return replace(trial, late_place=place)


async def fetch_late_place(reader: Reader, project_id: ProjectId, score: Micro, *, baseline: Micro) -> LatePlace:
    """Place a score in the relayers' ranking, or else among the claims on chain. The score is sent to nobody."""
    try:
        ranking = (await fetch_leaderboards(reader, project_id)).final
    except ZarathustraError:
        ranking = None
    rows = ranking.rows if ranking else await _rank_claims(reader, project_id, baseline)
    is_over = (await reader.holdout.fetch_competition(project_id)).phase.is_over
    entrants = 1 + sum(row.score is not None for row in rows)
    tied = next((row.place for row in rows if row.score == score), None)
    return LatePlace(find_place(rows, score), entrants, is_over, has_ranking=ranking is not None, tied_place=tied)


async def _rank_claims(reader: Reader, project_id: ProjectId, baseline: Micro) -> Sequence[RankingRow]:
    claims = [one for one in await reader.holdout.fetch_claims(project_id) if one.status is not ClaimStatus.FAILED]
    results = [Result(one.author, Micro(baseline + one.gain)) for one in claims]
    winner = next((one.author for one in claims if one.status is ClaimStatus.WON), None)
    if winner is not None:  # a claimed gain is only a lower bound
        index = (await reader.market.fetch_stored_project(project_id)).champion_index
        verdict = await reader.market.fetch_submission(project_id, index)
        results.append(Result(winner, verdict.challenger_score, Evidence.VERIFIED))
    return rank_results(results, (), {}, winner)
