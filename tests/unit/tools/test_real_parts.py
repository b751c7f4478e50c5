"""Tests for installing the external programs without which some tests are skipped."""

from pathlib import Path

import pytest

from devnet.parts.geth import VERSION
from tools.real_parts import PARTS, find_built_geth, install_parts, main


def write_program(path: Path, script: str) -> None:
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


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
    write_program(tmp_path / "geth", f"echo Version: {VERSION}-stable")
    for program in ("debian/usr/bin/promtool", "conda/bin/kube-apiserver", "web/bin/caddy"):
        (tmp_path / program).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / program).touch()
    assert install_parts({"KUBO": "here"}, tmp_path) == {
        "DEVNET_GETH": str(tmp_path / "geth"),
        "PROMTOOL": str(tmp_path / "debian/usr/bin/promtool"),
        "KUBERNETES_PROGRAMS": str(tmp_path / "conda/bin"),
        "WEB_PROGRAMS": str(tmp_path / "web/bin"),
    }


@pytest.mark.parametrize("script", ["echo Version: 1.16.0-stable", f"echo Version: {VERSION}0-stable", "exit 1"])
def test_outdated_or_broken_geth_is_used_only_after_a_rebuild(
    script: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    write_program(tmp_path / "geth", script)
    assert main(["DEVNET_GETH"], tmp_path) == 1  # there is no Go
    assert find_built_geth({}, tmp_path) == {}

    write_program(tmp_path / "go", 'all="$*"; printf "#!/bin/sh\necho Version: ${all#*@v}-stable" > "$GOBIN/geth"')
    assert main(["DEVNET_GETH"], tmp_path) == 0
    assert find_built_geth({}, tmp_path) == {"DEVNET_GETH": str(tmp_path / "geth")}
    assert find_built_geth({"DEVNET_GETH": "mine"}, tmp_path) == {}
