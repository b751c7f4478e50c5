"""Write `metrics.json`: each metric's pseudo-values, with and without row weights and several targets.

    python -m tests.golden.make_metrics

Entrants stake their bond on these integers, so every release must reproduce them. Each case also has the score before
it is rounded to millionths, which shows a difference in the last bit.
"""

import json
from pathlib import Path
from typing import Any

from tests.kit.scoring.metric_rows import TABLE_METRICS, build_metric_rows
from zarathustra.scoring.rows import RowScorer

GOLDEN_FILE = Path(__file__).parent / "metrics.json"


def main() -> None:
    lines = [f" {json.dumps(metric)}: {json.dumps(build_cases(metric))}" for metric in TABLE_METRICS]
    GOLDEN_FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def build_cases(metric: str) -> dict[str, Any]:
    return {"plain": build_case(metric, 1, 1, has_weights=False), "full": build_case(metric, 2, 3, has_weights=True)}


def build_case(metric: str, seed: int, target_count: int, *, has_weights: bool) -> dict[str, Any]:
    rows = build_metric_rows(metric, seed, target_count=target_count, has_weights=has_weights)
    scorer = RowScorer(rows.metric, positive_class=rows.positive_class, target_count=target_count)
    (score,) = scorer.score(scorer.measure(rows.outputs, rows.targets), rows.targets, rows.weights) or []
    return {"score": float(score).hex(), "pseudo_values": list(rows.compute_pseudo_values())}


if __name__ == "__main__":
    main()
