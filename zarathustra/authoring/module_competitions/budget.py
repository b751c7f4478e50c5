"""Chooses the smallest engine with which operators can score a module's hidden rows."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from zarathustra.authoring.module_competitions.division import Division
from zarathustra.authoring.module_competitions.sizes import exceeds_usual_file
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, count_fitting_rows, count_row_bytes, count_rows, select_rows
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import count_scorable_rows
from zarathustra.formats.architecture import FLOAT32_LARGE
from zarathustra.formats.parameters import compute_max_test_set_bytes
from zarathustra.formats.spec import ProjectSpec


@dataclass(frozen=True)
class Fit:
    """The architecture and the evaluator, and the published and hidden rows in the types of their files."""

    architecture: bytes
    evaluator: Mapping[str, Any]
    public: Arrays
    hidden: Arrays
    notes: Mapping[str, str]


def fit_to_budget(architecture: bytes, evaluator: Mapping[str, Any], division: Division, options: Options) -> Fit:
    """Leave out the rows that were meant for a leaderboard if they do not fit too. Raises Invalid(TOO_EXPENSIVE)."""
    rows, row_bytes = count_rows(division.hidden), count_row_bytes(division.hidden)
    # The limit on the owner's test rows has assumed the largest leaderboard.
    spare_rows = max(division.spare_rows, rows - count_fitting_rows(row_bytes, MAX_TEST_SET_BYTES))
    hidden = select_rows(division.hidden, slice(spare_rows, None))
    if exceeds_usual_file(hidden):
        _require_small_model(architecture, hidden)
        holdout = {**evaluator["holdout"], "bytes": MAX_TEST_SET_BYTES}  # the draft gets the exact size
        evaluator = {**evaluator, "holdout": holdout}
    architecture, notes = _choose_engine(architecture, evaluator, hidden, options)
    if rows <= count_scorable_rows(architecture, evaluator, rows=rows, row_bytes=row_bytes):
        hidden = division.hidden
    else:
        notes["unused"] = f"{spare_rows:,} test rows, to stay within the operators' budget"
    return Fit(architecture, evaluator, division.public, hidden, notes)


def _require_small_model(architecture: bytes, hidden: Arrays) -> None:
    if compute_max_test_set_bytes(ProjectSpec(architecture=architecture).architecture) > MAX_DATA_BYTES:
        return
    limit = count_fitting_rows(count_row_bytes(hidden))
    why = f"beside a module this large, operators have memory for {limit:,} hidden rows, not {count_rows(hidden):,}"
    advice = (
        "Pass fewer or smaller test rows, freeze weights, or use a module with about 33 million parameters or fewer"
    )
    raise Invalid(Reason.TOO_EXPENSIVE, f"{why}. {advice}")


def _choose_engine(
    architecture: bytes, evaluator: Mapping[str, Any], hidden: Arrays, options: Options
) -> tuple[bytes, dict[str, str]]:
    """Return the architecture for the smallest engine that can score all hidden rows, and a note if it has changed."""
    rows, row_bytes = count_rows(hidden), count_row_bytes(hidden)
    usual_limit = count_scorable_rows(architecture, evaluator, rows=rows, row_bytes=row_bytes)
    if rows <= usual_limit:
        return architecture, {}
    large = json.dumps(json.loads(architecture) | {"engine": FLOAT32_LARGE}, separators=(",", ":")).encode()
    limit = count_scorable_rows(large, evaluator, rows=rows, row_bytes=row_bytes)
    if rows <= limit:
        return large, {"engine": f"{FLOAT32_LARGE}, because the usual one can score only {usual_limit:,} hidden rows"}
    remedy = "Pass fewer test rows, or use" if limit >= options.min_hidden_rows else "That is too few, so use"
    why = f"operators can score this module on at most {limit:,} hidden rows, not {rows:,}"
    raise Invalid(Reason.TOO_EXPENSIVE, f"{why}. {remedy} shorter texts, smaller images or a smaller module")
