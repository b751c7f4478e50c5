"""Generated tables for competitions."""

from pathlib import Path

import numpy as np

JOBS = {"fixed": 2.0, "freelance": 0.5, "part-time": -1.0}


def write_credit_table(path: Path, *, rows: int, seed: int = 0) -> Path:
    """Write a CSV file in order of `day`. Its noisy, imbalanced `status` depends on a product of two columns."""
    random = np.random.default_rng(seed)
    numbers, jobs = random.normal(size=(rows, 3)), random.choice(list(JOBS), rows, p=[0.6, 0.25, 0.15])
    odds = 3 * numbers[:, 0] * numbers[:, 1] + [JOBS[job] for job in jobs]
    is_good = random.random(rows) < 1 / (1 + np.exp(-odds))
    lines = [
        f"{a:.4f},{b:.4f},{c:.4f},{job},{np.datetime64('2020-01-01') + row // 10},{'good' if good else 'bad'}"
        for row, ((a, b, c), job, good) in enumerate(zip(numbers, jobs, is_good, strict=True))
    ]
    path.write_text("\n".join(["a,b,c,job,day,status", *lines, ""]))
    return path
