"""`zarathustra project gate` and `sponsor`: set a project's gate contract and the account that may pay bonds."""

from functools import partial
from typing import Any, Final

import click

from zarathustra.cli.context import ADDRESS, StrictIntRange
from zarathustra.cli.owner.escrow import call_options, send_call
from zarathustra.core.project import MAX_OPEN_BLOCKS
from zarathustra.core.types import Address
from zarathustra.sdk.projects.gates import set_project_gate

MAX_PLACES: Final = 2**32 - 1


@click.command()
@call_options
@click.option(
    "--blocks",
    type=StrictIntRange(1, MAX_OPEN_BLOCKS),
    default=100_000,
    show_default=True,
    help="Cancel submissions that are still waiting for the gate after this many blocks.",
)
@click.argument("address", type=ADDRESS)
def gate(project_id: int, address: Address, blocks: int, **options: Any) -> None:
    """Set a gate: submissions stay hidden until the contract at ADDRESS provides their test data.

    You can do this only once, while the project's baseline is being evaluated. To do it when you publish, set `gate` in
    terms.toml.
    """
    send_call("gate named", project_id, partial(set_project_gate, gate=address, blocks=blocks), **options)


@click.command()
@call_options
@click.argument("address", type=ADDRESS)
@click.argument("places", metavar="COUNT", type=StrictIntRange(0, MAX_PLACES))
def sponsor(project_id: int, address: Address, places: int, **options: Any) -> None:
    """Let the account ADDRESS pay the bonds of up to COUNT pending submissions, by any accounts.

    A project has one sponsor, so this replaces the previous one. The network's limit for every account still applies if
    it is higher than COUNT.
    """
    send_call(
        "sponsor named", project_id, lambda client, one: client.market.set_sponsor(one, address, places), **options
    )
