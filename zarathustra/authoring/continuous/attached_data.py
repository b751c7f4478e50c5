"""The public data that `data=` attaches to an evaluator, such as a vocabulary."""

from collections.abc import Mapping
from dataclasses import replace
from os import PathLike
from pathlib import Path
from typing import Any

import numpy as np

from zarathustra.authoring.continuous.own_code import OwnFile, run_round
from zarathustra.authoring.continuous.signature import Signature
from zarathustra.authoring.continuous.trial import ROUNDING, TorchTrial, get_round_key
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import encode_data_set, to_array
from zarathustra.files.reading import read_file
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.public_rows import has_public_rows
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.publishing.folders import PUBLIC_DATA


def attach_data(file: OwnFile, data: object) -> OwnFile:
    """Return the evaluator with its data file. Raises Invalid if the data are unsuitable, or it does not take them."""
    if data is None:
        return file
    if not isinstance(data, Mapping) or not data or not all(isinstance(name, str) for name in data):
        raise Invalid(Reason.BAD_ARGUMENT, "`data` must be a dict of names, as in {'vocabulary': Path('vocab.json')}")
    for name, parameters in (("evaluate", "model, rng"), ("generate", "rng, n")):
        if (function := file.find_function(name)) and len(function.args.posonlyargs + function.args.args) < 3:
            raise Invalid(Reason.BAD_EVALUATOR, f"with `data`, {file.path.name} must define {name}({parameters}, data)")
    arrays = {name: _to_array(name, value) for name, value in data.items()}
    content = _encode(arrays)
    stored = read_arrays(content)
    original_types = {name: array.dtype.name for name, array in arrays.items() if array.dtype != stored[name].dtype}
    # Each round restores the types, and the sandbox has no memory for copies that are larger than the largest file.
    may_widen = sum(array.nbytes for array in arrays.values()) <= MAX_DATA_BYTES
    restored_types = {
        name: dtype for name, dtype in original_types.items() if dtype == "bool" or (dtype == "float64" and may_widen)
    }
    return replace(file, data=content, original_types=original_types, restored_types=restored_types)


def check_data(file: OwnFile, signature: Signature, trial: TorchTrial, metric: str | None) -> list[Finding]:
    """Warn that attached data can be memorized, and check that the result depends on no type that they lose."""
    if not has_public_rows(file.data):
        return []
    lost = [
        f"data[{name!r}] ({dtype})" for name, dtype in file.original_types.items() if name not in file.restored_types
    ]
    if lost and not _has_same_result(replace(file, restored_types=file.original_types), signature, trial, metric):
        why = f"Your evaluator gives another result on your own arrays, because operators get {', '.join(lost)} as "
        remedy = "Convert them back with `astype` in the evaluator, or pass them in those types."
        return [Finding(Rule.ALTERED_TEST, f"{why}int64 or float32.", remedy), PUBLIC_DATA]
    return [PUBLIC_DATA]


def _has_same_result(file: OwnFile, signature: Signature, trial: TorchTrial, metric: str | None) -> bool:
    try:
        values = run_round(file, signature, get_round_key(trial.seed, 0), metric).values
    except Invalid:
        return False
    expected = trial.rounds[0].values
    return values.shape == expected.shape and np.allclose(values, expected, 0, ROUNDING * np.abs(expected).max())


def _encode(arrays: Mapping[str, Array]) -> bytes:
    content = encode_data_set(
        {name: array.astype(np.uint8) if array.dtype == bool else array for name, array in arrays.items()}
    )
    if len(content) > MAX_DATA_BYTES:
        why = f"`data` exceeds {MAX_DATA_BYTES // 2**20} MiB. All integers except uint8 are stored as int64, in 8 bytes"
        raise Invalid(Reason.OVERSIZE, why, length=len(content), limit=MAX_DATA_BYTES)
    return content


def _to_array(name: str, value: Any) -> Array:
    if isinstance(value, PathLike):
        value = read_file(Path(value), max_bytes=MAX_DATA_BYTES)
    if isinstance(value, bytes):
        value = np.frombuffer(value, np.uint8)
    if not getattr(value, "shape", ()) or 0 in value.shape:
        why = f"data[{name!r}] must be an array, bytes or a pathlib.Path, and not empty"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. For a text, pass `text.encode()`")
    return to_array(value)
