"""Writes the steps of a training script as a Python file, and as a Jupyter notebook."""

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from textwrap import indent
from typing import Final

from zarathustra.formats.metrics import Objective, get_metric
from zarathustra.starter_kit.install_source import build_install_hint

SCRIPT: Final = "train.py"
NOTEBOOK: Final = "train.ipynb"
MODEL: Final = "model.safetensors"
VALIDATE: Final = "Validate on the last rows, which keeps groups and time order intact."
REGRESSION_LOSSES: Final = {
    Objective.SQUARED_ERROR: "functional.mse_loss({output}.flatten(1), {target})",
    Objective.ABSOLUTE_ERROR: "functional.l1_loss({output}.flatten(1), {target})",
    # asinh grows like a logarithm, but also has a gradient for negative outputs.
    Objective.SQUARED_LOG_ERROR: "functional.mse_loss({output}.flatten(1).asinh(), {target}.asinh())",
    Objective.RELATIVE_ERROR: "(({output}.flatten(1) - {target}).abs() / {target}.abs().clamp(1e-6)).mean()",
}
GUARDED_IMPORTS: Final = """\
try:
{imports}
except ModuleNotFoundError as error:
    hint = {hint!r}
    raise SystemExit(f"{{error.name}} is not installed: {{hint}}") from None"""


@dataclass(frozen=True)
class Step:
    """One section of the script, or one cell of the notebook: a comment and its code."""

    text: str
    code: str


@dataclass(frozen=True)
class Script:
    """A generated training script: its code sections and its hyperparameter settings.

    The first step has the imports, and `settings` is placed after it. `{folder}` in `settings` is a placeholder for the
    project's folder.
    """

    steps: Sequence[Step]
    settings: str


def build_import_step(packages: str, extra: str, imports: str, *, also: str = "") -> Step:
    """Return a script's first step, which stops with the command that installs `extra` if a package is missing.

    `imports` has three paragraphs: the standard library, the `packages`, and Zarathustra. `also` names a package that
    no extra has.
    """
    standard, optional, own = imports.strip().split("\n\n")
    hint = build_install_hint(extra, is_public=True) + (f", and pip install {also}" if also else "")
    guarded = GUARDED_IMPORTS.format(imports=indent(optional, "    "), hint=hint)
    return Step(f"This needs {packages}.", f"{standard}\n\n{guarded}\n\n{own}")


def write_loss(metric: str, columns: int, output: str, target: str) -> str:
    """Return the source code of the torch loss for one model output, which has `columns` values per sample."""
    definition = get_metric(metric)
    if definition.is_regression:
        return REGRESSION_LOSSES[definition.objective].format(output=output, target=target)
    if definition.is_language_model:
        return f"functional.cross_entropy({output}.flatten(0, 1), {target}.flatten().long(), ignore_index=-1)"
    if columns == 1:
        return f"functional.binary_cross_entropy_with_logits({output}.flatten(1), {target})"
    return f"functional.cross_entropy({output}.flatten(1), {target}[:, 0].long())"


def build_script(name: str, script: Script, then: Iterable[str]) -> bytes:
    commands = "".join(f"    {line}\n" for line in then)
    head = f'"""Trains a model for {name}: python {SCRIPT}\n\nThen:\n\n{commands}"""'
    imports, *others = script.steps
    settings = script.settings.format(folder="Path(__file__).resolve().parent")
    parts = [f"# {one.text}\n{one.code.strip()}" for one in others]
    first = f"# {imports.text}\n{imports.code.strip()}"
    return ("\n\n".join([head, first, settings]) + "\n\n\n" + "\n\n\n".join(parts) + "\n").encode()


def build_notebook(name: str, script: Script, then: Iterable[str]) -> bytes:
    """Render a training script as a Jupyter notebook (nbformat 4.5)."""
    commands = "\n".join(f"    {line}" for line in then)
    cells = [("markdown", f"# Train a model for {name}")]
    for one in script.steps:
        cells += [("markdown", one.text), ("code", one.code.strip())]
    cells.insert(3, ("code", script.settings.format(folder="Path()")))
    cells.append(("markdown", f"Then, in a terminal:\n\n{commands}"))
    document = {
        "cells": [_build_cell(number, kind, text) for number, (kind, text) in enumerate(cells)],
        "metadata": {"kernelspec": {"display_name": "Python 3", "language": "python", "name": "python3"}},
        "nbformat": 4,
        "nbformat_minor": 5,
    }
    return (json.dumps(document, indent=1, ensure_ascii=False) + "\n").encode()


def _build_cell(number: int, kind: str, text: str) -> dict[str, object]:
    lines = text.splitlines(keepends=True)
    cell: dict[str, object] = {"cell_type": kind, "id": f"step-{number}", "metadata": {}, "source": lines}
    return cell if kind == "markdown" else {**cell, "execution_count": None, "outputs": []}
