"""`zarathustra project gate` and `sponsor`: when the submissions of a project are shown, and who pays for them."""

from functools import partial
from typing import Any, Final

import click

from zarathustra.cli.context import ADDRESS, WholeRange
from zarathustra.cli.owner.escrow import call_options, send_call
from zarathustra.core.project import MAX_OPEN_BLOCKS
from zarathustra.core.types import Address
from zarathustra.sdk.owning.gates import name_gate

MAX_PLACES: Final = 2**32 - 1


@click.command()
@call_options
@click.option(
    "--blocks",
    type=WholeRange(1, MAX_OPEN_BLOCKS),
    default=100_000,
    show_default=True,
    help="What waits for the gate after so many blocks is cancelled.",
)
@click.argument("address", type=ADDRESS)
def gate(project_id: int, address: Address, blocks: int, **options: Any) -> None:
    """Let submissions wait, hidden, until the contract at ADDRESS names their data.

    Possible once, while the project's baseline is evaluated. `gate` in terms.toml does it when you publish.
    """
    send_call("gate named", project_id, partial(name_gate, gate=address, blocks=blocks), **options)


@click.command()
@call_options
@click.argument("address", type=ADDRESS)
@click.argument("places", type=WholeRange(0, MAX_PLACES))
def sponsor(project_id: int, address: Address, places: int, **options: Any) -> None:
    """Let the account ADDRESS pay for up to PLACES submissions at one time, by whatever authors.

    A project has one sponsor: the next one takes its place. No account gets fewer places than the network gives to all.
    """
    send_call(
        "sponsor named", project_id, lambda client, one: client.market.set_sponsor(one, address, places), **options
    )
