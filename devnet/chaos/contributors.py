"""The load generator of a chaos run: contributors who submit models with known outcomes.

Each contributor has its own project. Its first submission is a trained model, which becomes the champion. Worse models
and copies of the champion follow, one at a time. Contributors use the same client as `submission submit` and add no
retries, so an error after the submission is saved to disk fails the run.
"""

import asyncio
import time
from dataclasses import dataclass, replace
from typing import Final

from devnet.accounts import open_account
from devnet.demo import TERMS
from devnet.example import load_artefacts, shorten_evaluation
from devnet.network import Devnet
from devnet.submitting import enter_untried
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.tickets import TicketFolder

COPY_EVERY: Final = 4
PATIENT: Final = replace(TERMS, attempt_blocks=60)  # longer than any injected outage
EXTENSIONS: Final = TERMS.bond // TERMS.fee  # an expiry fails the run
WORSE_SCALE: Final = 3.0  # the scale of random weights, far from any useful model


@dataclass(frozen=True)
class Entry:
    """A model submitted during a fault-injection test, with its expected outcome, actual outcome and duration."""

    project_id: ProjectId
    index: SubmissionIndex
    expected: Outcome
    found: Outcome
    seconds: float


class Pace:
    """Rate limiter that starts submissions at a steady rate until the run ends."""

    def __init__(self, rate: float, seconds: float) -> None:
        self._gap_s = 1 / rate
        self._next = time.monotonic()
        self._end = self._next + seconds

    async def wait(self) -> bool:
        """Wait for the next start time; return False if the run has ended. Unused start times do not accumulate."""
        begin = max(self._next, time.monotonic())
        if begin >= self._end:
            return False
        self._next = begin + self._gap_s
        await asyncio.sleep(begin - time.monotonic())
        return True


async def publish(devnet: Devnet, count: int) -> list[ProjectId]:
    """Publish `count` projects, and return their ids once they are open."""
    async with open_account(devnet) as owner:
        artefacts = shorten_evaluation(load_artefacts())
        projects = await asyncio.gather(*(fund_project(owner, artefacts, PATIENT) for _ in range(count)))
        await asyncio.gather(*(wait_for_project_open(owner.reader, project_id) for project_id in projects))
    return projects


async def contribute(devnet: Devnet, project_id: ProjectId, trained: bytes, pace: Pace) -> list[Entry]:
    """Submit models to a project until the run ends, and return their results."""
    entries: list[Entry] = []
    tickets = TicketFolder(devnet.directory / f"tickets-{project_id}")
    async with open_account(devnet) as client:
        while await pace.wait():
            parameters, expected = _choose_submission(client, project_id, trained, len(entries))
            started = time.monotonic()
            try:
                entered = await enter_untried(client, tickets, project_id, parameters)
            except Retry as error:
                if "ticket" in error.details:
                    raise
                continue  # the initial checks failed, so nothing was saved or paid
            submission = await Extender(client, project_id, entered.index, limit=EXTENSIONS).wait_for_outcome()
            entered.end(tickets, is_final=True)
            entries.append(Entry(project_id, entered.index, expected, submission.outcome, time.monotonic() - started))
    return entries


def _choose_submission(client: Client, project_id: ProjectId, trained: bytes, count: int) -> tuple[bytes, Outcome]:
    """Return the weights of the next submission, and its expected outcome."""
    if count == 0:
        return trained, Outcome.IMPROVED
    if count % COPY_EVERY == 0:
        return trained, Outcome.NOT_IMPROVED
    architecture = load_artefacts().architecture
    seed = int(project_id) * 1_000 + count
    return build_random_parameters(architecture, seed=seed, scale=WORSE_SCALE), Outcome.WORSE
