"""Tests that `account backup` and `account restore` move an account, and never lose or print a secret."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from zarathustra.cli.main import cli


@pytest.fixture
def run(tmp_path, monkeypatch):
    def run_on(machine: str, command: str, text: str | None = None) -> str:
        ended = CliRunner().invoke(cli, command.split(), text, env={"XDG_CONFIG_HOME": str(tmp_path / machine)})
        return f"{ended.output}{ended.exception or ''}"

    monkeypatch.chdir(tmp_path)
    return run_on


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_backup_restores_the_account_from_a_file_or_standard_input(run, encoding):
    address = json.loads(run("old", "account backup --json"))["address"]
    file = Path("zarathustra-secret.txt")
    assert file.stat().st_mode & 0o077 == 0
    file.write_text(text := file.read_text(), encoding, newline="\r\n")
    said = run("new", f"account restore {file}") + run("new", f"account restore {file}")
    said += run("piped", "account restore", text)
    assert (said.lower().count(address.lower()), text[-40:-20] in said) == (3, False)
    assert json.loads(run("new", "account backup --json"))["address"] == address


def test_another_accounts_backup_and_profile_are_never_replaced(run):
    ada, bob = (json.loads(run(name, f"account backup {name}.txt --json"))["address"] for name in ("ada", "bob"))
    assert "choose another name" in run("bob", "account backup ada.txt")
    assert "has another account" in run("bob", "account restore ada.txt")
    run("bob", "--profile team account restore ada.txt")
    assert json.loads(run("bob", "account backup ada.txt --json"))["address"] == ada
    assert json.loads(run("bob", "--profile default account backup bob.txt --json"))["address"] == bob


def test_secret_without_its_prefix_is_not_quoted_as_a_missing_file(run):
    said = run("new", f"account restore {'5e' * 36}")
    assert ("neither a readable backup file nor a secret" in said, "5e5e" in said) == (True, False)
