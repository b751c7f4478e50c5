"""A small competition for f(x) = x²: an `evaluator/2`, its training file and its hidden test set."""

import json
from typing import Any

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.artefacts import SEED, SQUARE, encode_tensors, square_parameters, square_request, square_tensors
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.formats.evaluators.holdout import BLOCKS, FORMAT
from zarathustra.formats.metrics import METRICS
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateRequest

TRAINING_ROWS, HIDDEN_ROWS = 700, 501


def build_rows(rows: int, *, seed: int) -> dict[str, Any]:
    """Return x, its noisy square `y`, and the label `large` (y > 1). Philox's raw bits keep the data stable."""
    x, noise = (np.random.Philox(seed).random_raw(2 * rows).reshape(2, rows) >> np.uint64(40)) / 2**23 - 1
    y = 4 * x * x + noise
    return {"x": (2 * x).astype(np.float32).reshape(rows, 1), "y": y.astype(np.float32), "large": (y > 1).astype("u1")}


TRAINING_FILE = save(build_rows(TRAINING_ROWS, seed=1))
TEST_SET = save(build_rows(HIDDEN_ROWS, seed=2))


def holdout_evaluator(metric: str = "rmse", **changes: object) -> bytes:
    is_classifier = metric in METRICS and METRICS[metric].is_classification
    document = {
        "format": FORMAT,
        "data": {"cid": compute_cid(TRAINING_FILE), "rows": TRAINING_ROWS, "labels": {"y": 1, "large": 1}},
        "holdout": {"rows": HIDDEN_ROWS, "codec": "raw"},
        "inputs": {"x": {"generator": "data"}},
        "target": "large" if is_classifier else "y",
        "metric": metric,
    }
    return json.dumps(document | changes).encode()


def mean_evaluator(**changes: object) -> bytes:
    """Return an `evaluator/8` that takes the model's output as each row's loss."""
    document = json.loads(holdout_evaluator("mean", format="evaluator/8", name="loss", best=0, scale=1))
    del document["target"]
    return json.dumps(document | changes).encode()


def holdout_job(metric: str = "rmse", *, shift: float = -1.0) -> ScoringJob:
    """Return a job that scores a model of roughly x² + `shift` on the test set."""
    return ScoringJob(SQUARE, holdout_evaluator(metric), square_parameters(noise=shift), BLOCKS, SEED, TEST_SET)


def holdout_request(**changes: Any) -> EvaluateRequest:
    """Return a request to evaluate on the test set. The challenger is clearly better than the champion."""
    return square_request(**({"evaluator": holdout_evaluator(), "rounds": BLOCKS, "data": TEST_SET} | changes))


def luck_rule_evaluator(metric: str = "rmse", rule: object = "step_test", **changes: object) -> bytes:
    return holdout_evaluator(metric, **({"format": "evaluator/14", "gain": "plain", "luck_rule": rule} | changes))


def lopsided_parameters(tilt: float) -> bytes:
    """Return a model of x² + `tilt` · x, which no rescaling repairs."""
    tensors = square_tensors()
    tensors["y.weight"][0, [0, 4]] += tilt, -tilt
    return encode_tensors(tensors)


def luck_rule_request(**changes: Any) -> EvaluateRequest:
    """Return a request whose challenger passes the step test among 20 entries, but not among 10,000."""
    models = {"champion": lopsided_parameters(0.12), "challenger": lopsided_parameters(0.06)}
    return holdout_request(**({"evaluator": luck_rule_evaluator(), **models} | changes))


def large_evaluator(size: object = MAX_TEST_SET_BYTES, *, rows: int = HIDDEN_ROWS, **changes: object) -> bytes:
    """Return an `evaluator/9` that declares the test set's size. That is a limit, so a small file is valid too."""
    holdout = {"rows": rows, "codec": "raw", "bytes": size}
    return json.dumps(json.loads(holdout_evaluator(format="evaluator/9", holdout=holdout)) | changes).encode()
