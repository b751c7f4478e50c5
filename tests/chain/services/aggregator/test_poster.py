"""Tests of the aggregator's certificate poster, on the real contracts and a real RPC node."""

import asyncio
from collections.abc import Sequence

from services.aggregator.poster import Poster, PosterPorts
from services.aggregator.wiring import build_task_cache
from tests.kit.bus.records import deliver
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import OPERATOR_KEYS, TestMarket, Verdict, make_params, open_market
from tests.kit.metrics import count
from tests.kit.waiting import within
from zarathustra.chain.nodes.gathering import BatchingRpc
from zarathustra.chain.nodes.rpc import Call
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.sending.pool import AccountView
from zarathustra.core.messages import CertificateIssued, CertificatePosted, ConflictFound
from zarathustra.core.types import Topic
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.task_updates import ChainUpdatesReader
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.records import build_record, read_message
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def refuse(_found: ConflictFound) -> None:
    raise AssertionError("nobody contradicts itself here")


async def test_first_certificate_of_a_burst_goes_at_once_and_the_others_together(market: TestMarket) -> None:
    for _ in range(4):
        await market.owner_market.create_project(make_params())
    await market.rpc.call("anvil_mine", "0x3")
    reader = ChainTaskReader(BatchingRpc(market.rpc), market.deployment)
    tasks = [await reader.fetch_task(task_id) for task_id in await reader.fetch_open_tasks()]
    certificates = [await market.build_certificate(task, Verdict()) for task in tasks]

    posted = await post(market, reader, certificates)
    assert {one.task_id for one in posted} == {task.task_id for task in tasks}
    assert len({(one.transaction_hash, one.gas_used) for one in posted}) == 2
    assert await reader.fetch_open_tasks() == []


async def test_approvals_of_several_attempts_cost_one_transaction(market: TestMarket) -> None:
    """They pile up while nobody can post, and become due together."""
    for _ in range(2):
        await market.owner_market.create_project(make_params())
    await market.rpc.call("anvil_mine", "0x3")
    reader = ChainTaskReader(BatchingRpc(market.rpc), market.deployment)
    other, task = [await reader.fetch_task(task_id) for task_id in await reader.fetch_open_tasks()]
    first_of_burst, certificates = await market.build_certificate(other, Verdict()), []
    for _ in range(3):
        certificates.append(await market.build_certificate(task, Verdict()))
        await market.rpc.call("anvil_mine", hex(task.attempt_blocks))
    assert len({one.proposal.evaluation.attempt for one in certificates}) == 3
    account = AccountView(market.rpc, market.operators[0].address)
    before = await account.count_mined()

    assert len(await post(market, reader, [first_of_burst, *certificates])) == 2
    assert await account.count_mined() == before + 2
    assert await market.tasks.fetch_open_tasks() == []


async def test_account_that_settled_a_task_is_known_from_the_logs_of_changes(market: TestMarket) -> None:
    await market.owner_market.create_project(make_params())
    await market.rpc.call("anvil_mine", "0x3")
    (task_id,) = await market.tasks.fetch_open_tasks()
    certificate = await market.build_certificate(await market.tasks.fetch_task(task_id), Verdict())
    block = (await market.post(certificate, operator=1)).block_number

    updates = ChainUpdatesReader(market.rpc, market.deployment)
    assert await updates.fetch_moved_tasks(block, block) == {task_id}
    assert updates.posters == {task_id: market.operators[1].address}


async def test_gas_of_a_post_that_comes_second_is_counted(market: TestMarket) -> None:
    await market.owner_market.create_project(make_params())
    await market.rpc.call("anvil_mine", "0x3")
    (task_id,) = await market.tasks.fetch_open_tasks()
    certificate = await market.build_certificate(await market.tasks.fetch_task(task_id), Verdict())

    async def overtake(calls: Sequence[Call]) -> None:
        if any(call.method == "eth_sendRawTransaction" for call in calls):
            await market.post(certificate, operator=1)

    slow, metrics = open_market(HookedRpc(market.rpc, before=overtake), market.record), Metrics("aggregator")
    assert await post(slow, market.tasks, [certificate], metrics) == []
    (receipt,) = await market.rpc.call("eth_getBlockReceipts", "latest")
    assert receipt["status"] == "0x0"
    assert (
        count(metrics, "gas_units_total") == count(metrics, "reverted_gas_units_total") == int(receipt["gasUsed"], 16)
    )


async def post(
    market: TestMarket, reader: ChainTaskReader, certificates: list[CertificateIssued], metrics: Metrics | None = None
) -> list[CertificatePosted]:
    """Give all certificates to the first operator's poster at once, and return its `CertificatePosted` messages."""
    signer = EcdsaSigner(OPERATOR_KEYS[0].ecdsa, market.domain)
    clock = BlockClock(reader.fetch_block_number, poll_seconds=0.01)
    cache = build_task_cache(OperatorChain(market.rpc, reader, clock, market.deployment, market.domain))
    ports = PosterPorts(
        reader,
        market.task_sender(),
        clock,
        signer,
        market.domain,
        lambda: 0,
        cache.tasks.read,
        cache.updates.posters.get,
    )
    poster = Poster(ports, metrics or Metrics("aggregator"), takeover_blocks=0, file_conflict=refuse)
    records = [build_record(Topic.CERTIFICATES, one, signer=signer, time_ms=0) for one in certificates]
    running = asyncio.create_task(clock.run(asyncio.Event()))
    answers = await within(asyncio.gather(*(poster.on_certificate(deliver(record)) for record in records)))
    running.cancel()
    messages = [read_message(deliver(record), market.domain)[1] for answer in answers for record in answer]
    return [message for message in messages if isinstance(message, CertificatePosted)]
