"""Reads NumPy's `.npz` archives under the cap on memory, without unpickling anything."""

from collections.abc import Callable, Sequence
from math import prod
from typing import IO, Any, Final
from zipfile import ZipFile

import numpy as np
from numpy.lib import format as npy
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.memory import require_allowance

SUFFIX: Final = ".npy"
OBJECTS: Final = (
    "holds Python objects, which only a pickle can store. Save each array under its own name, as in "
    "`numpy.savez(file, **arrays)`, with rows of one length, and texts with .astype(str)"
)


def read_npz(
    file: IO[bytes],
    file_bytes: int,
    *,
    select: Callable[[list[str]], Sequence[str]] = list,
    reason: Reason = Reason.BAD_DATA,
) -> dict[str, NDArray[Any]]:
    """Return the arrays whose names `select` chooses. Call this inside `translate_read_errors`.

    Raises Invalid(OVERSIZE) if they exceed the cap on memory, and Invalid(`reason`) for an array of Python objects.
    """
    with ZipFile(file) as archive:
        members = {name.removesuffix(SUFFIX): name for name in archive.namelist()}
        names = select(list(members))
        needed_bytes = 0
        for name in names:
            with archive.open(members[name]) as member:
                shape, dtype = _read_header(member)
            if dtype.hasobject:
                raise Invalid(reason, f"the array {name!r} {OBJECTS}").with_own_remedy()
            needed_bytes += abs(prod(shape)) * max(1, dtype.itemsize)  # an empty text has no size, but is a row
        require_allowance(needed_bytes, file_bytes)
        return {name: npy.read_array(archive.open(members[name]), allow_pickle=False) for name in names}


def _read_header(member: IO[bytes]) -> tuple[tuple[int, ...], np.dtype[Any]]:
    """Return an array's declared shape and type, for which NumPy allocates memory before it reads any value."""
    major, _ = npy.read_magic(member)
    if major > 1:  # NumPy needs these versions only for records, and reads their header of up to 4 GiB in one piece
        length = int.from_bytes(member.read(4), "little")
        require_allowance(length, 0)
        member.seek(npy.MAGIC_LEN)
    shape, _, dtype = npy.read_array_header_1_0(member) if major == 1 else npy.read_array_header_2_0(member)
    return shape, dtype
