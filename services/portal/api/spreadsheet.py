"""Exports a leaderboard as CSV."""

import csv
from collections.abc import Iterable
from io import StringIO
from typing import Final

from services.portal.schemas import LeaderboardRow

# Scores are integers in millionths, as everywhere in the API.
COLUMNS: Final = (
    "rank",
    "submission",
    "is_champion",
    "score_micro",
    "gain_lower_bound_micro",
    "contributor",
    "parameters_cid",
    "settled_at",
)


def write_leaderboard(rows: Iterable[LeaderboardRow]) -> str:
    """Return the rows as CSV (RFC 4180), with a header."""
    text = StringIO()
    table = csv.writer(text)
    table.writerow(COLUMNS)
    for row in rows:
        one = row.submission
        settled_at = None if one.settled_at is None else one.settled_at.isoformat()
        scores = (one.challenger_score, one.gain_lower_bound)
        table.writerow([row.rank, one.index, row.is_champion, *scores, one.contributor, one.parameters_cid, settled_at])
    return text.getvalue()
