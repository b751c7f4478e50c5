"""Tests that the install command in `brief.md` reveals the package's source only if that source is public."""

import json

import pytest

from zarathustra.starter_kit.install_source import parse_install_source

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
