"""`zarathustra operator export-votes` and `import-votes`: move the slashing-protection database to a new machine."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

import click

from zarathustra.cli.context import FOLDER, NEW_FILE, F, echo_rows
from zarathustra.core.types import BlsPublicKey
from zarathustra.runtime.settings import Secret, load_settings, setting
from zarathustra.sdk.operators.key_folder import KeyFolder, read_voting_key
from zarathustra.sdk.operators.vote_file import dump_votes, parse_votes
from zarathustra.signing.vote_log import VoteLog


@dataclass(frozen=True, kw_only=True)
class KeySettings:
    """The settings from which a validator or signer gets its voting key."""

    bls_key_file: Path = setting("as for the validator")
    bls_key_password: Secret = setting("as for the validator")


def vote_log_option(command: F) -> F:
    """Add the --vote-log option. The file does not have to exist yet."""
    return click.option(
        "--vote-log",
        envvar="VOTE_LOG_FILE",
        type=NEW_FILE,
        help="The validator's slashing-protection database. Default: votes.sqlite in FOLDER.",
    )(command)


@click.command("export-votes")
@click.argument("folder", type=FOLDER)
@vote_log_option
def export_votes(folder: Path, vote_log: Path | None) -> None:
    """Print the slashing-protection database of the operator whose keys are in FOLDER, for `import-votes`.

    Stop the validator first, and never start it on this machine again. Its later votes would be missing on the new
    machine, which could then sign a conflicting vote.
    """
    voting_key, path = _find_voting_key(folder), vote_log or folder / "votes.sqlite"
    if not path.exists():
        raise click.UsageError(f"there is no slashing-protection database at {path}")
    with VoteLog(path, voting_key) as log:
        click.echo(dump_votes(voting_key, log.list_votes()))


@click.command("import-votes")
@click.argument("folder", type=FOLDER)
@click.argument("file", type=click.File(encoding="utf-8"))
@vote_log_option
def import_votes(folder: Path, file: TextIO, vote_log: Path | None) -> None:
    """Add the votes in FILE to the slashing-protection database of the operator whose keys are in FOLDER.

    Votes that are already in the database are kept.
    """
    voting_key = _find_voting_key(folder)
    votes = parse_votes(file.read(), voting_key)
    with VoteLog(vote_log or folder / "votes.sqlite", voting_key) as log:
        log.learn(votes)
    echo_rows({"imported": f"{len(votes)} votes"})


def _find_voting_key(folder: Path) -> BlsPublicKey:
    """Return the key in `folder`, or else the service's own: a pod's files are named after their settings."""
    keys = KeyFolder(folder)
    if keys.voting_file.exists() or not os.environ.get("BLS_KEY_FILE"):
        return keys.voting_key
    settings = load_settings(KeySettings, os.environ)
    return read_voting_key(settings.bls_key_file, settings.bls_key_password.reveal)
