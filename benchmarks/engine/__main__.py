"""CPU time of the float32 engine beside ONNX Runtime and torch, and of a whole evaluation beside its forward passes.

    python -m benchmarks.engine [mlp] [resnet18] [minilm] [language] [distilgpt2]

The first run downloads three models from huggingface.co into `.cache`.
"""

import subprocess
import sys

from tools.models import prepare_hub
from zarathustra.scoring.worker_environment import PLAIN

if __name__ == "__main__":
    command = [sys.executable, "-m", "benchmarks.engine.speed", *sys.argv[1:]]
    sys.exit(subprocess.run(command, env={**prepare_hub(), **PLAIN}, check=False).returncode)  # noqa: S603  (our own module)
