"""What the order of test rows costs in the proof's power: `python -m benchmarks.competitions.row_order`

The rows are simulated, and sorted by their source, such as a user or a site. An entry's gain on a row is its mean gain,
plus a normal effect of the source, plus normal noise. Each draw has new sources. The first quarter of the rows goes to
the leaderboard, and the product's own jackknife proves the gain on the others.

  share     the part of the gain's variance that lies between the sources
  better    how often an entry with a real gain has a proven gain above 0
  equal     the same for an entry that is no better on new sources, which should be 0.1 %
"""

from itertools import product
from typing import Final

import numpy as np

from zarathustra.authoring.module_competitions.splitting import LEADERBOARD_SHARE
from zarathustra.formats.preprocessing import Array
from zarathustra.scoring.holdout import compute_lower_bound, compute_pseudo_values
from zarathustra.scoring.metrics import MICRO

ROWS: Final = 4_000
SOURCES: Final = {"users": 200, "sites": 8}
SHARES: Final = (0.0, 0.01, 0.05)
REAL_GAIN: Final = 0.05
ROW_DEVIATION: Final = 0.5  # of the gain on one row
DRAWS: Final = 2_000


def main() -> None:
    print(f"{ROWS:,} test rows, a real gain of {REAL_GAIN}, and {DRAWS:,} draws")
    for seed, ((name, sources), share) in enumerate(product(SOURCES.items(), SHARES)):
        random = np.random.default_rng(seed)
        draws = [draw_gains(random, sources, share) for _ in range(DRAWS)]
        print(f"{sources} {name}, share {share:.0%}")
        for order, test_sets in {"shuffled": map(random.permutation, draws), "in order": draws}.items():
            bounds = np.array([prove(gains) for gains in test_sets])
            # The same gain on every row raises the bound by that gain.
            print(f"  {order}: better {np.mean(bounds + REAL_GAIN > 0):.0%}, equal {np.mean(bounds > 0):.1%}")


def draw_gains(random: np.random.Generator, sources: int, share: float) -> Array:
    """Return each row's gain, source by source, for an entry whose expected gain is 0."""
    effects = np.repeat(random.normal(scale=share**0.5, size=sources), ROWS // sources)
    noise = random.normal(scale=(1 - share) ** 0.5, size=ROWS)
    return ROW_DEVIATION * (effects + noise)


def prove(gains: Array) -> float:
    """Return the proven gain on the rows that the leaderboard leaves."""
    losses = -gains[int(LEADERBOARD_SHARE * ROWS) :, None]
    zeros = np.zeros_like(losses)
    return compute_lower_bound(*(compute_pseudo_values("mean", values, zeros) for values in (zeros, losses))) / MICRO


if __name__ == "__main__":
    main()
