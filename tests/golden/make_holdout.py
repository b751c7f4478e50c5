"""Write `holdout.json`: the pseudo-values and lower confidence bounds expected on a hidden test set.

    python -m tests.golden.make_holdout

Entrants stake their bond on these integers, so every release must reproduce them. Changing them requires a new version
of the evaluator format.
"""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
from safetensors.numpy import load, save

from tests.kit.scoring.artefacts import architecture, encode_tensors, node
from tests.kit.scoring.holdout import (
    HIDDEN_ROWS,
    TEST_SET,
    holdout_evaluator,
    holdout_job,
    large_evaluator,
    mean_evaluator,
)
from tests.kit.scoring.positions import ROWS, position_evaluator, tag_evaluator, tagger_job
from zarathustra.core.promotion import compute_gain
from zarathustra.core.types import Ppm
from zarathustra.formats.evaluators.goals import HOLDOUT_METRICS, NEXT_TOKEN
from zarathustra.scoring import worker
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.jobs import ScoringJob

GOLDEN_FILE = Path(__file__).parent / "holdout.json"
LENGTH, VOCABULARY = 3, 5
EVALUATOR_8_CASES = {
    "mean": mean_evaluator(),
    "weighted mean of scores": mean_evaluator(name="Dice", best=0.1, scale=-0.3, weight="large"),
    "scaled rmse": holdout_evaluator(format="evaluator/8", target_scale=0.7),
}
POSITION_METRICS = ("accuracy", "cross_entropy", "f1", "miou", "entity_f1")
EVALUATOR_9_CASES = {
    **{f"{metric} of positions": position_evaluator(metric) for metric in POSITION_METRICS},
    **{f"weighted {metric} of positions": position_evaluator(metric, weight="weight") for metric in POSITION_METRICS},
    "miou with the classes first": position_evaluator(axis="first"),
    "miou with one logit": position_evaluator(target="tags", positions={"logits": 1, "axis": "last"}),
    **{
        f"{metric} of tags with gaps": tag_evaluator(metric, weight="weight")
        for metric in ("auroc", "binary_f1", "cross_entropy", "micro_f1", "subset_accuracy")
    },
}
MORE_LABELS = {"first": ROWS["text"][:, 0] % 5, "unless_first_tag": (ROWS["tags"][:, 0] != 1).astype(np.int32)}
MORE_ROWS = save(ROWS | MORE_LABELS)
MORE_DATA = json.loads(tag_evaluator())["data"]
MORE_DATA["labels"] |= dict.fromkeys(MORE_LABELS, 1)
LISTED: dict[str, Any] = {"format": "evaluator/11", "data": MORE_DATA}
ONE_LOGIT: dict[str, Any] = {"target": "tags", "positions": {"logits": 1, "axis": "last"}}
ONE_CLASS: dict[str, Any] = {"target": "first", "inputs": {"text": {"generator": "data"}}}  # 5 of 30 classes occur
EVALUATOR_11_CASES = {
    "f1 of listed classes of positions": position_evaluator("f1", labels=[1, 2, 4], **LISTED),
    "weighted miou of listed classes": position_evaluator(labels=[0, 3], weight="weight", **LISTED),
    "dice": position_evaluator("binary_f1", positive_class=1, **ONE_LOGIT, **LISTED),
    **{
        f"{metric} of listed tags": tag_evaluator(metric, labels=[0, 7, 29], weight="weight", **LISTED)
        for metric in ("auroc", "binary_f1", "cross_entropy", "micro_f1")
    },
    **{
        f"{metric} of listed classes": holdout_evaluator(metric, labels=[1, 3, 7], **ONE_CLASS, **LISTED)
        for metric in ("f1", "micro_f1")
    },
    "auroc without an undefined tag": tag_evaluator(weight="unless_first_tag", **LISTED),
}
LARGE_CASE = "rmse of int16, with a declared size"
CASES = (*HOLDOUT_METRICS, *EVALUATOR_8_CASES, *EVALUATOR_9_CASES, LARGE_CASE, *EVALUATOR_11_CASES)


def main() -> None:
    lines = [f" {json.dumps(metric)}: {json.dumps(build_case(metric))}" for metric in CASES]
    GOLDEN_FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def build_case(metric: str) -> dict[str, Any]:
    baseline, challenger = map(Dispatcher(worker.ENGINE).score, build_jobs(metric))
    gain = compute_gain(baseline, challenger, k=0, alpha_ppm=Ppm(1))
    return {"baseline": list(baseline.scores), "challenger": list(challenger.scores), "bound": gain.lower_bound}


def build_jobs(metric: str) -> list[ScoringJob]:
    """Return the scoring jobs for a baseline and a challenger."""
    if metric in EVALUATOR_8_CASES:
        return [replace(job, evaluator=EVALUATOR_8_CASES[metric]) for job in build_jobs("rmse")]
    if metric in EVALUATOR_9_CASES:
        return [tagger_job(EVALUATOR_9_CASES[metric], skill) for skill in (0.5, 2)]
    if metric in EVALUATOR_11_CASES:
        return [replace(tagger_job(EVALUATOR_11_CASES[metric], skill), data=MORE_ROWS) for skill in (0.5, 2)]
    if metric == LARGE_CASE:
        data = save({name: (100 * values).astype(np.int16) for name, values in load(TEST_SET).items()})
        evaluator = large_evaluator(target_scale=100)
        return [replace(job, evaluator=evaluator, data=data) for job in build_jobs("rmse")]
    if metric == NEXT_TOKEN:
        return [build_bigram_job(strength) for strength in (0.25, 1.5)]
    line = encode_tensors(
        {"h.weight": np.eye(8, 1), "h.bias": np.zeros(8), "y.weight": np.eye(1, 8), "y.bias": np.full(1, -0.5)}
    )
    return [replace(holdout_job(metric), parameters=line), holdout_job(metric)]


def build_bigram_job(strength: float) -> ScoringJob:
    """Return a scoring job for a bigram model that predicts a repeat of each token, on a repetitive stream."""
    model = architecture(
        [node("y", "Embedding", "text", num_embeddings=VOCABULARY, embedding_dim=VOCABULARY)],
        inputs=[{"id": "text", "shape": [LENGTH], "dtype": "int64"}],
    )
    tokens = np.cumsum(np.random.Philox(3).random_raw(HIDDEN_ROWS * LENGTH + 1) % 3 == 0) % VOCABULARY
    evaluator = holdout_evaluator(
        NEXT_TOKEN,
        data={"cid": "bafk", "rows": 1000, "stream": True},
        inputs={"text": {"generator": "data"}},
        target="next",
        bytes_per_token=1.5,
    )
    parameters = encode_tensors({"y.weight": strength * np.eye(VOCABULARY)})
    data = save({"text": tokens.astype(np.uint16)})
    return replace(holdout_job(), architecture=model, evaluator=evaluator, parameters=parameters, data=data)


if __name__ == "__main__":
    main()
