"""The final ranking, from the operators' verdicts, the relayer's own scores, and the scores that entrants report."""

from dataclasses import replace

from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota
from services.relayer.leaderboards import Leaderboards
from services.relayer.policy import decline
from services.relayer.revisions import Revision, replacing
from services.relayer.revocations import fetch_revoked
from services.relayer.tables.models import Models
from zarathustra.core.competition import ClaimStatus
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_SCORE_MICRO, Micro
from zarathustra.relaying.messages import CodeRequest, ScoreRequest, require_signer, validate_code_url
from zarathustra.relaying.ranking import Result, rank_results
from zarathustra.relaying.responses import Evidence, Ranking

SCORED = (Outcome.IMPROVED, Outcome.NOT_IMPROVED, Outcome.WORSE)


class Rankings:
    """The final rankings of all competitions."""

    def __init__(self, context: Context, leaderboards: Leaderboards, models: Models) -> None:
        self._models = models
        self._context = context
        self._chain = context.chain
        self._database = context.database
        self._tables = context.tables
        self._leaderboards = leaderboards
        self._quota = DailyQuota(context.settings.entries_per_client, "scores and links")

    async def accept(self, snapshot: Snapshot, request: ScoreRequest, client: str) -> None:
        """Record the score that an entrant reports for a registered model. The first report of a model counts."""
        project_id, key = snapshot.project_id, (snapshot.project_id, request.account, request.commitment)
        digest = self._context.digests.score(project_id, request.commitment, request.score)
        require_signer(request.account, digest, request.signature)
        self._context.require_served(snapshot)
        _require_release(snapshot)
        if abs(request.score) > MAX_SCORE_MICRO:
            raise Invalid(Reason.OUT_OF_RANGE, "a score is between -1000 and 1000, in millionths")
        if not (await self._chain.holdout.fetch_entry(*key)).registered_at:
            raise Invalid(Reason.NOT_FOUND, "the account has not registered this entry")
        if request.commitment in self._tables.results.list_reported(project_id, request.account):
            return
        reports = self._tables.results.count_reports(project_id)
        if reports >= 2 * self._context.settings.entries_per_competition:  # entrants who paid their own way report too
            raise decline("the ranking is full, which does not affect the prize")
        self._quota.take(snapshot.name_quota(request.account, client))
        with self._database.transaction():
            self._tables.competitions.track(project_id)
            self._tables.results.add_report(project_id, request)

    async def accept_code(self, snapshot: Snapshot, request: CodeRequest, client: str) -> None:
        """Record the link to the source code of an entrant, or of the winner."""
        key = snapshot.project_id, request.account
        validate_code_url(request.url)
        require_signer(
            request.account, self._context.digests.code(key[0], request.url, request.time), request.signature
        )
        self._context.require_served(snapshot)
        _require_release(snapshot)
        is_entrant = self._tables.entrants.has_entered(*key)
        if not is_entrant and snapshot.winner != request.account:
            raise Invalid(Reason.NOT_FOUND, "the account has neither won nor used this relayer in the competition")
        earlier = self._tables.results.list_code_links(snapshot.project_id).get(request.account)
        known = Revision(earlier.url, earlier.time) if earlier else None
        if known == (new := Revision(request.url, request.time)):  # a replay must not use up the author's quota
            return
        with replacing(self._context, f"code {key[0]} {key[1].hex()}", known, new):
            self._quota.take(snapshot.name_quota(request.account, client))
            self._tables.results.save_code_link(snapshot.project_id, request)

    async def fetch_ranking(self, snapshot: Snapshot, *, with_private: bool = False) -> Ranking:
        """Rank everybody who has used the relayer or made a claim. Raises Invalid(WRONG_PHASE) before the release.

        A ranking `with_private` scores is only for telling their authors a place, and must not be published.
        """
        self._context.require_served(snapshot)
        _require_release(snapshot)
        await self._leaderboards.rows.update_all(snapshot)
        check = await self._chain.fetch_ranked(snapshot, snapshot.competition.details.checks)
        baseline, winner = check.champion_score, snapshot.winner
        results = [
            *self._list_results(snapshot, baseline, with_private=with_private),
            *await self._fetch_verdicts(snapshot),
        ]
        revoked = await fetch_revoked(self._context, snapshot)
        results = [one for one in results if one.account not in revoked]
        names = self._tables.names.list_shown_names({one.account for one in results}, is_class=snapshot.is_class)
        rows = rank_results(results, self._leaderboards.list_rows(snapshot), names, winner)
        links = self._tables.results.list_code_links(snapshot.project_id)
        return Ranking(
            baseline, snapshot.phase.is_over, tuple(replace(row, code=links.get(row.account)) for row in rows)
        )

    def _list_results(self, snapshot: Snapshot, baseline: Micro, *, with_private: bool) -> list[Result]:
        """Return the relayer's own scores, and those that entrants report or claims state."""
        project_id = snapshot.project_id
        results = [Result(account) for account in self._tables.entrants.list_accounts(project_id)]
        for model in self._models.list_for_ranking(project_id):
            if with_private or not model.is_private:
                results.append(Result(model.account, model.score, Evidence.CHECKED, model.gain))
        if snapshot.has_prize:  # in a class, the ranking is the result, so only checked scores count
            reports = self._tables.results.list_reports(project_id)
            results += [Result(account, score, Evidence.SELF_REPORTED) for account, score in reports]
        for claim in snapshot.claims.values():
            held = self._models.find(project_id, claim.author, claim.commitment)
            if claim.status is ClaimStatus.FAILED or (held and held.is_private):
                results.append(Result(claim.author))
            else:
                results.append(Result(claim.author, Micro(baseline + claim.gain), Evidence.SELF_REPORTED))
        return results

    async def _fetch_verdicts(self, snapshot: Snapshot) -> list[Result]:
        results = []
        for index in range(snapshot.competition.details.checks + 1, snapshot.project.head):
            submission = await self._chain.fetch_ranked(snapshot, index)
            is_overturned = submission.outcome is Outcome.IMPROVED and index != snapshot.project.champion_index
            if submission.outcome in SCORED and not is_overturned:
                score, gain = submission.challenger_score, submission.gain_lower_bound
                results.append(Result(submission.contributor, score, Evidence.VERIFIED, gain))
        return results


def _require_release(snapshot: Snapshot) -> None:
    if not snapshot.competition.is_released:
        raise Invalid(Reason.WRONG_PHASE, "the final ranking starts when the test set is released")
