"""Tells the user when a list is incomplete because the RPC node has pruned old logs."""

import click

from zarathustra.chain.events.archive import OnGap


def build_gap_warning(subject: str, *, as_json: bool) -> OnGap | None:
    """Return the callback that warns of a gap. With `--json` the command fails instead: a script would not notice."""

    def warn(blocks: range) -> None:
        click.echo(
            f"warning: {subject} in blocks {blocks[0]:,} to {blocks[-1]:,} may be missing, because the RPC node "
            "lacks old logs. For the whole list, use a node that keeps them.",
            err=True,
        )

    return None if as_json else warn
