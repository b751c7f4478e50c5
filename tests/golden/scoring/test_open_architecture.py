"""Golden tests for the encoding of `architecture/2` and of a model file, and for the resulting scores."""

from tests.kit.scoring.open_models import build_parabola, open_architecture, open_request
from zarathustra.core.promotion import jackknife_lower_bound, mean_score
from zarathustra.scoring import worker
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.evaluation import build_jobs

ARCHITECTURE = b"""{
  "format": "architecture/2",
  "engine": "float32",
  "inputs": [{"id": "x", "shape": [1]}],
  "outputs": [{"id": "y", "shape": [1], "scale": 8388608.0}],
  "max_bytes": 16777216,
  "max_work": 20000000,
  "ops": ["Add", "Affine", "Embedding", "FillNaN", "Log", "Mul", "Trees"]
}
"""
GOLDEN_SCORES = (-1_114_612, -824_007, 142_247)  # both means, and the lower bound of the gain
HEADER = (
    rb'{"__metadata__":{"graph":"{\"nodes\":[{\"id\":\"square\",\"op\":\"Mul\",\"in\":[\"x\",\"x\"],\"args\":{}},'
    rb"{\"id\":\"y\",\"op\":\"Affine\",\"in\":[\"square\"],\"args\":{\"shape\":[1],\"shift\":false}}],"
    rb'\"outputs\":[\"y\"]}"},"y.scale":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}}'
).ljust(288)


def test_architecture_and_model_encode_to_the_golden_bytes() -> None:
    assert open_architecture() == ARCHITECTURE
    assert build_parabola() == len(HEADER).to_bytes(8, "little") + HEADER + bytes.fromhex("0000004b")


def test_tree_and_neural_network_on_raw_rows_give_the_golden_scores() -> None:
    stump, parabola = (Dispatcher(worker.ENGINE).score(job).scores for job in build_jobs(open_request()))
    assert (mean_score(stump), mean_score(parabola), jackknife_lower_bound(stump, parabola)) == GOLDEN_SCORES
