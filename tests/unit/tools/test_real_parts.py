"""Tests for installing the external programs without which some tests are skipped."""

from pathlib import Path

import pytest

from tools.real_parts import PARTS, install_parts


def test_nothing_is_installed_when_all_programs_are_configured(tmp_path: Path) -> None:
    assert install_parts(dict.fromkeys(PARTS, "here"), tmp_path) == {}


def test_skipped_programs_are_reported_when_there_is_no_installer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert install_parts({}, tmp_path) == {}
    said = capsys.readouterr().err
    assert all(f"no {name}, so its tests are skipped" in said for name in PARTS)


def test_previously_installed_programs_are_reused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    for program in ("geth", "debian/usr/bin/promtool", "conda/bin/kube-apiserver", "web/bin/caddy"):
        (tmp_path / program).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / program).touch()
    assert install_parts({"KUBO": "here"}, tmp_path) == {
        "DEVNET_GETH": str(tmp_path / "geth"),
        "PROMTOOL": str(tmp_path / "debian/usr/bin/promtool"),
        "KUBERNETES_PROGRAMS": str(tmp_path / "conda/bin"),
        "WEB_PROGRAMS": str(tmp_path / "web/bin"),
    }
