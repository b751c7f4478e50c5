"""Puts scores in the metric's own unit beside the on-chain ones, for JSON and for DataFrames."""

from dataclasses import dataclass
from typing import Any

from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.formats.measures import MAX_DIGITS, Measure
from zarathustra.relaying.responses import BoardRow, RankingRow
from zarathustra.sdk.projects.scoring import UNKNOWN_MEASURE
from zarathustra.wire.json_view import to_json_value


@dataclass(frozen=True)
class PublicRow(BoardRow):
    """A row of the public leaderboard, with its score's `value` in the metric's own unit."""

    value: float | None = None


@dataclass(frozen=True)
class FinalRow(RankingRow):
    """A row of the final ranking, with its score's `value` in the metric's own unit."""

    value: float | None = None


def to_value(measure: Measure, score: int | None) -> float | None:
    """Return a score in the metric's own unit, with as many digits as it has on chain. None if either is unknown."""
    if score is None or measure is UNKNOWN_MEASURE or abs(score) > MAX_SCORE_MICRO:
        return None
    digits = MAX_DIGITS if measure.offset else len(str(abs(score))) + 1
    return float(f"{measure.to_value(score):.{digits}g}")


def add_values(document: object, measure: Measure) -> Any:
    """Convert to JSON, with a `value` beside each `score`, a `best_value` beside each `best_score`, and so on."""
    plain = to_json_value(document)
    if isinstance(plain, list):
        return [add_values(one, measure) for one in plain]
    if not isinstance(plain, dict):
        return plain
    scores = {name: one for name, one in plain.items() if name.endswith("score") and isinstance(one, int | None)}
    values = {name.removesuffix("score") + "value": to_value(measure, one) for name, one in scores.items()}
    return {name: add_values(one, measure) for name, one in plain.items()} | values
