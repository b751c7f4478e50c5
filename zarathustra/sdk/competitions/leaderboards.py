"""Reads a competition's public leaderboard and final ranking, and recomputes the former after the release."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain
from textwrap import fill
from typing import Final

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.formatting.rows import to_plain_text
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId
from zarathustra.formats.measures import Measure, format_number
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.pay import ScoredEntry, explain_no_winner
from zarathustra.relaying.precision import estimate_step
from zarathustra.relaying.public_split import build_public_split
from zarathustra.relaying.ranking import Result, rank_board, rank_results
from zarathustra.relaying.responses import Baseline, Board, BoardRow, Evidence, Placement, Ranking, RankingRow
from zarathustra.sdk.competitions.leaderboard_rows import fetch_labels, fetch_split, score_baseline
from zarathustra.sdk.competitions.prizes import fetch_prize_terms
from zarathustra.sdk.competitions.revocations import fetch_revoked_accounts
from zarathustra.sdk.competitions.score_values import FinalRow, PublicRow, to_value
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import find_leaderboard_host, list_relayers_of, try_relayers
from zarathustra.sdk.projects.download import fetch_spec

SHOWN_ROWS: Final = 20
WIDTH: Final = 80
FEW_UPLOADS: Final = 4
NO_VALUE: Final = "-"
VOUCHED_BY: Final = {
    Evidence.VERIFIED: "operators",
    Evidence.CHECKED: "relayer",
    Evidence.SELF_REPORTED: "nobody",
    Evidence.NONE: NO_VALUE,
}


@dataclass(frozen=True)
class Leaderboards:
    """A competition's two leaderboards. `print(leaderboards)` shows their first rows.

    `pandas.DataFrame(leaderboards.final.rows)` converts one. Its column `value` is the score in the metric's own unit.

    Attributes:
        measure: The metric. Its `to_value` converts a score to the metric's own unit.
        public: The scores on the public rows, which are not test rows. None if the competition has no such rows.
        final: The ranking on the test set. None until that is released.
        rule: The score that wins and what it earns, in words. At the end, what was paid, or why nothing was.
        teams: The members' names of each entrant that has signed a list of them.
        is_invited: Whether entrants are invited. Tables then show their accounts, because they choose their own names.
        host_grades: Whether this is a class whose host grades the entries, and need not release the test set.
    """

    measure: Measure = field(repr=False)
    public: Board | None
    final: Ranking | None
    rule: str = ""
    teams: Mapping[Address, tuple[str, ...]] = field(default_factory=dict, compare=False)
    is_invited: bool = False
    host_grades: bool = False

    def __repr__(self) -> str:
        return to_plain_text(self.describe())

    def describe(self, *, limit: int = SHOWN_ROWS, account: Address | None = None) -> str:
        """Format the first `limit` rows of each leaderboard as a table, and the row of `account` wherever it is."""
        parts = [] if self.final is None else [self._describe_final(self.final, limit, account)]
        if self.public is not None:
            parts.append(self._describe_public(self.public, limit, account))
        elif self.final is None:
            parts.append("This competition has no public leaderboard.")
        if self.final is None and self.host_grades:
            parts.append("The host grades this class, which has a final ranking only if its test set is released.")
        elif self.final is None:
            parts.append("The final ranking appears once the test set is released.")
        return "\n\n".join(filter(None, [*parts, self._describe_teams(limit, account), fill(self.rule, WIDTH)]))

    def _describe_teams(self, limit: int, account: Address | None) -> str:
        board = self.final or self.public
        return "\n".join(
            fill(f"Team {_name(row.place, row.account, row.name, account)[1]}: {', '.join(members)}", WIDTH)
            for index, row in enumerate[BoardRow | RankingRow](board.rows if board else ())
            if (members := self.teams.get(row.account)) and (index < limit or row.account == account)
        )

    def _describe_final(self, ranking: Ranking, limit: int, account: Address | None) -> str:
        state = "Final ranking" if ranking.is_over else "Ranking so far"
        title = f"{state} on the test set. The baseline has {self.measure.format_score(ranking.baseline_score)}."
        rows = [
            (*self._identify(row, account), self._format(row.score), *_describe_result(row))
            for index, row in enumerate(ranking.rows)
            if index < limit or row.account == account
        ]
        names = "place", "entrant", self.measure.name, "verified by", "move", ""
        return f"{title}\n{format_table(names, rows, total=len(ranking.rows))}{self._describe_code(ranking)}"

    def _describe_code(self, ranking: Ranking) -> str:
        winner = next((row for row in ranking.rows if row.is_winner), None)
        if winner is not None and winner.code is not None:
            return f"\nThe winner's code, which nobody has checked: {winner.code.url}"
        return "\nThe winner has not delivered its code." if winner and self.measure.entry.owes_code else ""

    def _describe_public(self, board: Board, limit: int, account: Address | None) -> str:
        title = f"Public leaderboard on {board.split_rows:,} rows, with rounded scores."
        show = partial(format_public_score, self.measure, baseline=board.baseline)
        if board.baseline:
            title += f"\nThe baseline has {self.measure.name} {show(board.baseline.score)} on these rows."
        rows = [
            (*self._identify(row, account), show(row.score), str(row.uploads))
            for index, row in enumerate(board.rows)
            if index < limit or row.account == account
        ]
        names = "place", "entrant", self.measure.name, "entries"
        return f"{title}\n{format_table(names, rows, total=len(board.rows))}"

    def _identify(self, row: BoardRow | RankingRow, own: Address | None) -> tuple[str, str]:
        name = f"{row.name} {_shorten(row.account)}" if self.is_invited else row.name
        return _name(row.place, row.account, name.strip(), own)

    def _format(self, score: Micro | None) -> str:
        return NO_VALUE if score is None else format_number(self.measure.to_value(score))


def _name(place: int, account: Address, name: str, own: Address | None) -> tuple[str, str]:
    label = name or _shorten(account)
    return str(place), f"{label} (you)" if account == own else label


def _shorten(account: Address) -> str:
    address = format_address(account)
    return f"{address[:8]}...{address[-4:]}"


def _describe_result(row: RankingRow) -> tuple[str, str, str]:
    move = NO_VALUE if row.move is None else f"{row.move:+}" if row.move else "0"
    return VOUCHED_BY[row.evidence], move, "winner" if row.is_winner else ""


def format_table(names: Sequence[str], rows: Sequence[Sequence[str]], *, total: int) -> str:
    if not total:
        return "No entries yet."
    widths = [max(map(len, column)) for column in zip(names, *rows, strict=True)]
    lines = ["  ".join(map(str.ljust, row, widths)).rstrip() for row in (names, *rows)]
    if total > len(rows):
        lines.append(f"and {total - len(rows):,} more")
    return "\n".join(lines)


def format_public_score(measure: Measure, score: int | None, baseline: Baseline | None) -> str:
    """Format a score on the public rows without the digits that its rounding has made meaningless."""
    if score is None:
        return NO_VALUE
    return format_number(measure.to_value(score), measure.to_value(estimate_step(score, baseline)))


def describe_placement(placement: Placement, measure: Measure) -> str:
    """Return a model's score on the public rows and its author's place, such as "RMSE 24,300 …: place 4 of 31"."""

    def show(score: Micro) -> str:
        return measure.format_rounded(score, estimate_step(score, placement.baseline))

    place = f"place {placement.place:,} of {placement.entrants:,}"
    if placement.best_score > placement.score:
        place = f"your best, {show(placement.best_score)}, has {place}"
    elif placement.best_score < placement.score:
        place = f"the entry that counts, with {show(placement.best_score)}, has {place}"
    left = f" ({placement.uploads_left} more scores today)" if placement.uploads_left < FEW_UPLOADS else ""
    return f"{show(placement.score)} on the public rows: {place}{left}"


async def fetch_leaderboards(reader: Reader, project_id: ProjectId) -> Leaderboards:
    """Download a competition's leaderboards from the relayers. The winner is read from the chain.

    Raises Invalid if the project is no competition or no relayer serves it, and Retry if the relayers are down.
    """
    competition = await require_competition(reader, project_id)

    async def fetch_both(relayer: RelayerClient) -> tuple[Board | None, Ranking | None]:
        has_board = (await relayer.fetch_offer(project_id)).has_leaderboard
        board = await relayer.fetch_board(project_id) if has_board else None
        return board, await relayer.fetch_ranking(project_id) if competition.is_released else None

    relayers = await list_relayers_of(reader.network, project_id)
    board, ranking = await try_relayers(relayers, fetch_both)
    if board is None and ranking is None and await fetch_split(reader, project_id):
        await find_leaderboard_host(reader.network, project_id)  # raises why the leaderboard is missing
    terms = await fetch_prize_terms(reader, project_id)
    convert = partial(to_value, terms.measure)
    # One relayer may have missed a revocation that another has.
    may_miss_revocations = competition.is_by_invitation and len(relayers) > 1
    revoked = await fetch_revoked_accounts(reader, project_id) if may_miss_revocations else set()
    if board is not None:
        kept = rank_board(row for row in board.rows if row.account not in revoked) if revoked else board.rows
        board = replace(board, rows=tuple(PublicRow(**vars(row), value=convert(row.score)) for row in kept))
    if ranking is not None:
        has_winner = competition.phase is Phase.WON
        winner = (await reader.holdout.fetch_claim(project_id, competition.best)).author if has_winner else None
        others = await asyncio.gather(*(_fetch_checked_rows(one, project_id) for one in relayers[1:]))
        rows = _merge_rows([row for row in chain(ranking.rows, *others) if row.account not in revoked], board, winner)
        rows = tuple(FinalRow(**vars(row), value=convert(row.score)) for row in rows)
        ranking = replace(ranking, is_over=competition.phase.is_over, rows=rows)
    accounts = {row.account for one in (board, ranking) if one for row in one.rows}
    is_class = competition.is_by_invitation and not terms.project.max_reward
    teams = {} if is_class else await _fetch_teams(relayers, accounts)
    rule = "" if competition.phase.is_over else terms.describe()
    if terms.winner:
        rule = f"The winner got {terms.winner.amount}."
    elif ranking is not None and competition.phase is Phase.NO_WINNER:
        entries = (ScoredEntry(row.score, row.evidence.is_checked, row.gain) for row in ranking.rows)
        rule = explain_no_winner(terms.prize, ranking.baseline_score, entries)
    host_grades = bool(terms.metadata and terms.metadata.host_grades) and not terms.project.max_reward
    return Leaderboards(terms.measure, board, ranking, rule, teams, competition.is_by_invitation, host_grades)


async def require_competition(reader: Reader, project_id: ProjectId) -> Competition:
    """Return a project's competition. Raises Invalid if the project is unknown or continuous."""
    await reader.market.fetch_project(project_id)
    competition = await reader.holdout.fetch_competition(project_id)
    if not competition.deadline:
        raise Invalid(Reason.WRONG_PHASE, f"project {project_id} is no competition: `project show` lists its results")
    return competition


