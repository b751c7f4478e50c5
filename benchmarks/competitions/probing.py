"""What an attacker gains by probing the public leaderboard: `python -m benchmarks.competitions.probing`

The attacker uploads noisy copies of the baseline's predictions, estimates each row's error from their scores by ridge
regression, and subtracts it. Its final choices of noise and step size are made with the true labels, which flatters it.
The labels are pure noise around the baseline, so every gain is fake. This also times the scoring of large files.
"""

import time
from typing import Final

import numpy as np

from zarathustra.formats.metrics import get_metric
from zarathustra.relaying.public_split import PublicSplit, encode_predictions, round_public_score
from zarathustra.scoring.rows import RowScorer

ROWS: Final = (1_024, 5_000)
UPLOADS: Final = (10, 100, 1_000)  # a day's limit for one key, for one IP address, and for ten addresses
MARGIN: Final = 1_000  # millionths; well below the leaderboard's step
NOISES: Final = (0.1, 0.3, 1.0, 3.0)  # in units of the baseline's RMSE


def probe(rows: int, noise: float) -> dict[tuple[int, bool], float]:
    """Return the fake reduction of the RMSE, for each number of uploads, with and without rounding."""
    random = np.random.default_rng(rows)
    labels, signs = random.normal(size=rows), random.choice([-1.0, 1.0], (max(UPLOADS), rows))
    split = PublicSplit(RowScorer(get_metric("rmse")), labels[:, None], None, 1)
    exact = [split.score_exactly(noise * one[:, None]) for one in signs]
    baseline = split.score_baseline(encode_predictions(np.zeros(rows)), MARGIN)
    gains = {}
    for is_rounded in (False, True):
        scores = np.array([round_public_score(*one, baseline) if is_rounded else one[0] for one in exact]) / 1e6
        for uploads in UPLOADS:
            probes, signal = signs[:uploads], scores[:uploads] ** 2 - np.mean(scores[:uploads] ** 2)
            gram = probes @ probes.T
            estimates = (
                np.linalg.solve(gram + ridge * rows * np.eye(uploads), signal) @ probes for ridge in (1e-3, 0.03, 1)
            )
            fits = [np.corrcoef(one, labels)[0, 1] ** 2 for one in estimates if one.any()]
            gains[uploads, is_rounded] = 1 - float(np.sqrt(1 - max(fits, default=0)))
    return gains


def time_scoring(metric: str, rows: int) -> float:
    random = np.random.default_rng(0)
    split = PublicSplit(RowScorer(get_metric(metric)), random.integers(0, 2, (rows, 1)).astype(np.float64), None, 1)
    file, start = encode_predictions(random.normal(size=rows)), time.process_time()
    split.score(file)
    return time.process_time() - start


def main() -> None:
    print(f"{'rows':>7}{'uploads':>9}{'exact scores':>14}{'rounded':>9}")
    for rows in ROWS:
        tries = [probe(rows, noise) for noise in NOISES]
        for uploads in UPLOADS:
            exact, rounded = (max(one[uploads, is_rounded] for one in tries) for is_rounded in (False, True))
            print(f"{rows:>7,}{uploads:>9,}{exact:>14.1%}{rounded:>9.1%}")
    for rows in (5_000, 250_000):
        times = (f"{metric} {time_scoring(metric, rows):.3f} s" for metric in ("rmse", "cross_entropy", "auroc"))
        print(f"CPU time to score {rows:,} rows: {', '.join(times)}")


if __name__ == "__main__":
    main()
