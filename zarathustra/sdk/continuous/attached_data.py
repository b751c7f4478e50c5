"""The public data that `data=` attaches to an evaluator, such as a vocabulary."""

from collections.abc import Mapping
from dataclasses import replace
from os import PathLike
from pathlib import Path
from typing import Any

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import encode_data_set, to_array
from zarathustra.files.user_files import read_file
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.continuous.own_code import OwnFile


def attach_data(file: OwnFile, data: object) -> OwnFile:
    """Return the evaluator with its data file. Raises Invalid if the data are unsuitable, or it does not take them."""
    if data is None:
        return file
    if not isinstance(data, Mapping) or not data or not all(isinstance(name, str) for name in data):
        raise Invalid(Reason.BAD_ARGUMENT, "`data` must be a dict of names, as in {'vocabulary': Path('vocab.json')}")
    for name, parameters in (("evaluate", "model, rng"), ("generate", "rng, n")):
        if (function := file.find_function(name)) and len(function.args.posonlyargs + function.args.args) < 3:
            raise Invalid(Reason.BAD_EVALUATOR, f"with `data`, {file.path.name} must define {name}({parameters}, data)")
    content = encode_data_set({name: _to_array(name, value) for name, value in data.items()})
    read_arrays(content)  # which checks the size
    return replace(file, data=content)


def _to_array(name: str, value: Any) -> Array:
    if isinstance(value, PathLike):
        value = read_file(Path(value), max_bytes=MAX_DATA_BYTES)
    if isinstance(value, bytes):
        value = np.frombuffer(value, np.uint8)
    if not getattr(value, "shape", ()) or 0 in value.shape:
        why = f"data[{name!r}] must be an array, bytes or a pathlib.Path, and not empty"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. For a text, pass `text.encode()`")
    return to_array(value)
