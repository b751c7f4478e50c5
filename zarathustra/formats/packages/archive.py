"""The zip archive of an evaluator's packages, in one canonical layout that any zip tool can open.

Operators must accept exactly the same files, but `zipfile` accepts other ones in each version of Python. So this reader
walks the members, writes their headers again, and requires the same bytes. That leaves no room for links, permissions,
comments, extra fields, overlapping members, or a directory that disagrees with the members.
"""

import struct
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MAX_ARCHIVE_BYTES: Final = 16 * 2**20
MAX_UNPACKED_BYTES: Final = 64 * 2**20  # a quarter of a round's memory; it also stops decompression bombs
MAX_FILES: Final = 5_000

_MEMBER_SIGNATURE, _ENTRY_SIGNATURE, _END_SIGNATURE = b"PK\3\4", b"PK\1\2", b"PK\5\6"
_VERSION, _UTF_8_NAMES, _DEFLATED, _MIDNIGHT, _FIRST_DAY_OF_1980 = 20, 0x800, 8, 0, 0x21
_FIXED_FIELDS: Final = struct.pack("<5H", _VERSION, _UTF_8_NAMES, _DEFLATED, _MIDNIGHT, _FIRST_DAY_OF_1980)
_SIZES: Final = struct.Struct("<3IH2x")  # checksum, compressed size, size, the name's length, and no extra field
_SIZES_OFFSET: Final = len(_MEMBER_SIGNATURE + _FIXED_FIELDS)
_RAW_DEFLATE: Final = -zlib.MAX_WBITS


class Member(NamedTuple):
    """One compressed file of an archive."""

    name: str
    checksum: int
    size: int
    compressed: bytes

    def read(self) -> bytes:
        """Decompress the file. Raises Invalid(BAD_DATA) unless it has the declared size and checksum."""
        stream = zlib.decompressobj(_RAW_DEFLATE)
        with suppress(zlib.error):
            content = stream.decompress(self.compressed, self.size + 1)
            is_whole = stream.eof and not stream.unused_data
            if is_whole and len(content) == self.size and zlib.crc32(content) == self.checksum:
                return content
        raise Invalid(Reason.BAD_DATA, "a packed file is damaged", name=ascii(self.name[:100]))


def write_archive(files: Mapping[str, bytes]) -> bytes:
    """Pack files, given by their paths with forward slashes. Raises Invalid(OVERSIZE) beyond the limits."""
    validate_sizes([len(content) for content in files.values()])
    members = [
        Member(name, zlib.crc32(content), len(content), zlib.compress(content, wbits=_RAW_DEFLATE))
        for name, content in sorted(files.items())
    ]
    archive = _encode(members)
    _validate_length(archive)
    return archive


def parse_archive(archive: bytes) -> dict[str, Member]:
    """Return the members by name, without decompressing them. Raises Invalid(OVERSIZE) or Invalid(BAD_DATA)."""
    _validate_length(archive)
    with suppress(struct.error, UnicodeDecodeError):
        members = {member.name: member for member in _iter_members(archive)}
        validate_sizes([member.size for member in members.values()])
        if _encode(sorted(members.values())) == archive:
            return members
    raise Invalid(Reason.BAD_DATA, "the packages are not a zip archive in the canonical layout")


def validate_sizes(sizes: Sequence[int]) -> None:
    """Raise Invalid(OVERSIZE) if files of these sizes are too many or too large for an archive."""
    if len(sizes) > MAX_FILES:
        raise Invalid(Reason.OVERSIZE, f"the packages have more than {MAX_FILES:,} files")
    if sum(sizes) > MAX_UNPACKED_BYTES:
        raise Invalid(Reason.OVERSIZE, f"the packages' files take more than {MAX_UNPACKED_BYTES // 2**20} MiB")


def _validate_length(archive: bytes) -> None:
    if len(archive) > MAX_ARCHIVE_BYTES:
        raise Invalid(Reason.OVERSIZE, f"the compressed packages take more than {MAX_ARCHIVE_BYTES // 2**20} MiB")


def _iter_members(archive: bytes) -> Iterator[Member]:
    """Yield the members in their order, but at most one more than an archive may hold."""
    start = 0
    for _ in range(MAX_FILES + 1):
        if not archive.startswith(_MEMBER_SIGNATURE, start):
            return
        checksum, compressed_size, size, name_length = _SIZES.unpack_from(archive, start + _SIZES_OFFSET)
        name_start = start + _SIZES_OFFSET + _SIZES.size
        content_start = name_start + name_length
        start = content_start + compressed_size
        yield Member(archive[name_start:content_start].decode(), checksum, size, archive[content_start:start])


def _encode(members: Sequence[Member]) -> bytes:
    records, entries, offset = [], [], 0
    for member in members:
        name = member.name.encode()
        fields = _FIXED_FIELDS + _SIZES.pack(member.checksum, len(member.compressed), member.size, len(name))
        records.append(_MEMBER_SIGNATURE + fields + name + member.compressed)
        entries.append(_ENTRY_SIGNATURE + struct.pack("<H", _VERSION) + fields + struct.pack("<10xI", offset) + name)
        offset += len(records[-1])
    directory = b"".join(entries)
    end = _END_SIGNATURE + struct.pack("<4x2H2I2x", len(members), len(members), len(directory), offset)
    return b"".join([*records, directory, end])
