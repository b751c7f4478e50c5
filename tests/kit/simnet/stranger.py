"""Simulates an attacker who spams the simnet, and compares the attacker's costs with everyone else's.

projects with unavailable files     ──▶ performers' slots, fetches and reads; keepers' transactions
records from an unregistered key    ──▶ every bus consumer and its dead-letter queue
records from a registered operator  ──▶ the reducer's queue, early records, chain reads
"""

import os
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Final

from tests.kit.simnet.accounts import ETHER, STRANGER_KEY
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, FIRST, PublishedProject, open_project
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_data
from zarathustra.core.messages import AttestationSigned
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import (
    Address,
    Attempt,
    BlockNumber,
    BlsSignature,
    Cid,
    OperatorId,
    TaskId,
    Topic,
    Wei,
)
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

PROJECTS: Final = 12
RECORDS: Final = 300  # on each topic
LEAST_FEE: Final = Wei(10**14)  # the minimum fee of the test contracts
# The cost of an RPC request in gas. At 1 gwei per gas and $2,500 per ETH, a dollar buys 40,000 requests.
REQUEST_GAS: Final = 10
DISTURBED_BLOCKS: Final = PROJECTS + 3  # the time the attack needs; runs without one wait as long
AFTERMATH_BLOCKS: Final = 30  # time for the attacker's tasks to expire, which costs keepers gas

Disturb = Callable[[Simnet, PublishedProject], Awaitable[None]]


@dataclass(frozen=True)
class Bill:
    """The costs of one run: the contributor's wait in blocks, the gas that each side paid, and the RPC requests."""

    outcome: Outcome | None
    waited_blocks: int
    strangers_gas: int
    others_gas: int
    requests: int

    def compute_harm(self, undisturbed: Bill) -> int:
        """Return the honest parties' extra cost compared with a run without an attack, in gas."""
        more_requests = self.requests - undisturbed.requests
        return max(0, self.others_gas - undisturbed.others_gas) + REQUEST_GAS * max(0, more_requests)


async def play(net: Simnet, disturb: Disturb | None = None) -> Bill:
    """Run the attack `disturb`, if any, then submit a model and measure the costs."""
    published = await open_project(net)
    first = net.head
    if disturb is not None:
        await disturb(net, published)
    await net.wait_blocks(first + DISTURBED_BLOCKS - net.head)
    begun = net.head
    await published.submit(BETTER_PARAMETERS)
    submission = await net.wait_for_outcome(published.project_id, FIRST)
    ended = net.head
    await net.wait_blocks(AFTERMATH_BLOCKS)
    gas = await _count_gas(net, BlockNumber(first + 1), net.head)
    strangers_gas = gas.pop(compute_address(STRANGER_KEY), 0)
    requests = sum(service.lifetime.requests for service in net.services.values())
    return Bill(submission.outcome, ended - begun, strangers_gas, gas.total(), requests)


async def open_projects(net: Simnet, published: PublishedProject) -> None:
    """Create PROJECTS projects with the minimum fee, whose files are not available anywhere."""
    await net.rpc.call("anvil_setBalance", format_data(compute_address(STRANGER_KEY)), format_quantity(100 * ETHER))
    client = net.open_client(STRANGER_KEY)
    honest = (await net.fetch_project(published.project_id)).params
    for _ in range(PROJECTS):
        nowhere = invent_cid()
        await client.market.create_project(
            replace(
                honest,
                architecture_cid=nowhere,
                evaluator_cid=nowhere,
                parameters_cid=nowhere,
                fee=LEAST_FEE,
                budget=Wei(10 * LEAST_FEE),
            )
        )


async def flood_bus(net: Simnet, _published: PublishedProject) -> None:
    """Flood the bus with records signed by a key that is in no operator set."""
    flood_as(net, STRANGER_KEY)


async def flood_as_operator(net: Simnet, _published: PublishedProject) -> None:
    """Flood the bus with a registered operator's votes on tasks that do not exist."""
    flood_as(net, net.operators[-1].signing)


def flood_as(net: Simnet, key: EcdsaSecretKey) -> None:
    sender = OperatorId(compute_address(key))
    for _ in range(RECORDS):
        vote = AttestationSigned(
            task_id=TaskId(os.urandom(32)),
            attempt=Attempt(0),
            evaluation_hash=os.urandom(32),
            approved=True,
            operator=sender,
            signature=BlsSignature(bytes(96)),
            reason="",
        )
        for topic in (Topic.ATTESTATIONS, Topic.EVALUATIONS, Topic.CERTIFICATES):
            net.send_as(key, topic, vote)


def invent_cid() -> Cid:
    """Return the CID of a file that nobody has."""
    return compute_cid(os.urandom(32))


async def _count_gas(net: Simnet, first: BlockNumber, last: BlockNumber) -> Counter[Address]:
    """Return how much gas each account paid for in the blocks first … last."""
    gas = Counter[Address]()
    for number in range(first, last + 1):
        for receipt in await net.rpc.call("eth_getBlockReceipts", format_quantity(number)):
            gas[Address(parse_data(receipt["from"]))] += int(receipt["gasUsed"], 16)
    return gas
