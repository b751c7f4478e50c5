"""Tests a competition with all services. Operators verify the claims, and keepers make all permissionless calls."""

import asyncio

from tests.kit.simnet.net import Simnet
from tests.kit.simulator.contest import BOND, Contest
from tests.kit.simulator.script import Cheat, Script
from tests.simnet.test_keepers import count_failures, count_sent
from zarathustra.core.competition import Phase
from zarathustra.core.events import ChainEvent, ClaimEnded, ClaimRefunded, RewardPaid, RewardWithheld
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Topic

PROMPT_BLOCKS = 3


def find_blocks(net: Simnet, name: str) -> list[int]:
    """Return the block numbers of all events of one type on the bus."""
    records = net.messages(Topic.CHAIN_EVENTS)
    return [one.block_number for one in records if isinstance(one, ChainEvent) and type(one.fact).__name__ == name]


async def test_one_keeper_promptly_ends_the_check_a_false_claim_and_a_true_claim(net: Simnet) -> None:
    contest = Contest(net, Script(cheats=(Cheat.OVERSTATED,)))

    async def has_all_claims() -> bool:
        return (await contest.fetch()).claims == len(contest.entries)

    async def is_won() -> bool:
        return (await contest.fetch()).phase is Phase.WON

    net.start()
    await contest.open()
    async with asyncio.TaskGroup() as jobs:
        playing = jobs.create_task(contest.play())
        await net.wait_until(has_all_claims)
        async with net.changing_chain:
            await net.rpc.call("evm_mine", (await contest.fetch()).claims_until)
        await net.wait_until(is_won)
        await net.wait_blocks(2 * PROMPT_BLOCKS + 2)
        playing.cancel()

    ended = [(fact.outcome, fact.is_winner, fact.lost) for fact in net.facts(ClaimEnded)]
    assert ended == [(Outcome.NOT_IMPROVED, False, BOND), (Outcome.IMPROVED, True, 0)]
    assert [fact.contributor for fact in net.facts(RewardPaid)] == [contest.entries[0].author]
    assert {fact.author for fact in net.facts(ClaimRefunded)} == {entry.author for entry in contest.entries[:2]}
    assert await net.market.fetch_balance(net.deployment.holdouts[0].address) == 0
    sent = {call: count_sent(net, call) for call in ("settle", "refund", "sweep", "skip", "prolong", "release")}
    assert sent == {"settle": 3, "refund": 2, "sweep": 1, "skip": 0, "prolong": 0, "release": 0}
    assert count_failures(net) == 0

    _baseline, checked_at, judged_at, _winner = find_blocks(net, "SubmissionSettled")
    failed_at, won_at = find_blocks(net, "ClaimEnded")
    assert find_blocks(net, "HoldoutReleased")[0] - checked_at <= PROMPT_BLOCKS
    assert failed_at - judged_at <= PROMPT_BLOCKS
    assert won_at - net.facts(RewardWithheld)[0].until <= PROMPT_BLOCKS
    assert max(find_blocks(net, "ClaimRefunded")) - won_at <= PROMPT_BLOCKS
    assert {"HoldoutReleased", "ClaimEnded", "ClaimRefunded"} <= {one.type for one in net.notifications}
