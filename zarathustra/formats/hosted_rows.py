"""Parser for `hosted-rows/1`, the index of the training rows that a competition's host serves itself.

    {"format": "hosted-rows/1",
     "files": [{"sha256": "…", "rows": 445, "bytes": 66985573}, …],
     "hashes": {"sha256": "…", "columns": ["image"]}}

Each of the `files` has the tensors of the project's training file, for other rows. `hashes` is a file with 16 bytes for
each of those rows, with which a later round finds repeats without downloading them; see `datasets.arrays.hash_rows`.

All files lie in one folder, and are named by their SHA-256 and a suffix. The metadata has the hash of the index, which
cannot change, and a link to it, which can. Operators never read any of this.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.strict_json import encode_document, expect_list, expect_object, parse_object, validate_keys

FORMAT: Final = "hosted-rows/1"
LINK: Final = "hosted training rows"  # in the metadata
ROWS_SUFFIX, HASHES_SUFFIX, INDEX_SUFFIX = ".safetensors", ".hashes", ".json"
ROW_HASH_BYTES: Final = 16
# A hostile host must not fill an entrant's memory with the index. This many files hold about 6 TiB.
MAX_FILES: Final = 100_000
MAX_INDEX_BYTES: Final = 16 << 20
MAX_HASHED_COLUMNS: Final = 64
MAX_COUNT: Final = 2**53
SHA256: Final = re.compile("[0-9a-f]{64}")


@dataclass(frozen=True)
class HostedRows:
    """The metadata's summary of the hosted rows: the SHA-256 of their index, their number, and their size in bytes."""

    index: str
    rows: int
    size: int

    @property
    def index_name(self) -> str:
        return self.index + INDEX_SUFFIX

    def describe(self) -> str:
        return f"{self.rows:,} more training rows ({format_size(self.size)})"

    def to_json(self) -> dict[str, object]:
        return {"index": self.index, "rows": self.rows, "bytes": self.size}


@dataclass(frozen=True)
class HostedFile:
    """A file beside the index, with the values or the hashes of so many rows."""

    sha256: str
    rows: int
    size: int
    suffix: str = ROWS_SUFFIX

    @property
    def name(self) -> str:
        return self.sha256 + self.suffix


@dataclass(frozen=True)
class Index:
    """The files of rows, and the SHA-256 of the file that has a hash of each row's `hashed_columns`."""

    files: Sequence[HostedFile]
    hashes_sha256: str
    hashed_columns: Sequence[str]

    @property
    def rows(self) -> int:
        return sum(file.rows for file in self.files)

    @property
    def size(self) -> int:
        return sum(file.size for file in self.files)

    @property
    def hashes(self) -> HostedFile:
        return HostedFile(self.hashes_sha256, self.rows, self.rows * ROW_HASH_BYTES, HASHES_SUFFIX)

    def encode(self) -> bytes:
        files = [{"sha256": file.sha256, "rows": file.rows, "bytes": file.size} for file in self.files]
        hashes = {"sha256": self.hashes_sha256, "columns": list(self.hashed_columns)}
        return encode_document({"format": FORMAT, "files": files, "hashes": hashes})

    def summarize(self) -> HostedRows:
        return HostedRows(sha256(self.encode()).hexdigest(), self.rows, self.size)


def format_size(size: int) -> str:
    return f"{size / 1e9:,.1f} GB" if size >= 10**9 else f"{size / 1e6:,.1f} MB"


def parse_hosted_rows(value: object) -> HostedRows:
    """Parse the metadata's summary. Raises Invalid."""
    fields = expect_object(value, "hosted")
    return HostedRows(_expect_hash(fields.get("index")), *(_expect_count(fields.get(key)) for key in ("rows", "bytes")))


def parse_index(raw: bytes, declared: HostedRows) -> Index:
    """Parse an index. Raises Invalid unless it is the declared one, with the declared totals."""
    if sha256(raw).hexdigest() != declared.index:
        raise Invalid(Reason.CID_MISMATCH, "this is not the index of training rows whose hash was published")
    document = parse_object(raw, max_bytes=MAX_INDEX_BYTES)
    if document.get("format") != FORMAT:
        raise Invalid(Reason.BAD_FORMAT, f"the index of the hosted rows is not {FORMAT}: upgrade Zarathustra")
    validate_keys(document, "the index", required=("format", "files", "hashes"))
    files = [_parse_file(file) for file in expect_list(document["files"], "files", low=1, high=MAX_FILES)]
    hashes = expect_object(document["hashes"], "hashes")
    validate_keys(hashes, "hashes", required=("sha256", "columns"))
    columns = expect_list(hashes["columns"], "columns", low=1, high=MAX_HASHED_COLUMNS)
    index = Index(files, _expect_hash(hashes["sha256"]), [str(name) for name in columns])
    if (index.rows, index.size) != (declared.rows, declared.size):
        raise Invalid(Reason.BAD_DATA, "the index of the hosted rows lists other totals than the metadata")
    return index


def _parse_file(value: object) -> HostedFile:
    fields = expect_object(value, "a file")
    validate_keys(fields, "a file", required=("sha256", "rows", "bytes"))
    return HostedFile(_expect_hash(fields["sha256"]), _expect_count(fields["rows"]), _expect_count(fields["bytes"]))


def _expect_hash(value: object) -> str:
    """Return a SHA-256 in hexadecimal. It becomes a file name, so nothing else may pass."""
    if not isinstance(value, str) or not SHA256.fullmatch(value):
        raise Invalid(Reason.BAD_JSON, "a hash of the hosted rows is not 64 lowercase hexadecimal digits")
    return value


def _expect_count(value: object) -> int:
    if type(value) is not int or not 0 < value <= MAX_COUNT:
        raise Invalid(Reason.BAD_JSON, "a count or size of the hosted rows is not a positive integer")
    return value
