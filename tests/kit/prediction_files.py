"""A small competition on prediction files: the owner's folder and solution, and helpers that score an entry."""

from pathlib import Path

import numpy as np
import pandas as pd

from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.drafting.options import Options
from zarathustra.kinds.predictions.entries import Template, load_template

DEADLINE = 4_000_000_000


def make_solution(rows=800, **labels) -> pd.DataFrame:
    """Return a solution with numeric ids. Without `labels`, its target is a binary `churn`."""
    labels = labels or {"churn": np.random.default_rng(0).integers(0, 2, rows)}
    return pd.DataFrame({"id": np.arange(99_700, 99_700 + rows), **labels})


def make_baseline(solution: pd.DataFrame, target: str = "churn") -> pd.DataFrame:
    """Return the host's predictions for a numeric or binary target, which are barely better than a constant."""
    labels, mean = solution[target].fillna(0), solution[target].mean()
    is_informed = np.arange(len(labels)) % 50 == 0
    return solution[["id"]].assign(**{target: np.where(is_informed, (mean + labels) / 2, mean)})


def write_data(folder: Path) -> Path:
    """Write the owner's public files, unless the folder has them already."""
    data = folder / "files"
    (data / "audio").mkdir(parents=True, exist_ok=True)
    (data / "audio" / "1.wav").write_bytes(b"RIFF")
    (data / "README.txt").write_text("Predict who leaves.\n")
    return data


def build(folder: Path, solution, **options) -> Draft:
    """Build a competition. A prize needs the host's predictions, which by default are those of `make_baseline`."""
    if "prize" in options and "model" not in options:
        options["model"] = make_baseline(solution, "y" if "y" in solution else solution.columns[1])
    return build_competition(write_data(folder), Options(deadline=DEADLINE, solution=solution, **options))


def get_template(draft: Draft) -> Template:
    spec, sample = draft.artefacts.spec, draft.artefacts.attachments["sample_submission.csv"]
    return load_template(spec.prediction_files, spec.evaluator.goals[0].definition, spec.architecture, sample)
