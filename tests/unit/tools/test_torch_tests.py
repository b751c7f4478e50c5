"""Tests how the test files that need torch are found, and how it is hidden from the others."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tools.torch_tests import build_hiding_variables, list_large_packages, needs_torch

MODULES = {
    "ours/eager.py": "import torch.nn\n",
    "ours/indirect.py": "from ours import (\n    cycle,\n    eager,\n)\n",
    "ours/cycle.py": "import ours.cycle\n",
    "ours/lazy.py": "if TYPE_CHECKING:\n    import torch\n\ndef train():\n    from ours import eager\n",
    "ours/template.py": 'SCRIPT = """\nimport torch\n"""\n',
    "ours/trees/__init__.py": "from catboost import Pool\n",
    "ours/trees/plain.py": "",
}
IMPORT_OR_SKIP = "importorskip"  # spelled out in a call, it would move this file out of `make test`


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("import torch", True),
        ("def test_one():\n    from torch import nn", True),
        ("from ours.indirect import train", True),
        ("from ours.trees.plain import grow", True),
        (f'pl = pytest.{IMPORT_OR_SKIP}("polars")', True),
        ("pytestmark = [pytest.mark.slow, pytest.mark.torch]", True),
        ("pytestmark = [\n    pytest.mark.slow,\n    pytest.mark.torch,\n]", True),
        ("import numpy\nimport torchless\nfrom ours import torch", False),
        ("from ours import cycle, lazy, template", False),
    ],
)
def test_file_needs_torch_if_it_loads_a_large_package_or_says_so(source: str, expected: bool, tmp_path: Path) -> None:
    for name, text in {**MODULES, "test_one.py": source}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    assert needs_torch(tmp_path / "test_one.py", tmp_path) is expected


def test_packages_of_the_demo_are_not_large() -> None:
    assert {"torch", "catboost", "onnx_ir", "polars"} <= list_large_packages()
    assert list_large_packages().isdisjoint({"numpy", "onnx", "typing_extensions"})


def test_hidden_package_looks_as_if_it_were_not_installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "torch.py").touch()
    (tmp_path / "visible.py").touch()
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    program = "import importlib.util, visible; print(importlib.util.find_spec('torch')); import torch"
    variables = os.environ | build_hiding_variables()

    done = subprocess.run([sys.executable, "-c", program], env=variables, capture_output=True, text=True, check=False)  # noqa: S603

    assert done.stdout == "None\n"
    assert done.stderr.endswith("ModuleNotFoundError: No module named 'torch'\n")
