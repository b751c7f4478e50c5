"""Zip archives of a project's files: reproducible to write, and safe to read when they come from an untrusted owner."""

import io
import re
import zipfile
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_MEMBERS: Final = 200_000
MAX_UNPACKED_BYTES: Final = 2 * 2**30
MAX_NAME: Final = 255  # bytes in one part of a path
CHUNK_BYTES: Final = 2**20
_GIT_FOLDER: Final = re.compile(r"(?i)(\.git|git~[0-9])[. ]*")  # in any of Windows' spellings; its config runs commands
_METHODS: Final = (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)  # the others cannot be unpacked in bounded steps


def build_archive(files: Iterable[tuple[str, bytes]]) -> bytes:
    """Pack files, given by their paths with forward slashes. The archive records no times, owners or permissions."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, content in files:
            member = zipfile.ZipInfo(name)
            member.create_system = 3  # the default depends on the platform
            archive.writestr(member, content, zipfile.ZIP_DEFLATED)
    return buffer.getvalue()


def list_archive(content: bytes) -> list[tuple[str, int]]:
    """Return the path and size of each file. Raises Invalid(BAD_DATA) if the archive is damaged or unsafe to unpack."""
    with _open(content) as archive:
        return [(member.filename, member.file_size) for member in archive.infolist()]


def read_member(content: bytes, name: str, max_bytes: int) -> bytes:
    """Return the first bytes of one file. Raises Invalid(BAD_DATA)."""
    with _open(content) as archive, archive.open(name) as file:
        return file.read(max_bytes)


def iter_members(content: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the path and content of each file. Raises Invalid(BAD_DATA)."""
    with _open(content) as archive:
        for member in archive.infolist():
            with archive.open(member) as file:  # an unlimited read would inflate data beyond the declared size
                yield member.filename, b"".join(iter(lambda: file.read(CHUNK_BYTES), b""))


def is_safe_path(name: str) -> bool:
    """Return whether a path stays inside the folder that it is unpacked to, on every operating system."""
    parts = name.split("/")
    has_plain_parts = all(part.strip(". ") and not _GIT_FOLDER.fullmatch(part) for part in parts)
    is_printable = name.isprintable() and not {"\\", ":"} & set(name)
    return has_plain_parts and is_printable and all(len(part.encode()) <= MAX_NAME for part in parts)


@contextmanager
def _open(content: bytes) -> Iterator[zipfile.ZipFile]:
    try:
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            _validate_members(archive.infolist())
            yield archive
    except (zipfile.BadZipFile, zlib.error, EOFError, KeyError, NotImplementedError, RuntimeError, ValueError) as error:
        raise Invalid(Reason.BAD_DATA, "the archive is damaged", cause=str(error)[:200]) from error


def _validate_members(members: list[zipfile.ZipInfo]) -> None:
    if len(members) > MAX_MEMBERS or sum(member.file_size for member in members) > MAX_UNPACKED_BYTES:
        limits = f"{MAX_MEMBERS:,} files and {MAX_UNPACKED_BYTES // 2**30} GiB"
        raise Invalid(Reason.BAD_DATA, f"an archive may hold at most {limits}")
    for member in members:
        if not is_safe_path(member.filename) or member.compress_type not in _METHODS:
            raise Invalid(Reason.BAD_DATA, "the archive has a file that cannot be unpacked", name=member.filename[:100])
