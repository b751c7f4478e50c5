"""`enter` with a full queue: it explains the refusal, or waits for a slot and checks the champion again."""

import asyncio
from math import inf

import pytest

from tests.kit.chain.accounts import TERMS, open_account, publish
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, IMPROVED, OWNER, Verdict
from tests.kit.dry_runs import EXPOSED, UNTRIED
from tests.kit.simnet.projects import ARTEFACTS, BEST_PARAMETERS, BETTER_PARAMETERS
from tests.kit.waiting import within
from zarathustra.cli.errors import describe_error
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.full_queue import WAITING
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MISS = Verdict(Code.UNAVAILABLE, 0, 0)


class Queue:
    """A project whose first submission is being evaluated, and a contributor who wants to join the others."""

    def __init__(self, market, project_id, folder):
        self.market, self.project_id, self.tickets = market, project_id, TicketFolder(folder)
        self.client = open_account(market, ACCOUNTS[CONTRIBUTOR])
        self.is_waiting, self.committed = asyncio.Event(), asyncio.Queue()
        self.length = 1

    async def add_rival(self):
        self.length += 1
        rival = open_account(self.market, EcdsaSecretKey.from_int(0xF00 + self.length))
        await self.market.rpc.call("anvil_setBalance", "0x" + rival.address.hex(), hex(ETHER))
        await rival.market.commit(self.project_id, rival.address.ljust(32, b"\0"), value=TERMS.bond)

    def submit(self, seconds, checks=UNTRIED):
        def notify(notice):
            if notice == WAITING:
                self.is_waiting.set()

        def tell(_path, standing):
            if standing.index:
                self.committed.put_nowait(standing.index)

        entry = self.client, self.tickets, self.project_id, BETTER_PARAMETERS
        return asyncio.create_task(enter(*entry, tell, notify=notify, queue_seconds=seconds, **checks))

    def list_tickets(self):
        return self.tickets.list_open(self.market.deployment, self.client.address).tickets


@pytest.fixture
async def queue(market, tmp_path):
    """A queue with one free slot."""
    queue = Queue(market, await publish(market, artefacts=ARTEFACTS), tmp_path)
    first = open_account(market, ACCOUNTS[OWNER])
    best = await create_ticket(first, queue.project_id, await first.writer.add(BEST_PARAMETERS))
    await reveal(first, best, await commit(first, best))
    for _ in range((await market.reader.fetch_limits()).max_pending - 2):
        await queue.add_rival()
    return queue


async def test_refusal_says_what_to_do_without_waiting_and_after_a_timeout(queue):
    await queue.add_rival()
    for seconds in (0, 0.5):
        with pytest.raises(Invalid, match=r"queue is full.*submit --wait") as caught:
            await within(queue.submit(seconds))
        assert (caught.value.reason, caught.value.details["error"]) == (Reason.REVERTED, "TooManyPending")
        assert describe_error(caught.value).endswith("waits for a free slot")
    assert not queue.list_tickets()


async def test_contributor_who_loses_the_last_slot_takes_the_next(queue, market):
    async def take_slot_once_saved(_calls):
        if queue.length == length and queue.list_tickets():
            await queue.add_rival()

    length = queue.length
    queue.client = open_account(market, ACCOUNTS[CONTRIBUTOR], rpc=HookedRpc(market.rpc, before=take_slot_once_saved))
    submitting = queue.submit(inf)
    await within(queue.is_waiting.wait())
    assert not queue.list_tickets()  # so `resume` pays nothing after an interruption

    await market.certify(MISS)

    assert await within(queue.committed.get()) == queue.length + 1
    assert len(queue.list_tickets()) == 1
    submitting.cancel()
    await asyncio.wait([submitting])


async def test_model_that_is_overtaken_while_it_waits_pays_no_bond(queue, market):
    await queue.add_rival()
    submitting = queue.submit(inf, checks={"accepted": EXPOSED})
    await within(queue.is_waiting.wait())

    await market.certify(IMPROVED)

    with pytest.raises(Invalid, match="WORSE in a dry run"):
        await within(submitting)
    assert not await market.reader.fetch_submissions_of(queue.project_id, queue.client.address)


async def test_wait_ends_when_the_project_closes(queue, market):
    await queue.add_rival()
    submitting = queue.submit(inf)
    await within(queue.is_waiting.wait())

    await open_account(market, ACCOUNTS[OWNER]).market.close_project(queue.project_id)

    with pytest.raises(Invalid, match="ProjectNotOpen"):
        await within(submitting)
