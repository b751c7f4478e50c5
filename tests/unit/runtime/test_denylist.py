"""Tests of the denylist's file."""

from pathlib import Path

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.runtime.denylist import Denylist, DenylistFile, DenylistSettings, open_denylist, parse_denylist
from zarathustra.store.cid import BlockId, Codec
from zarathustra.telemetry.metrics import Metrics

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


def test_metric_shows_typos_and_a_lost_file_until_they_are_fixed(tmp_path: Path) -> None:
    path, metrics = tmp_path / "denylist.txt", Metrics("portal")
    path.write_text("projekt 1\nfile x")
    open_denylist(DenylistSettings(denylist_file=path), metrics)
    assert b"denylist_errors 2.0" in metrics.render()
    path.write_text("project 1")
    assert b"denylist_errors 0.0" in metrics.render()
    path.unlink()
    assert b"denylist_errors 1.0" in metrics.render()
    assert DenylistFile().count_errors() == 0


def test_shortened_address_and_quoted_name_are_reported_because_they_would_match_nobody() -> None:
    denylist = parse_denylist('name Rude Name # why\nname 0x12ab…34\nname "Rude"\nname Ann, Bob\nname')
    assert (denylist.names, denylist.bad_lines) == ({"Rude Name"}, (2, 3, 4, 5))


def test_powershell_file_is_read_and_a_name_that_is_not_unicode_is_reported(tmp_path: Path) -> None:
    (tmp_path / "wide").write_bytes("project 7\nname Zoë\n".encode("utf-16"))
    (tmp_path / "ansi").write_bytes("project 7  # café\nname Zoë\n".encode("cp1252"))

    assert DenylistFile(tmp_path / "wide").read() == Denylist(frozenset({7}), names=frozenset({"Zoë"}))
    assert DenylistFile(tmp_path / "ansi").read() == Denylist(frozenset({7}), bad_lines=(2,))
