"""Tests that operators score sealed models, keep a miss secret, and get a winner paid while its contributor is away."""

import logging
from collections.abc import Iterator

import pytest
import structlog
from structlog.testing import capture_logs
from structlog.typing import EventDict

from devnet.liars.performer import build_lie
from tests.kit.chain.anvil import reorganise
from tests.kit.chain.market import shorten_key_wait
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS
from tests.kit.simnet.connections import OperatorStore
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import (
    BASELINE,
    BEST_PARAMETERS,
    BETTER_PARAMETERS,
    FIRST,
    TERMS,
    WORSE_PARAMETERS,
    open_project,
)
from tests.kit.simnet.run import plan_simnet_topics
from tests.kit.simnet.services import build_assess, build_performer, build_validator
from tests.kit.simnet.stage import EPOCH_BLOCKS, Operator, register
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.core.errors import Retry
from zarathustra.core.events import KeyPublished, TaskRejected, TaskSubmitted
from zarathustra.core.messages import Abstained, EvaluationProposed
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus
from zarathustra.core.task import turn_of
from zarathustra.core.types import BlockNumber, Topic
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.store.unixfs import compute_cid

PAID = TERMS.bond + TERMS.max_reward


def count_sent(net: Simnet, call: str) -> float:
    performers = (service for name, service in net.services.items() if name.startswith("performer"))
    return sum(service.count("keeper_transactions_total", call=call) for service in performers)


async def test_sealing_delays_no_verdict_and_one_keeper_publishes_the_key(net: Simnet) -> None:
    published = await open_project(net)
    start = net.head
    await published.settle(WORSE_PARAMETERS, by=1)
    plain_blocks, start = net.head - start, net.head
    offered = await published.offer(BETTER_PARAMETERS)

    assert (await net.wait_for_outcome(published.project_id, offered.index)).outcome is Outcome.IMPROVED
    assert net.head - start == plain_blocks
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond
    await published.wait_for_key(offered)
    await net.wait_blocks(6)
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == PAID
    assert count_sent(net, "publishKey") == 1
    assert not any(map(net.dead_letters, net.list_groups()))


