"""Packs the owner's data files into the archive that contributors download."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.class_folders import iter_files
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import LEADERBOARD_LABELS, TEST_SET
from zarathustra.formats.archives import MAX_MEMBERS, MAX_UNPACKED_BYTES, build_archive, is_safe_path
from zarathustra.formats.limits import STANDARD_MODEL_BYTES

MAX_ARCHIVE_BYTES: Final = STANDARD_MODEL_BYTES
TOO_LARGE: Final = "host the large files yourself, and name each with `links` (--link URL SHA256)"


def list_data_files(data: Path) -> dict[str, Path]:
    """Return the files to publish, by their path in the archive. Hidden files, which often hold secrets, are left out.

    Raises Invalid if there are none, too many, or one whose name is not valid on every operating system.
    """
    files = {} if data.is_dir() else {data.name: data}
    for path in iter_files(data, on_error=_refuse_unreadable):
        if "__pycache__" not in (relative := path.relative_to(data)).parts:
            files[relative.as_posix()] = path
        if len(files) > MAX_MEMBERS:
            raise Invalid(Reason.OVERSIZE, f"`data` (--data) has more than {MAX_MEMBERS:,} files: {TOO_LARGE}")
    if not files:
        raise Invalid(Reason.BAD_DATA, "the folder of `data` (--data) has no files", path=data)
    if unsafe := [name for name in files if not is_safe_path(name)]:
        raise Invalid(Reason.BAD_DATA, f"the file name {unsafe[0]!r} is not valid on every system: rename it")
    return dict(sorted(files.items()))


def pack_data_files(files: Mapping[str, Path], secrets: Collection[bytes]) -> bytes:
    """Return the archive. Raises Invalid if it is too large, or if a file is a test set or equals one of `secrets`."""
    if sum(path.stat().st_size for path in files.values() if path.exists()) > MAX_UNPACKED_BYTES:
        raise Invalid(Reason.OVERSIZE, f"`data` (--data) has more than {MAX_UNPACKED_BYTES // 2**30} GiB: {TOO_LARGE}")
    archive = build_archive((name, _read_public_file(path, secrets)) for name, path in files.items())
    if len(archive) > MAX_ARCHIVE_BYTES:
        size = f"{len(archive) / 2**20:,.0f} MiB when compressed, and the limit is {MAX_ARCHIVE_BYTES // 2**20} MiB"
        raise Invalid(Reason.OVERSIZE, f"`data` (--data) has {size}: {TOO_LARGE}")
    return archive


def _read_public_file(path: Path, secrets: Collection[bytes]) -> bytes:
    content = read_file(path, max_bytes=MAX_UNPACKED_BYTES)
    if content in secrets or path.name.endswith((TEST_SET, LEADERBOARD_LABELS)):
        why = (
            "this file has the hidden labels, and everything in `data` (--data) is published: move it out of the folder"
        )
        raise Invalid(Reason.BAD_DATA, why, path=path)
    return content


def _refuse_unreadable(error: OSError) -> None:
    if not isinstance(error, NotADirectoryError):  # --data may be a single file
        raise Invalid(Reason.UNREADABLE, "cannot list the folder", path=error.filename, error=error.strerror)
