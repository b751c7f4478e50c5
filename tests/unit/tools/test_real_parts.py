"""Tests for installing the external programs without which some tests are skipped."""

from pathlib import Path

import pytest

from tools.real_parts import PARTS, install_parts


def test_install_parts__all_are_named__installs_none(tmp_path: Path) -> None:
    assert install_parts(dict.fromkeys(PARTS, "here"), tmp_path) == {}


def test_install_parts__no_installer__says_what_is_skipped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert install_parts({}, tmp_path) == {}
    said = capsys.readouterr().err
    assert all(f"no {name}, so its tests are skipped" in said for name in PARTS)


def test_install_parts__installed_before__are_named_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    for program in ("geth", "debian/usr/bin/promtool", "conda/bin/kube-apiserver"):
        (tmp_path / program).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / program).touch()
    assert install_parts({"KUBO": "here"}, tmp_path) == {
        "DEVNET_GETH": str(tmp_path / "geth"),
        "PROMTOOL": str(tmp_path / "debian/usr/bin/promtool"),
        "KUBERNETES_PROGRAMS": str(tmp_path / "conda/bin"),
    }
