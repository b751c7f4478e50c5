"""Builds a competition's two leaderboards from the chain and from relayers' reports, as pure functions.

Relayers are untrusted, so the chain comes first. It decides who has entered and who has won, and a relayer's score
counts only for an entrant who has none on chain, or only a bound.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from services.portal.schemas import Claim, PublicStanding, ScoreSource, Standing, Submission
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.competition import ClaimStatus
from zarathustra.core.types import Address, Micro
from zarathustra.relaying.ranking import Result, rank_results
from zarathustra.relaying.responses import BoardRow, RankingRow


@dataclass(frozen=True)
class ChainResults:
    """A competition's results on chain.

    Attributes:
        models: The number of registered models of each entrant.
        claims: Each entrant's best claim that has not failed, and all failed claims.
        scored: The submissions that operators have scored, without overturned ones.
        baseline: The baseline's score on the test set, if operators have measured it.
        are_claims_bounds: Whether a claim states a proven gain, which is smaller than the measured one.
    """

    models: Mapping[str, int]
    claims: Sequence[Claim] = ()
    scored: Sequence[Submission] = ()
    baseline: int | None = None
    are_claims_bounds: bool = False


def build_public_standings(board: Sequence[BoardRow], models: Mapping[str, int]) -> list[PublicStanding]:
    """Return the public leaderboard, followed by the entrants who have no score on it."""
    scored = {format_address(row.account): row for row in board}
    return [
        *(
            PublicStanding(
                name, row.place, row.score, row.uploads, models.get(name, 0), rescaling_gain=row.rescaling_gain
            )
            for name, row in scored.items()
        ),
        *(PublicStanding(name, None, None, 0, count) for name, count in models.items() if name not in scored),
    ]


def build_standings(chain: ChainResults, board: Sequence[BoardRow], reports: Iterable[RankingRow]) -> list[Standing]:
    """Return the final ranking of all entrants, with the winner first. `reports` are relayers' scores."""
    unscored = {name: Standing(name, models=count) for name, count in chain.models.items()}
    reported = {} if chain.baseline is None else _choose_reports(reports)
    rows = unscored | {name: row for name, row in reported.items() if name in unscored}
    for name, row in _list_claimed(chain).items():
        rows[name] = row if row.source is not ScoreSource.NONE else replace(rows.get(name, row), claim=row.claim)
        if chain.are_claims_bounds and name in reported:
            rows[name] = _replace_bound(rows[name], reported[name])
    won = (claim.author for claim in chain.claims if claim.status == ClaimStatus.WON.name)
    winner = next(map(_parse, won), None)
    # Under the rules of 0.3.0, claims have a gain before anybody knows the baseline's score.
    results = [
        Result(_parse(name), _to_micro(row.gain if row.score is None else row.score)) for name, row in rows.items()
    ]
    ranked = rank_results(results, [row for row in board if format_address(row.account) in rows], {}, winner)
    return [_place(rows[format_address(one.account)], one, chain) for one in ranked]


def _replace_bound(row: Standing, report: Standing) -> Standing:
    """Prefer a relayer's higher score to a claimed bound, which would rank the claimant behind worse entries."""
    if row.source is not ScoreSource.CLAIM or report.source is not ScoreSource.RELAYER:
        return row
    if row.score is None or report.score is None or report.score <= row.score:
        return row
    return replace(row, score=report.score, source=report.source)


def _choose_reports(reports: Iterable[RankingRow]) -> dict[str, Standing]:
    """Return each account's best checked score, or else its best self-reported one. Only the chain can verify one."""
    rows = [
        Standing(
            format_address(row.account),
            score=row.score,
            source=ScoreSource.RELAYER if row.evidence.is_checked else ScoreSource.ENTRANT,
            certified_gain=row.gain if row.evidence.is_checked else None,
        )
        for row in reports
        if row.score is not None
    ]
    rows.sort(key=lambda row: (row.source is ScoreSource.RELAYER, row.score, row.account))
    return {row.account: row for row in rows}


def _list_claimed(chain: ChainResults) -> dict[str, Standing]:
    """Return each claimant's best result: the winning claim, or its highest score that is verified or still claimed."""
    scored = {one.index: one for one in chain.scored}
    rows = [_describe_claim(claim, scored.get(claim.submission_index or 0), chain.baseline) for claim in chain.claims]

    def rank(row: Standing) -> tuple[bool, bool, int]:
        return row.is_winner, row.source is not ScoreSource.NONE, row.gain or 0

    return {row.account: row for row in sorted(rows, key=rank)}


def _describe_claim(claim: Claim, verdict: Submission | None, baseline: int | None) -> Standing:
    row = Standing(claim.author, claim=claim, is_winner=claim.status == ClaimStatus.WON.name)
    if verdict is not None:
        score, gain = verdict.challenger_score, verdict.gain_lower_bound
        return replace(row, score=score, gain=gain, certified_gain=gain, source=ScoreSource.OPERATORS)
    if claim.status == ClaimStatus.FAILED.name:
        return row
    score = None if baseline is None else baseline + claim.gain
    return replace(row, score=score, gain=claim.gain, certified_gain=claim.gain, source=ScoreSource.CLAIM)


def _place(row: Standing, ranked: RankingRow, chain: ChainResults) -> Standing:
    return replace(
        row,
        place=None if ranked.score is None else ranked.place,
        public_place=ranked.public_place,
        move=ranked.move,
        models=chain.models.get(row.account, 0),
    )


def _parse(account: str) -> Address:
    return Address(bytes.fromhex(account[2:]))


def _to_micro(score: int | None) -> Micro | None:
    return None if score is None else Micro(score)
