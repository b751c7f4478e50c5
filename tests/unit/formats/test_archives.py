"""Tests of the zip archives that hold an owner's files."""

import struct

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.archives import build_archive, iter_members, list_archive, read_member

FILES = [("a/größe.csv", b"x\n1\n"), ("b.bin", bytes(5_000))]


def test_files_come_back_as_they_were_packed():
    archive = build_archive(FILES)
    assert list(iter_members(archive)) == FILES
    assert list_archive(archive) == [("a/größe.csv", 4), ("b.bin", 5_000)]
    assert read_member(archive, "b.bin", 3) == bytes(3)


@pytest.mark.parametrize(
    "name",
    [
        *("../a", "/a", "a/../../b", "a\\b", "C:a", "a/.git/config", "a//b", "a\nb", ".. /a"),
        *(".git./config", ".GIT /config", "git~1/config"),  # Windows' other names for .git
    ],
)
def test_path_that_could_leave_the_folder_is_rejected(name):
    with pytest.raises(Invalid, match="cannot be unpacked"):
        list(iter_members(build_archive([(name, b"")])))


@pytest.mark.parametrize(("declared", "why"), [(2**31 + 1, "at most"), (10, "damaged")])
def test_file_that_is_huge_or_larger_than_declared_is_rejected(declared, why):
    archive = build_archive(FILES).replace(struct.pack("<I", 5_000), struct.pack("<I", declared))
    with pytest.raises(Invalid, match=why):
        list(iter_members(archive))


def test_truncated_archive_is_rejected():
    with pytest.raises(Invalid, match="damaged"):
        list_archive(build_archive(FILES)[:-30])
