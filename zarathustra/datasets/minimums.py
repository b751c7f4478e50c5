"""The minimum sizes of a split, with a prize and in a class."""

from dataclasses import dataclass
from typing import Final

from zarathustra.formats.evaluators.holdout import BLOCKS, MIN_CLASS_ROWS, MIN_ROWS


@dataclass(frozen=True)
class Minimums:
    """The smallest allowed parts of a split."""

    hidden_rows: int
    hidden_groups: int
    training_rows: int
    leaderboard_rows: int
    leaderboard_groups: int


PRIZE_MINIMUMS: Final = Minimums(
    hidden_rows=MIN_ROWS, hidden_groups=BLOCKS, training_rows=200, leaderboard_rows=200, leaderboard_groups=8
)
# Luck costs no money in a class. Operators and relayers need BLOCKS training rows and leaderboard rows.
CLASS_MINIMUMS: Final = Minimums(
    hidden_rows=MIN_CLASS_ROWS, hidden_groups=3, training_rows=50, leaderboard_rows=50, leaderboard_groups=2
)
