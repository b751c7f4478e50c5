"""Operators that have become idle find new work in time."""

from dataclasses import replace

from tests.kit.simnet.net import BLOCK_S, Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, TERMS, open_project
from tests.kit.simnet.sites import split_into_sites
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Topic
from zarathustra.operator.chain_state.head import AWAKE_SECONDS


async def test_idle_sites_without_an_indexer_settle_a_task_in_its_first_attempt(net: Simnet) -> None:
    split_into_sites(net)
    published = await open_project(net, terms=replace(TERMS, seed_delay=6, max_attempts=1))
    await net.services["indexer"].crash()
    await net.wait_blocks(int(AWAKE_SECONDS / BLOCK_S) + 25)

    assert (await published.settle(BETTER_PARAMETERS)).outcome is Outcome.IMPROVED
    assert len(net.read(Topic.ATTESTATIONS)) == 2 * 3
    assert not any(map(net.dead_letters, net.list_groups()))
