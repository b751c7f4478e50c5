"""Tells the rows in a project's data file from the packages and tokenizer tables that share it."""

from contextlib import suppress

from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.packages.contents import TENSOR


def has_public_rows(data: bytes) -> bool:
    """Return whether a data file, which may be empty, has arrays that a model could memorize."""
    with suppress(Invalid):  # `check` reports a malformed file
        return any(name != TENSOR and not name.startswith("tokenizer.") for name in read_arrays(data))
    return bool(data)
