"""Tests that the starter training script runs unmodified on every kind of project and writes valid weights."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tests.kit.sizes import slow_except
from zarathustra.core.types import ProjectId
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_parameters
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.scripts import build_training_files
from zarathustra.starter_kit.training import MODEL, NOTEBOOK, SCRIPT


@pytest.mark.parametrize("example", slow_except(["square", "adapter", "heating"], "square"))
def test_training_script_writes_parameters_that_fit_the_project(example: str, tmp_path: Path) -> None:
    source = ROOT / "examples" / example
    for path in source.iterdir():
        if path.suffix in {".json", ".safetensors"} or path.name == "evaluator.py":
            (tmp_path / path.name).write_bytes(path.read_bytes())
    (tmp_path / "initial.safetensors").rename(tmp_path / "champion.safetensors")
    architecture = (tmp_path / "architecture.json").read_bytes()
    (evaluator,) = tmp_path.glob("evaluator.*")
    spec = ProjectSpec(architecture=architecture, evaluator=evaluator.read_bytes(), preprocessing=b"")
    kit = build_training_files(ProjectId(1), spec)
    script = kit[SCRIPT].decode().replace("SECONDS = 30", "SECONDS = 0.5")
    (tmp_path / SCRIPT).write_text(script)
    ended = subprocess.run(  # noqa: S603  (our own script)
        [sys.executable, SCRIPT],
        cwd=tmp_path,
        env={"PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert "now; the model is in" in ended.stdout, ended.stderr
    assert parse_parameters((tmp_path / MODEL).read_bytes(), parse_architecture(architecture).tensors)

    cells = json.loads(kit[NOTEBOOK])["cells"]
    code = "\n\n".join("".join(cell["source"]) for cell in cells if cell["cell_type"] == "code")
    compile(code, NOTEBOOK, "exec")
    assert code.count("\n") > script.count("\n") // 2
