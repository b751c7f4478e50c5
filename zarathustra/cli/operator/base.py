"""`zarathustra base`: the base models on this machine, which operators and dry runs need for language models."""

from pathlib import Path

import click

from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.cli.output import echo_json, json_option
from zarathustra.formats.pinned_base import PinnedBase, parse_base_names
from zarathustra.scoring.bases import BaseFolder, get_base_folder
from zarathustra.sdk.bases import add_base

folder_option = click.option(
    "--folder",
    envvar="BASES_FOLDER",
    type=click.Path(file_okay=False, path_type=Path),
    help="The folder of prepared bases. By default, the one in your cache.",
)


@click.group(cls=SectionedGroup)
def base() -> None:
    """Download, verify and list the pretrained bases that LoRA projects build on."""


@base.command()
@click.argument("names", nargs=-1)
@click.option(
    "--from",
    "source",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="A folder with the files of the one named base, for a machine that cannot reach the Hub.",
)
@click.option("--listed", envvar="BASES", default="", hidden=True)
@folder_option
@json_option
def add(names: tuple[str, ...], source: Path | None, listed: str, folder: Path | None, as_json: bool) -> None:
    """Download, verify and prepare base models, and print the name under which a network lists each.

    NAMES are models on the Hugging Face Hub, each with an optional @COMMIT, or local folders. By default, they are
    those in BASES. A base that is ready is not downloaded again, and a damaged one is repaired.
    """
    if source is not None and len(names) != 1:
        raise click.UsageError("--from needs exactly one name")
    bases = get_base_folder(folder)
    added = [add_base(name, bases, source=source) for name in names or parse_base_names(listed)]
    _echo_bases(added, bases, as_json=as_json)


@base.command("list")
@folder_option
@json_option
def list_command(folder: Path | None, as_json: bool) -> None:
    """Verify the bases on this machine, and list them."""
    bases = get_base_folder(folder)
    _echo_bases(bases.list_bases(), bases, as_json=as_json)


def _echo_bases(bases: list[PinnedBase], folder: BaseFolder, *, as_json: bool) -> None:
    if as_json:
        echo_json([{"name": base.name, "is_ready": folder.has(base), **base.to_document()} for base in bases])
        return
    for base in bases:
        state = "ready" if folder.has(base) else "unusable: add it again"
        click.echo(f"{base.name}  {base.license or 'no stated licence'}, {state}")
    if not bases:
        click.echo("no base models")
