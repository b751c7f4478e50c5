"""Runs a model card's code for each line of input, and prints the outputs. It cannot import Zarathustra."""

import json
import re
import sys
import traceback
from contextlib import redirect_stdout
from importlib import import_module
from pathlib import Path

import torch


def follow_card(name, folder, inputs, rows):
    kind, x, outputs = import_module("models").KINDS[name], torch.tensor(inputs), {}
    for code in re.findall(r"```python\n(.*?)```", Path(folder, "README.md").read_text(), re.DOTALL):
        torch.manual_seed(3)  # nobody else has these random weights
        if "onnxruntime" in code:
            outputs["onnx"] = run(code, folder=folder)(rows)
        elif "base_model" in code:
            outputs["torch"] = kind.run(run(code, folder=folder, base_model=kind.build_base()), x)
        else:
            outputs["torch"] = kind.run(run(code, folder=folder, model=kind.build()), x)
    return {way: values.tolist() for way, values in outputs.items()}


def run(code, **names):
    exec(code, names)  # noqa: S102
    return names["model"]


if __name__ == "__main__":
    sys.modules["zarathustra"] = None
    for line in sys.stdin:
        try:
            with redirect_stdout(sys.stderr):
                response = follow_card(*json.loads(line))
        except Exception:  # noqa: BLE001  (the test reports it)
            response = {"error": traceback.format_exc()}
        print(json.dumps(response), flush=True)  # noqa: T201
