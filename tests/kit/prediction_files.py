"""A small competition on prediction files: the owner's folder and solution, and helpers that score an entry."""

from pathlib import Path

import numpy as np
import pandas as pd

from zarathustra.drafting.options import Options
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import find_prediction_files
from zarathustra.kinds.predictions.entries import Template, load_template
from zarathustra.sdk.competitions.creation import build_competition
from zarathustra.sdk.competitions.drafts import Draft

DEADLINE = 4_000_000_000


def make_solution(rows=800, **labels) -> pd.DataFrame:
    """Return a solution with numeric ids. Without `labels`, its target is a binary `churn`."""
    labels = labels or {"churn": np.random.default_rng(0).integers(0, 2, rows)}
    return pd.DataFrame({"id": np.arange(99_700, 99_700 + rows), **labels})


def write_data(folder: Path) -> Path:
    """Write the owner's public files, unless the folder has them already."""
    data = folder / "files"
    (data / "audio").mkdir(parents=True, exist_ok=True)
    (data / "audio" / "1.wav").write_bytes(b"RIFF")
    (data / "README.txt").write_text("Predict who leaves.\n")
    return data


def build(folder: Path, solution, **options) -> Draft:
    return build_competition(write_data(folder), Options(deadline=DEADLINE, solution=solution, **options))


def get_template(draft: Draft) -> Template:
    artefacts = draft.artefacts
    architecture = parse_open_architecture(artefacts.architecture)
    metric = parse_evaluator(artefacts.evaluator, architecture.engine).goals[0].definition
    setup = find_prediction_files(artefacts.preprocessing)
    return load_template(setup, metric, architecture, artefacts.attachments["sample_submission.csv"])