async def _fetch_teams(relayers: Sequence[RelayerClient], accounts: set[Address]) -> dict[Address, tuple[str, ...]]:
    with suppress(ZarathustraError):
        return await try_relayers(relayers, lambda relayer: relayer.fetch_teams(accounts))
    return {}


async def _fetch_checked_rows(relayer: RelayerClient, project_id: ProjectId) -> list[RankingRow]:
    with suppress(ZarathustraError):
        return [row for row in (await relayer.fetch_ranking(project_id)).rows if row.evidence is Evidence.CHECKED]
    return []


def _merge_rows(rows: Sequence[RankingRow], board: Board | None, winner: Address | None) -> tuple[RankingRow, ...]:
    """Rank the rows of several relayers together, because each can score only the entries that it has."""
    names = {row.account: row.name for row in reversed(rows) if row.name}
    codes = {row.account: row.code for row in reversed(rows) if row.code}
    results = (Result(row.account, row.score, row.evidence) for row in rows)
    ranked = rank_results(results, board.rows if board else (), names, winner)
    return tuple(replace(row, code=codes.get(row.account)) for row in ranked)


async def verify_leaderboard(reader: Reader, project_id: ProjectId, board: Board) -> None:
    """Score every signed prediction file of a public leaderboard again, with the labels that the owner committed to.

    Raises Invalid(WRONG_PHASE) before the release, and Invalid(BAD_SCORE) if a score or a place differs.
    """
    split = await fetch_split(reader, project_id)
    if split is None or not (await reader.holdout.fetch_competition(project_id)).is_released:
        raise Invalid(Reason.WRONG_PHASE, "the leaderboard's labels are secret until the test set is released")
    relayer = await find_leaderboard_host(reader.network, project_id)
    labels = await fetch_labels(reader, project_id, split)
    spec = await fetch_spec(reader, project_id, "architecture", "evaluator")
    public = build_public_split(spec, labels, split.rows)
    recomputed = await relayer.recompute_board(project_id, board, public)
    if recomputed != board:
        wrong = [format_address(row.account) for row in board.rows if row not in recomputed.rows]
        why = "the relayer's leaderboard differs from the scores of the signed predictions"
        raise Invalid(Reason.BAD_SCORE, why, wrong_rows=len(wrong), accounts=" ".join(wrong[:3]), relayer=relayer.url)
    if board.baseline is None:
        return
    expected = await score_baseline(reader, project_id, split, labels)
    if board.baseline not in (expected, replace(expected, threshold=None)):  # older competitions have no threshold
        raise Invalid(Reason.BAD_SCORE, "the baseline's public score is not the one that the leaderboard shows")
