"""Records what transformers and peft compute for the tiny decoders, so that the gate needs neither library.

python -m tests.golden.make_decoder
"""

import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.kit.scoring.decoders import MODELS, draw_texts, run_transformers, write_model
from tools import models

FILE = Path(__file__).with_name("scoring") / "decoder.json"


def record(name: str) -> dict:
    with TemporaryDirectory() as folder:
        base, _ = write_model(Path(folder), *MODELS[name])
        texts = draw_texts(base.config.vocabulary)
        results = run_transformers(Path(folder), texts)
    losses = [[round(loss, 5) for loss in own] for own in results["losses"]]
    return {"texts": texts, "losses": losses, "answers": results["answers"]}


if __name__ == "__main__":
    sys.path.insert(0, str(models.install_packages()))
    lines = [f" {json.dumps(name)}: {json.dumps(record(name))}" for name in MODELS]
    FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")
