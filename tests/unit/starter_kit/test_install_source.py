"""Tests that install commands name the package's source, and that public texts reveal only a public source."""

import json
import shlex
from pathlib import Path

import pytest

from zarathustra.cli.extras import describe_missing
from zarathustra.starter_kit import install_source
from zarathustra.starter_kit.install_source import build_install_hint, parse_install_source

COMMIT = "ab" * 20


def describe(url: str) -> str:
    return json.dumps({"url": url, "vcs_info": {"vcs": "git", "commit_id": COMMIT}})


def test_public_repository_is_pinned_to_the_commit() -> None:
    assert parse_install_source(describe("https://github.com/a/b.git")) == f"git+https://github.com/a/b.git@{COMMIT}"


@pytest.mark.parametrize(
    "url",
    [
        "https://token@github.com/a/b",
        "https://github.com/a/b?token=1",
        "https://git.internal/a/b",
        "ssh://git@github.com/a/b",
        "file:///home/a/b",
        'https://github.com/a/b"; id',
    ],
)
def test_url_with_credentials_or_a_private_location_is_hidden(url: str) -> None:
    assert parse_install_source(describe(url)) is None


def test_install_from_a_local_folder_has_no_source() -> None:
    assert parse_install_source('{"url": "file:///home/a/b", "dir_info": {}}') is None


IN_A_CLONE = """pip install ".[data]" (in a clone of Zarathustra's repository)"""


def pretend_installed_from(monkeypatch: pytest.MonkeyPatch, direct_url: str) -> None:
    monkeypatch.setattr(install_source, "read_direct_url", lambda: direct_url)


@pytest.mark.parametrize(("is_editable", "options"), [(False, []), (True, ["-e"])])
def test_missing_extra_names_a_working_install_command(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, is_editable: bool, options: list[str]
) -> None:
    (clone := tmp_path / "my clone").mkdir()
    pretend_installed_from(monkeypatch, json.dumps({"url": clone.as_uri(), "dir_info": {"editable": is_editable}}))
    assert shlex.split(build_install_hint("data")) == ["pip", "install", *options, f"{clone}[data]"]
    assert build_install_hint("data") in str(describe_missing("sklearn"))


def test_public_install_hint_has_no_local_path(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    pretend_installed_from(monkeypatch, json.dumps({"url": tmp_path.as_uri(), "dir_info": {}}))
    assert build_install_hint("data", is_public=True) == IN_A_CLONE


def test_install_hint_names_the_installed_git_commit(monkeypatch: pytest.MonkeyPatch) -> None:
    pretend_installed_from(monkeypatch, describe("https://github.com/a/b.git"))
    source = f"git+https://github.com/a/b.git@{COMMIT}"
    assert build_install_hint("data") == f'pip install "zarathustra-avs[data] @ {source}"'


@pytest.mark.parametrize(
    "direct_url", ["{}", '{"url": "file:///deleted/a.whl"}', describe("https://token@git.example.org/a.git")]
)
def test_install_hint_falls_back_to_a_clone(monkeypatch: pytest.MonkeyPatch, direct_url: str) -> None:
    pretend_installed_from(monkeypatch, direct_url)
    assert build_install_hint("data") == IN_A_CLONE
