"""Runs the starter script of a competition on an owner's module, so that its result does not depend on the clock."""

import re
from pathlib import Path

import torch


def run_starter_script(folder: Path, **settings: object) -> Path:
    """Run `train.py` in this process, with these settings and without a time limit. Return the file to submit."""
    script = (folder / "train.py").read_text()
    for name, value in {"SECONDS": 10**9, **settings}.items():
        script, count = re.subn(rf"(?m)^{name} = .*", f"{name} = {value!r}", script)
        assert count == 1, name
    torch.manual_seed(0)
    exec(script, {"__file__": str(folder / "train.py")})  # noqa: S102
    return folder / "model.safetensors"
