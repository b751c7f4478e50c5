"""Runs a contributor's command, and explains how to resume if it is interrupted."""

import asyncio
import signal
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import click

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS, fetch_block_seconds
from zarathustra.cli import INTERRUPTED
from zarathustra.cli.context import echo_json
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.formatting.dates import format_blocks, format_date
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.sdk.competitions.entrant.positions import Position, fetch_position
from zarathustra.sdk.network.client import Client, open_client, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.submissions.flow import Standing, fetch_standing
from zarathustra.sdk.submissions.tickets import OpenTickets, Ticket, TicketFolder
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

EXPLAIN_SECONDS: Final = 15.0
GO_ON: Final = "zarathustra submission resume"


@dataclass(frozen=True)
class Session:
    """A contributor's network, key and folder of saved submissions (tickets) for the duration of one command."""

    network: Network
    key: EcdsaSecretKey
    folder: TicketFolder
    as_json: bool = False

    def list_open(self) -> OpenTickets:
        """Return the local records (tickets) of the account's unfinished submissions."""
        return self.folder.list_open(self.network.deployment, Address(compute_address(self.key)))

    def run(self, work: Callable[[Client], Coroutine[Any, Any, None]]) -> None:
        """Run the async callback `work` with a client.

        After Ctrl-C, SIGTERM or an outage, print the on-chain state of unfinished submissions and how to resume them.
        """

        async def run_cancellably() -> None:
            async with open_client(self.network, self.key) as client:
                working = asyncio.ensure_future(work(client))
                # Cancel the task, as asyncio does on SIGINT. Raising in a callback would be reported as a failure.
                with suppress(RuntimeError):  # Windows has no signal handlers, and nor has any thread but the first
                    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, working.cancel)
                await working

        try:
            asyncio.run(run_cancellably())
        except (KeyboardInterrupt, asyncio.CancelledError):
            left = self.explain()
            if self.as_json:
                echo_json({"interrupted": left, "then_run": GO_ON})
            sys.exit(INTERRUPTED)
        except ZarathustraError as error:
            if is_interruption(error):
                self.explain()
            raise

    def explain(self) -> list[dict[str, object]]:
        """Print the state of each unfinished submission and the command to resume, and return the states for --json."""
        left = self.list_open().tickets
        if not left:
            click.echo("interrupted     nothing was paid", err=True)
            return []
        try:
            standings, block_seconds = asyncio.run(_fetch_submission_states(self.network, [one for _path, one in left]))
        except (ZarathustraError, TimeoutError):
            standings, block_seconds = [None] * len(left), ETHEREUM_BLOCK_SECONDS
        lines = [
            f"interrupted     project {ticket.project_id}: {_describe_interruption(path, standing, block_seconds)}"
            for (path, ticket), standing in zip(left, standings, strict=True)
        ]
        for (_path, ticket), standing in zip(left, standings, strict=True):
            if isinstance(standing, Position) and self.folder.find_parameters(ticket):
                lines += _remind_to_claim(standing)
        click.echo("\n".join(dict.fromkeys(lines)), err=True)  # a competition's entries can share one line
        click.echo(f"resume with     {GO_ON}", err=True)
        return [to_facts(path, ticket, standing) for (path, ticket), standing in zip(left, standings, strict=True)]


def _describe_interruption(path: Path, standing: Standing | Position | None, block_seconds: float) -> str:
    if isinstance(standing, Position) and standing.competition.phase is Phase.REGISTRATION:
        # The interrupted entry may have no ticket yet, so the state of the others would mislead.
        return "if you were submitting a file, submit it again. The same file never counts twice."
    state = describe_standing(standing, block_seconds) if standing else "cannot check whether the bond is paid"
    return f"{state}; ticket {path}"


def _remind_to_claim(position: Position) -> list[str]:
    """Return a line with the date by which an entrant must be back. In later phases, the entry's status has it."""
    if position.competition.phase is not Phase.REGISTRATION or not position.has_prize:
        return []
    return [
        f"come back       project {position.project_id}: unless `submit` has left your entry with relayers, run "
        f"`{GO_ON} --wait` by {format_date(position.competition.release_from)}, or you may miss the time to claim."
    ]


def is_interruption(error: ZarathustraError) -> bool:
    """Return whether the user should be told to run `submission resume` after this error.

    That is so if a paid bond is at risk, or if the error is temporary. A timeout of `--wait` alone does not count.
    """
    is_paid = error.details.get("reveal_until") is not None
    return is_paid or (isinstance(error, Retry) and error.reason is not Reason.STILL_RUNNING)


async def _fetch_submission_states(
    network: Network, tickets: list[Ticket]
) -> tuple[list[Standing | Position | None], float]:
    """Return the state of each ticket's submission, and the chain's block time."""
    async with asyncio.timeout(EXPLAIN_SECONDS), open_reader(network) as reader:
        states: list[Standing | Position | None] = [
            await fetch_position(reader, [ticket])
            if await is_in_competition(reader, ticket.project_id)
            else await fetch_standing(reader, ticket)
            for ticket in tickets
        ]
        return states, await fetch_block_seconds(reader.rpc)


def describe_standing(standing: Standing | Position, block_seconds: float = ETHEREUM_BLOCK_SECONDS) -> str:
    """Describe a submission's on-chain progress in one line."""
    if isinstance(standing, Position):
        return standing.status.rstrip(".")
    index, last = standing.index, standing.reveal_until
    if index is None:
        return "no bond is paid, unless the transaction is still pending"
    if standing.status is SubmissionStatus.FINAL:
        return f"submission {index} is final: {standing.outcome.name}"
    is_offer = standing.ticket.offer is not None
    if not standing.is_unfinished:
        return f"submission {index} is {'offered' if is_offer else 'revealed'}; the operators do the rest"
    if last is None:
        return f"submission {index} is committed; it is revealed when its turn comes"
    left = format_blocks(max(0, last - standing.head), block_seconds)
    step, stake = ("offer", "fee") if is_offer else ("reveal", "bond")
    return f"submission {index} is committed; {step} it by block {last}, within {left}, or the {stake} is lost"


def to_facts(path: Path, ticket: Ticket, standing: Standing | Position | None) -> dict[str, object]:
    """Return a submission's state as JSON fields. If `standing` is None, the on-chain fields are null."""
    if isinstance(standing, Position):
        return {**to_facts(path, ticket, None), "stage": standing.stage.value}
    return {
        "project_id": ticket.project_id,
        "ticket": str(path),
        "index": standing and standing.index,
        "status": standing and standing.status,
        "reveal_until": standing and standing.reveal_until,
        "head": standing and standing.head,
    }
