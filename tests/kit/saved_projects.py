"""Project folders that an earlier release wrote, and that today's creation cannot write."""

import json
from base64 import b64decode
from pathlib import Path

from zarathustra.sdk.projects.folder import write_folder

WITHOUT_A_GOAL = Path(__file__).parents[1] / "golden" / "project_without_a_goal.json"


def write_project_without_a_goal(folder: Path) -> Path:
    """Write the project of `line_project` as `create_continuous` of 0.11.0 did without a goal.

    It is an `evaluator/3` with linear pay. The baseline's MAE of 1 is the score −10, and losses are clipped at 100.
    """
    saved = json.loads(WITHOUT_A_GOAL.read_text(encoding="utf-8"))
    files = {name: b64decode(text) if name.endswith(".safetensors") else text.encode() for name, text in saved.items()}
    write_folder(folder, files)
    return folder
