"""Exports leaderboards as CSV."""

import csv
from collections.abc import Iterable, Sequence
from io import StringIO
from typing import Final

from services.portal.schemas import LeaderboardRow, Project, PublicStanding, Standing
from zarathustra.core.formatting.spreadsheets import escape_cell

COLUMNS: Final = (
    "rank",
    "submission",
    "is_champion",
    "score_micro",
    "gain_lower_bound_micro",
    "contributor",
    "parameters_cid",
    "settled_at",
    "score",
)
RANKING_COLUMNS: Final = ("place", "account", "name", "metric", "score", "source", "public_place", "public_score")


def write_leaderboard(rows: Iterable[LeaderboardRow]) -> str:
    """Return a project's scored submissions as CSV."""
    return _write_table(COLUMNS, map(_describe_submission, rows))


def write_class_leaderboard(project: Project, ranking: Iterable[Standing]) -> str:
    """Return a class's ranking in the columns of `write_leaderboard`, since none of its entries is a submission."""
    rows = (
        (row.place, None, False, row.score, None, row.account, None, None, project.to_value(row.score))
        for row in ranking
        if row.place
    )
    return _write_table(COLUMNS, rows)


def write_ranking(metric: str, ranking: Iterable[Standing], board: Iterable[PublicStanding]) -> str:
    """Return every entrant of a competition as CSV, with its final and its public result as far as it has them."""
    final, public = {row.account: row for row in ranking}, {row.account: row for row in board}

    def describe(account: str) -> Sequence[object]:
        row, shown = final.get(account) or Standing(account, name=public[account].name), public.get(account)
        on_board = (shown.place, shown.value) if shown else (None, None)
        return row.place, account, escape_cell(row.name), escape_cell(metric), row.value, row.source, *on_board

    return _write_table(RANKING_COLUMNS, map(describe, dict.fromkeys([*final, *public])))


def _describe_submission(row: LeaderboardRow) -> Sequence[object]:
    one = row.submission
    settled_at = None if one.settled_at is None else one.settled_at.isoformat()
    scores = (one.challenger_score, one.gain_lower_bound)
    return row.rank, one.index, row.is_champion, *scores, one.contributor, one.parameters_cid, settled_at, row.value


def _write_table(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    text = StringIO()
    csv.writer(text).writerows([columns, *rows])
    return text.getvalue()
