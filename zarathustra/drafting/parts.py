"""The files that a kind of data contributes to a new competition, and helpers for its evaluator."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.splits import Split
from zarathustra.drafting.baselines.validation import Validation
from zarathustra.drafting.labels import Encoded
from zarathustra.formats.evaluators.holdout import FORMAT, MIN_ROWS
from zarathustra.formats.open_architecture import MAX_SCALE, MIN_SCALE
from zarathustra.formats.preprocessing import Array, Preprocessing
from zarathustra.formats.strict_json import encode_document
from zarathustra.formats.work import count_max_rows
from zarathustra.store.unixfs import compute_cid


@dataclass(frozen=True)
class LeaderboardRows:
    """The rows of a public leaderboard under the owner's column names. `targets` is one of the `tensors`."""

    tensors: Mapping[str, Array]
    targets: Array


@dataclass(frozen=True, kw_only=True)
class Parts:
    """The files of a competition that are built differently for each kind of data, such as model and test set."""

    architecture: bytes
    baseline: bytes
    evaluator: Mapping[str, Any]
    metadata: bytes
    preprocessing: Preprocessing | None
    training: DataFile
    test_set: DataFile
    validation: Validation
    notes: Mapping[str, str]
    warnings: Sequence[str] = ()
    base: bytes = b""
    leaderboard: Encoded | LeaderboardRows | None = None  # the rows of the public leaderboard, with their labels
    attachments: Mapping[str, bytes] = field(default_factory=dict)  # named by `preprocessing`, or a module's source
    split_lines: Split | None = None  # the line numbers in the host's table, if we chose its split or some ids


def describe_scoring(name: str, data: Mapping[str, Any], goal: Mapping[str, Any]) -> dict[str, Any]:
    """Return a competition's evaluator document (`evaluator/2`), with placeholders for the CID and the row counts."""
    return {
        "format": FORMAT,
        "data": {"cid": compute_cid(b""), "rows": MIN_ROWS, **data},
        "holdout": {"rows": MIN_ROWS, "codec": "raw"},
        "inputs": {name: {"generator": "data"}},
        **goal,
    }


def count_scorable_rows(architecture: bytes, evaluator: Mapping[str, Any], *, rows: int, row_bytes: int) -> int:
    """Return the maximum number of test rows that a competition's size and compute limits allow.

    `rows` is the number of training rows, and `row_bytes` is the size of one row.
    """
    described = {**evaluator, "data": {**evaluator["data"], "rows": max(rows, MIN_ROWS)}}
    return count_max_rows(architecture, encode_document(described), row_bytes=row_bytes)


def measure_target_scale(targets: Array) -> float:
    """Return the scale by which regression errors are divided: normally the target's standard deviation.

    The scale is at least 1/100,000 of the largest absolute target, so that no scaled target is clipped.
    """
    scale = float(f"{max(targets.std(axis=0, dtype=np.float64).mean(), np.abs(targets).max() / 1e5):.3g}")
    if not MIN_SCALE <= scale <= MAX_SCALE:
        raise Invalid(Reason.BAD_DATA, f"the target's standard deviation, {scale:g}, is too extreme: change its unit")
    return scale
