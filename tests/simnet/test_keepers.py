"""Tests that keepers release rewards and close projects when contributors and owners do nothing."""

from dataclasses import replace

from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, TERMS, open_project
from tests.kit.simnet.stage import EPOCH_BLOCKS
from zarathustra.core.events import ProjectClosed, RewardPaid, RewardWithheld
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import SetVersion, Wei

DISPUTE_BLOCKS = 12  # more than two sweeps of the keepers
OPEN_BLOCKS = 40
ADDED = Wei(10**18)


async def test_one_keeper_releases_a_withheld_reward_after_the_dispute_window(net: Simnet) -> None:
    published = await open_project(net, terms=replace(TERMS, dispute_blocks=DISPUTE_BLOCKS))
    assert (await published.settle(BETTER_PARAMETERS)).outcome is Outcome.IMPROVED
    (withheld,) = net.facts(RewardWithheld)
    await net.wait_blocks(withheld.until - 1 - net.head)
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond
    assert net.facts(RewardPaid) == []

    async def is_paid() -> bool:
        return net.facts(RewardPaid) != []

    await net.wait_until(is_paid)
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond + TERMS.max_reward
    await net.wait_blocks(2)
    assert count_sent(net, "release") == 1
    assert count_failures(net) == 0


async def test_one_keeper_closes_a_project_that_accepts_no_more_commits(net: Simnet) -> None:
    published = await open_project(net, terms=replace(TERMS, open_blocks=OPEN_BLOCKS))
    open_until = (await net.fetch_project(published.project_id)).open_until
    await net.wait_blocks(open_until - 1 - net.head)
    assert (await net.fetch_project(published.project_id)).status is ProjectStatus.OPEN

    async def is_closed() -> bool:
        return (await net.fetch_project(published.project_id)).status is ProjectStatus.CLOSED

    await net.wait_until(is_closed)
    await net.wait_blocks(2)
    assert len(net.facts(ProjectClosed)) == 1
    assert count_sent(net, "closeProject") == 1
    assert count_sent(net, "withdrawEscrow") == 0  # the owner has a week for that
    assert count_failures(net) == 0


async def test_one_keeper_seals_a_new_operator_set_after_a_stake_increase(net: Simnet) -> None:
    net.start()
    version = await net.market.fetch_latest_set_version()
    operator = net.operators[0].operator_id
    anyone = net.open_client(CONTRIBUTOR_KEYS[0])
    await anyone.governance.increase_stake(operator, ADDED, value=ADDED)
    expected = (await net.market.fetch_operator(operator)).stake

    async def is_sealed() -> bool:
        return await net.market.fetch_latest_set_version() > version

    await net.wait_until(is_sealed)
    sealed = await net.reader.fetch_operator_set(SetVersion(version + 1))
    seat = sealed.find(operator)
    assert seat is not None
    assert seat.stake == expected
    await net.wait_blocks(2 * EPOCH_BLOCKS)
    assert await net.market.fetch_latest_set_version() == version + 1  # nothing has changed since
    assert count_sent(net, "sealOperatorSet") == 1
    assert count_failures(net) == 0


def count_sent(net: Simnet, call: str) -> float:
    return sum(
        net.services[f"performer-{one.number}"].count("keeper_transactions_total", call=call) for one in net.operators
    )


def count_failures(net: Simnet) -> float:
    return sum(
        net.services[f"performer-{one.number}"].count("keeper_failures_total", reason="reverted")
        for one in net.operators
    )
