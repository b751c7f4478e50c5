"""Tests that a competition's training script validates on the last training rows, with the project's metric."""

import json
import re
import runpy
from pathlib import Path

import pytest
import torch
from safetensors.numpy import save

from tests.kit.project_folder import write_competition
from tests.kit.scoring.artefacts import SEED, SQUARE
from tests.kit.scoring.holdout import TRAINING_ROWS, build_rows, holdout_evaluator
from zarathustra.core.promotion import mean_score
from zarathustra.core.types import ProjectId
from zarathustra.formats.evaluators.goals import HOLDOUT_METRICS, NEXT_TOKEN
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.scripts import build_training_files
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.preflight import score_in_process
from zarathustra.starter_kit.training import MODEL, NOTEBOOK, SCRIPT

VALIDATION_ROWS = TRAINING_ROWS // 5


@pytest.mark.parametrize("metric", [one for one in HOLDOUT_METRICS if one != NEXT_TOKEN])
async def test_script_validation_score_matches_the_operator_score_for_each_metric(metric: str, tmp_path: Path) -> None:
    folder = write_competition(tmp_path / "squares", metric=metric)
    (folder / "initial.safetensors").rename(folder / "champion.safetensors")
    kit = build_training_files(ProjectId(1), ProjectSpec(architecture=SQUARE, evaluator=holdout_evaluator(metric)))
    script = re.sub(r"torch.set_num_threads.*", "", kit[SCRIPT].decode())
    (folder / SCRIPT).write_text(
        script.replace("while stale < PATIENCE and time.monotonic() < end", "for _ in range(3)")
    )
    with torch.random.fork_rng():
        torch.manual_seed(0)
        names = runpy.run_path(str(folder / SCRIPT))

    assert set(names["training_rows"].tolist()) == set(range(TRAINING_ROWS - VALIDATION_ROWS))
    rows = save({name: values[-VALIDATION_ROWS:] for name, values in build_rows(TRAINING_ROWS, seed=1).items()})
    declared = {**json.loads(holdout_evaluator(metric))["data"], "rows": VALIDATION_ROWS}
    job = ScoringJob(
        SQUARE, holdout_evaluator(metric, data=declared), (folder / MODEL).read_bytes(), BLOCKS, SEED, rows
    )
    assert mean_score((await score_in_process(job)).scores) / 1e6 == pytest.approx(names["best"], abs=1e-4)
    cells = json.loads(kit[NOTEBOOK])["cells"]
    compile("\n".join("".join(cell["source"]) for cell in cells if cell["cell_type"] == "code"), NOTEBOOK, "exec")
