"""`zarathustra project set-metadata`, `announce` and `set-forum`: update a published project's texts."""

from functools import partial
from pathlib import Path
from typing import Any

import click

from zarathustra.cli.context import FILE
from zarathustra.cli.owner.escrow import call_options, send_call
from zarathustra.cli.owner.relayers import print_warning
from zarathustra.files.reading import read_file
from zarathustra.formats.metadata import MAX_BYTES
from zarathustra.sdk.publishing.announcements import link_forum, post_announcement
from zarathustra.sdk.publishing.owner import change_metadata


@click.command("set-metadata")
@call_options
@click.argument("file", type=FILE)
def set_metadata(project_id: int, file: Path, **options: Any) -> None:
    """Replace the project's metadata with FILE, for example when its upload service has moved.

    The licence, the score to beat, the release key, the leaderboard and the preprocessing stay as they were published.
    Announcements and the forum stay too. Everybody can see the edit and its date with `project updates`.
    """
    metadata = read_file(file, max_bytes=MAX_BYTES)
    send_call(
        "metadata changed", project_id, partial(change_metadata, metadata=metadata, notify=print_warning), **options
    )


@click.command()
@call_options
@click.argument("text")
def announce(project_id: int, text: str, **options: Any) -> None:
    """Post an announcement, which the website shows and subscribed entrants receive. It costs one transaction.

    TEXT has up to 4,000 bytes, and is shown as plain text. It cannot be edited or deleted: post a correction instead.
    """
    send_call("announced", project_id, partial(post_announcement, text=text), **options)


@click.command("set-forum")
@call_options
@click.argument("url")
def set_forum(project_id: int, url: str, **options: Any) -> None:
    """Link the forum or chat where entrants can ask questions. An empty URL removes the link."""
    send_call("linked" if url else "unlinked", project_id, partial(link_forum, url=url), **options)
