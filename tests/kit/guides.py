"""Runs the code that a guide shows."""

import re
from contextlib import chdir
from pathlib import Path

from tests.kit.paths import ROOT
from zarathustra.sdk.inference.predictor import Predictor


def run_export_example(heading: str, model: Predictor, folder: Path, **inputs) -> dict:
    """Export a model, run the guide's code under this heading on other inputs, and return its variables."""
    (folder / "model.onnx").write_bytes(model.to_onnx())
    (folder / "model.tokenizer.json").write_text(model.tokenizer or "", "utf-8")
    guide = (ROOT / "docs/guides/using-a-model.md").read_text("utf-8")
    code = re.search(rf"# {heading}\n.*?```python\n(.*?)```", guide, re.DOTALL)[1]
    with chdir(folder):
        exec(re.sub(rf"(?m)^({'|'.join(inputs)}) = .*", "", code), inputs)  # noqa: S102
    return inputs
