"""Tests of the denylist's file."""

from pathlib import Path

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.runtime.denylist import DenylistFile, parse_denylist
from zarathustra.store.cid import BlockId, Codec

FILE = BlockId(Codec.DAG_PB, bytes(32))


def test_any_spelling_of_a_cid_is_listed_and_a_typo_voids_only_its_line() -> None:
    lines = ["# notices", "projekt 1", f"file ipfs://{FILE.v0_text}", "", " Project 07 # why", "file x", "project -1"]
    denylist = parse_denylist("\r\n".join(lines))
    assert (denylist.projects, denylist.bad_lines) == ({7}, (2, 6, 7))
    assert (denylist.has_file(FILE.cid), denylist.has_file("x")) == (True, False)


def test_list_follows_its_file_and_outlasts_its_deletion(tmp_path: Path) -> None:
    path = tmp_path / "denylist.txt"
    with pytest.raises(Invalid, match="DENYLIST_FILE cannot be read"):
        DenylistFile(path)
    path.write_text("project 1", "utf-8-sig")
    denylist = DenylistFile(path)
    path.unlink()
    assert denylist.read().projects == {1}
    path.write_text("project 2")
    assert denylist.read().projects == {2}
