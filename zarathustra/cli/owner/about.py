"""`zarathustra project set-metadata`: updates a published project's title, description and upload service."""

from functools import partial
from pathlib import Path
from typing import Any

import click

from zarathustra.cli.context import FILE
from zarathustra.cli.owner.escrow import call_options, send_call
from zarathustra.cli.owner.relayers import print_warning
from zarathustra.formats.metadata import MAX_BYTES
from zarathustra.sdk.files.user_files import read_file
from zarathustra.sdk.publishing.owner import change_metadata


@click.command("set-metadata")
@call_options
@click.argument("file", type=FILE)
def set_metadata(project_id: int, file: Path, **options: Any) -> None:
    """Replace the project's metadata with FILE, for example when its upload service has moved.

    The licence, the score to beat, the release key, the leaderboard and the preprocessing stay as they were published.
    """
    metadata = read_file(file, max_bytes=MAX_BYTES)
    send_call(
        "metadata changed", project_id, partial(change_metadata, metadata=metadata, notify=print_warning), **options
    )
