"""Writes worst_half.json, reports of `evaluator/7` that every release must reproduce from their rounds."""

import json

import numpy as np

from tests.kit.paths import GOLDEN
from tests.kit.worst_half import conclude_rounds, to_scores
from zarathustra.core.statistics.worst_half import ROUND_COUNTS


def main() -> None:
    old, new = np.random.default_rng(7).lognormal(0, 0.2, (2, 128))
    losses = {f"a halving in {count} rounds": (1000 * old[:count], 500 * new[:count]) for count in ROUND_COUNTS}
    old, new = old[:32], new[:32]
    losses |= {
        "a copy": (old, old),
        "a miss": (100 * old, 85 * new),
        "a worse model": (10 * old, 20 * new),
        "beyond the best value": (old - 0.8, new - 2),
        "one huge round of the champion": (np.append(old[1:], 1e200), new / 2),
        "one huge round of the challenger": (old, np.append(new[1:] / 2, 1e200)),
    }
    reports = {name: conclude_rounds(*to_scores(pair)).report.decode() for name, pair in losses.items()}
    (GOLDEN / "worst_half.json").write_text(json.dumps(reports, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