@pytest.fixture
def logs() -> Iterator[list[EventDict]]:
    """The log of every level. Request it before `net`, whose services keep the configuration that they start with."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.DEBUG))
    with capture_logs() as captured:
        yield captured


async def test_miss_leaves_no_trace_and_a_copy_of_its_file_is_invalid(logs: list[EventDict], net: Simnet) -> None:
    published = await open_project(net)
    miss = await published.offer(WORSE_PARAMETERS)
    copy = await published.offer(WORSE_PARAMETERS, by=1, file=miss.file)
    assert (await net.wait_for_outcome(published.project_id, miss.index)).outcome is Outcome.WORSE
    assert (await net.wait_for_outcome(published.project_id, copy.index)).outcome is Outcome.INVALID
    await net.wait_blocks(6)

    assert net.facts(TaskRejected) == net.facts(KeyPublished) == []
    _, *proposals = [one for one in net.messages(Topic.EVALUATIONS) if isinstance(one, EvaluationProposed)]
    reports = [await net.artefacts.fetch(one.proof_of_task, max_bytes=MAX_REPORT_BYTES) for one in proposals]
    assert [b'"report/3"' in report for report in reports] == [True, True]
    assert "Evaluation proposed" in {entry["event"] for entry in logs}
    records = [delivery.record for topic in Topic for delivery in net.read(topic)]
    public = b"".join([*reports, repr(logs).encode(), *(record.value or b"" for record in records)])
    for secret in (miss.key, WORSE_PARAMETERS[-32:]):
        assert not any(form in public for form in (secret, secret.hex().encode(), repr(secret)[2:-1].encode()))
    with pytest.raises(Retry, match=r"^unavailable:"):
        await net.artefacts.fetch(compute_cid(WORSE_PARAMETERS), max_bytes=len(WORSE_PARAMETERS))


async def test_lie_about_a_sealed_model_is_rejected_without_its_rounds(net: Simnet) -> None:
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, build_lie(build_assess(net, operator), 1)))
    published = await open_project(net)
    offered = await published.offer(WORSE_PARAMETERS)
    assert (await net.wait_for_outcome(published.project_id, offered.index)).outcome is Outcome.WORSE
    assert len(net.facts(TaskRejected)) == 1


async def test_key_is_published_although_the_keeper_on_duty_is_down(net: Simnet) -> None:
    published = await open_project(net)
    offered = await published.offer(BETTER_PARAMETERS)
    await net.wait_for_outcome(published.project_id, offered.index)
    operators = await net.reader.fetch_operator_set(await net.reader.fetch_latest_version())
    on_duty = turn_of(operators.operators, BlockNumber(net.head + 1), await net.reader.fetch_turn_blocks())
    for operator in net.operators:  # the others restart, and have only the chain and the file
        await net.services[f"performer-{operator.number}"].crash()
        if operator.operator_id != on_duty.operator_id:
            net.start(f"performer-{operator.number}")
    await published.wait_for_key(offered)
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == PAID


async def test_no_key_is_sent_for_a_win_that_a_reorg_removed(net: Simnet) -> None:
    published = await open_project(net)
    offered = await published.offer(BETTER_PARAMETERS)
    await net.wait_for_outcome(published.project_id, offered.index)
    await net.services["aggregator-1"].crash()  # or it would post the win again
    await reorganise(net.rpc, 1)
    await net.wait_blocks(8)
    assert len(net.facts(TaskSubmitted)) == 1
    assert count_sent(net, "publishKey") == 0
    assert not any(net.services[f"performer-{n}"].count("keeper_failures_total", reason="reverted") for n in (1, 2, 3))

    net.start("aggregator-1")
    await published.wait_for_key(offered)


async def test_wins_whose_first_key_never_came_are_undone_and_stay_secret(net: Simnet) -> None:
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, has_keeper=False))
    published = await open_project(net)
    for by, parameters in enumerate((BETTER_PARAMETERS, BEST_PARAMETERS)):  # the second beats a secret champion
        offered = await published.offer(parameters, by=by)
        assert (await net.wait_for_outcome(published.project_id, offered.index)).outcome is Outcome.IMPROVED
    await net.stop_operator(1)
    async with net.changing_chain:
        await shorten_key_wait(net.rpc, net.deployment, published.project_id, FIRST)
    net.add("performer-1", build_performer(net.operators[0]))
    net.start("performer-1")

    async def is_undone() -> bool:
        return count_sent(net, "undoWin") == 2

    await net.wait_until(is_undone)
    project = await net.market.fetch_stored_project(published.project_id)
    assert (project.status, project.champion_index, project.pool_free) == (ProjectStatus.OPEN, BASELINE, TERMS.pool)
    assert count_sent(net, "publishKey") == 0


async def test_operator_that_joins_publishes_its_key_and_scores_against_an_earlier_winner(net: Simnet) -> None:
    published = await open_project(net)
    await published.wait_for_key(await published.offer(BETTER_PARAMETERS))
    await net.wait_blocks(EPOCH_BLOCKS)
    newcomer = await join_without_a_key(net)
    early = await published.offer(WORSE_PARAMETERS)
    net.start("validator-4")
    await net.wait_for_outcome(published.project_id, early.index)
    abstentions = [one for one in net.messages(Topic.ATTESTATIONS) if isinstance(one, Abstained)]
    assert {(one.operator, one.reason) for one in abstentions} == {(newcomer.operator_id, "not_recipient")}

    async def has_key() -> bool:
        return not (await OperatorKeysReader(net.rpc, net.deployment).fetch_roster()).missing

    net.start("performer-4")
    await net.wait_until(has_key)
    await net.stop_operator(2)  # a quorum needs the newcomer
    await published.wait_for_key(await published.offer(BEST_PARAMETERS, by=1))
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[1]) == PAID


async def join_without_a_key(net: Simnet) -> Operator:
    """Register a fourth operator as an earlier release did, and add its services without starting them."""
    operator = Operator(4, net.directory / "operator-4")
    operator.save()
    await register(net.rpc, net.deployment, [operator], publishes_keys=False)
    known = plan_simnet_topics(net)
    net.operators += (operator,)
    net.stores[4] = OperatorStore(net.artefacts, net.peers)
    net.broker.create_topics([plan for plan in plan_simnet_topics(net) if plan not in known])
    net.add("performer-4", build_performer(operator))
    net.add("validator-4", build_validator(operator))
    return operator
