"""Unpacks compressed files and zip archives that hold a single file."""

import bz2
import gzip
import lzma
import re
import zipfile
from collections.abc import Callable, Mapping
from io import BytesIO
from pathlib import Path, PurePosixPath
from typing import Any, Final

import pyarrow as pa

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.tables.table import refuse
from zarathustra.files.memory import require_allowance
from zarathustra.files.reading import read_file, translate_read_errors

COMPRESSED_ENDINGS: Final = frozenset({".gz", ".bz2", ".xz", ".zst", ".zip"})
TABLE_ENDINGS: Final = frozenset({".csv", ".tsv", ".parquet", ".feather", ".json", ".jsonl", ".xlsx", ".xls", ".ods"})
BLOCK_BYTES: Final = 1 << 24
_OPENERS: Final[Mapping[bytes, Callable[[BytesIO], Any]]] = {
    rb"\x1f\x8b": gzip.open,
    rb"BZh[1-9](1AY|\x17rE)": bz2.open,
    rb"\xfd7zXZ": lzma.open,
    rb"\x28\xb5\x2f\xfd": lambda file: pa.CompressedInputStream(file, "zstd"),
}


def read_unpacked(path: Path, *, max_bytes: int) -> bytes:
    """Return a file's content, unpacked if it is compressed. Workbooks and numpy's archives are returned as they are.

    Raises Invalid if the file is unreadable or too large, and Invalid(BAD_DATA) for an archive that is damaged or has
    several tables.
    """
    content = read_file(path, max_bytes=max_bytes)
    file_bytes = len(content)
    with translate_read_errors("the compressed file, which is damaged or incomplete, or has a password", path=path):
        if content.startswith(b"PK\x03\x04") and identify_zip(content) == "archive":
            with zipfile.ZipFile(BytesIO(content)) as archive:
                content = _read_limited(archive.open(_choose_member(archive.namelist())), max_bytes, file_bytes)
        for magic, open_stream in _OPENERS.items():
            if re.match(magic, content):
                content = _read_limited(open_stream(BytesIO(content)), max_bytes, file_bytes)
    if content[257:263] in (b"ustar\0", b"ustar "):
        raise refuse("the file is a tar archive: unpack it first", path=path)
    return content


def identify_zip(content: bytes) -> str:
    """Return "workbook", "npz" or "archive" for a zip file."""
    with zipfile.ZipFile(BytesIO(content)) as archive:
        names = archive.namelist()
    if "[Content_Types].xml" in names or {"mimetype", "content.xml"} <= set(names):
        return "workbook"
    return "npz" if names and all(name.endswith(".npy") for name in names) else "archive"


def _choose_member(names: list[str]) -> str:
    """Return an archive's only table, or else its only file."""
    files = [name for name in names if not name.endswith("/") and not re.search(r"(^|/)(\.[^/]|__MACOSX)", name)]
    found = [name for name in files if PurePosixPath(name).suffix.lower() in TABLE_ENDINGS] or files
    if len(found) != 1:
        shown = ", ".join(found[:5]) + (", …" if len(found) > 5 else "")
        raise refuse(f"the zip archive holds {len(found)} files ({shown}): unpack it, and name a file or a folder")
    return found[0]


def _read_limited(stream: Any, max_bytes: int, file_bytes: int) -> bytes:
    """Read a stream up to a limit: a small file can unpack to more than the memory holds."""
    content = BytesIO()
    with stream:
        while block := stream.read(BLOCK_BYTES):
            if content.tell() + len(block) > max_bytes:
                raise Invalid(Reason.OVERSIZE, "the unpacked file is too large", limit=max_bytes)
            require_allowance(content.tell() + len(block), file_bytes)
            content.write(block)
    return content.getvalue()
