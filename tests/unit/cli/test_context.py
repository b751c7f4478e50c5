"""Tests for shared CLI options: matching password files to keys, and paths from environment variables."""

from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from tests.kit.signing.values import KEYS
from zarathustra.cli.context import FOLDER, Account, account_options
from zarathustra.sdk.accounts.profiles import Config, Profile, save_config
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore


@click.command()
@account_options
def unlock(account: Account) -> None:
    account.unlock()


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ((), "None"),
        (("--key-file", "alike.json"), "None"),
        (("--key-file", "other.json"), "no terminal to ask for the password"),
        (("--key-file", "other.json", "--password-file", "password"), "is the password right?"),
    ],
)
def test_profile_password_is_used_for_another_key_only_if_it_matches(
    options: tuple[str, ...], error: str, tmp_path: Path
) -> None:
    for name, password in (("mine", "mine"), ("alike", "mine"), ("other", "other")):
        save_ecdsa_keystore(tmp_path / f"{name}.json", KEYS.ecdsa, password, cost=KeystoreCost.DEVELOPMENT)
    (tmp_path / "password").write_text("mine")
    profile = Profile(None, tmp_path / "mine.json", tmp_path / "password")
    save_config(tmp_path / "zarathustra", Config("a", {"a": profile}))
    arguments = [one if one.startswith("--") else str(tmp_path / one) for one in options]
    assert error in str(CliRunner().invoke(unlock, arguments, env={"XDG_CONFIG_HOME": str(tmp_path)}).exception)


def test_path_quotes_are_stripped_from_variables_but_not_from_arguments() -> None:
    @click.command()
    @click.option("--tickets", envvar="TICKETS", type=FOLDER)
    def show(tickets: Path) -> None:
        click.echo(tickets)

    assert CliRunner().invoke(show, env={"TICKETS": '"/z/my tickets"'}).output == "/z/my tickets\n"
    assert CliRunner().invoke(show, ["--tickets", '"odd"']).output == '"odd"\n'
