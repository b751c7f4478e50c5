"""Writes a project owner's folder for the small competition in `tests.kit.scoring.holdout`."""

from pathlib import Path

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import TEST_SET, TRAINING_FILE, holdout_evaluator
from zarathustra.sdk.projects.folder import locate_test_set

TERMS = """
pool = "2 ETH"
budget = "1 ETH"
max_reward = "2 ETH"
bond = "0.2 ETH"
fee = "0.05 ETH"
min_gain = 0.01
tolerance = 0
reward_rule = "linear"
reward_rate = "1000 gwei"
"""


def write_competition(folder: Path, *, metric: str = "rmse", terms: str = "deadline = 2100-01-01") -> Path:
    """Write the folder, and the hidden test set next to it. `terms` are further lines for terms.toml."""
    files = {
        "architecture.json": SQUARE,
        "initial.safetensors": square_parameters(noise=1.0),
        "evaluator.json": holdout_evaluator(metric),
        "data.safetensors": TRAINING_FILE,
        "metadata.json": b'{"format": "metadata/1", "title": "noisy squares"}',
        "terms.toml": (TERMS + terms).encode(),
    }
    folder.mkdir()
    for name, content in files.items():
        (folder / name).write_bytes(content)
    locate_test_set(folder).write_bytes(TEST_SET)
    return folder
