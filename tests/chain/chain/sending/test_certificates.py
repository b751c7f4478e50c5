"""Tests of posting several certificates at the same time, on the real contracts."""

import asyncio

from tests.kit.chain.market import TestMarket, Verdict, make_params
from zarathustra.chain.port import Posting, Receipt
from zarathustra.chain.posted import fetch_posted
from zarathustra.core.digests import evaluation_hash, vote_digest
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import CertificateIssued
from zarathustra.core.task import TaskStatus
from zarathustra.core.types import Slot, TaskId
from zarathustra.core.vote import Vote
from zarathustra.signing.backends import load_backend

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def certify_baselines(market: TestMarket, count: int) -> list[CertificateIssued]:
    """Publish projects, and return the certificates of their baselines."""
    for _ in range(count):
        await market.owner_market.create_project(make_params())
    tasks = [await market.tasks.fetch_task(task_id) for task_id in await market.tasks.fetch_open_tasks()]
    await market.rpc.call("anvil_mine", hex(3))
    return [await market.build_certificate(task, Verdict()) for task in tasks]


async def post_together(market: TestMarket, certificates: list[CertificateIssued]) -> list[Receipt | BaseException]:
    reader, sender = market.tasks, market.task_sender()
    tasks = [await reader.fetch_task(task_of(one)) for one in certificates]
    headers = [await reader.fetch_seed_header(task.seed_block) for task in tasks]
    ready = zip(certificates, headers, strict=True)
    posts = [sender.submit_certificate(certificate, Slot(0), header) for certificate, header in ready]
    return await asyncio.gather(*posts, return_exceptions=True)


def task_of(certificate: CertificateIssued) -> TaskId:
    return certificate.proposal.evaluation.task_id


async def test_four_simultaneous_certificates_settle_in_one_transaction(market: TestMarket) -> None:
    *certificates, last = await certify_baselines(market, 5)
    alone = await market.post(last)
    receipts = await post_together(market, certificates)
    first = receipts[0]
    assert isinstance(first, Receipt)
    assert receipts == [first] * 4
    assert first.gas_used < alone.gas_used * 0.85

    reader, backend = market.tasks, load_backend("fast")
    for certificate in certificates:
        task = await reader.fetch_task(task_of(certificate))
        assert task.status is TaskStatus.SETTLED
        evaluation = certificate.proposal.evaluation
        vote = Vote(task.task_id, evaluation.attempt, evaluation_hash(evaluation), True)
        assert await reader.fetch_posting(task, vote) == Posting(first, market.operators[0].address)

        posted = await fetch_posted(market.rpc, first.transaction_hash, task.task_id, first.block_number)
        operators = (await reader.fetch_operator_set(task.set_version)).operators
        key = backend.aggregate_public_keys([operator.public_key for operator in operators])
        backend.verify(key, vote_digest(market.domain, vote), backend.g2_from_eip2537(posted.signature))


async def test_other_tasks_settle_together_when_one_in_the_batch_is_already_settled(market: TestMarket) -> None:
    certificates = await certify_baselines(market, 3)
    await market.post(certificates[1], operator=1)
    first, refused, last = await post_together(market, certificates)
    assert isinstance(first, Receipt)
    assert last == first
    assert isinstance(refused, Invalid)
    assert refused.details["error"] == "TaskNotOpen"
    assert await market.tasks.fetch_open_tasks() == []
