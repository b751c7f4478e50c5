"""Tests a competition with all services. Operators verify the claims, and keepers make all permissionless calls."""

from dataclasses import replace

from tests.kit.chain.competition import ARTEFACTS, BEST, GOOD
from tests.kit.chain.competition import TERMS as COMPETITION_TERMS
from tests.kit.scoring.holdout import TEST_SET
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, OWNER_KEY
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import SALT, PublishedProject
from tests.simnet.test_keepers import count_failures, count_sent
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Phase
from zarathustra.core.events import ChainEvent, ClaimEnded, ClaimRefunded, RewardPaid, RewardWithheld
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Micro, Topic
from zarathustra.formats.evaluators.holdout import FORMAT
from zarathustra.sdk.projects.gates import compute_data_digest
from zarathustra.sdk.publishing.owner import publish_project
from zarathustra.sdk.submissions import contributor

TERMS = replace(COMPETITION_TERMS, attempt_blocks=6, dispute_blocks=4)
CLAIMS = ((GOOD, 4_000_000_000), (BEST, TERMS.min_gain + 1), (GOOD, TERMS.min_gain))  # false, true, and true but lower
PROMPT_BLOCKS = 3


async def skip_to(net: Simnet, time_s: int) -> None:
    async with net.changing_chain:
        await net.rpc.call("evm_mine", time_s)
    await net.note_head()


def find_blocks(net: Simnet, name: str) -> list[int]:
    """Return the block numbers of all events of one type on the bus."""
    records = net.messages(Topic.CHAIN_EVENTS)
    return [one.block_number for one in records if isinstance(one, ChainEvent) and type(one.fact).__name__ == name]


async def test_one_keeper_promptly_ends_each_step_of_a_false_then_a_true_claim(net: Simnet) -> None:
    net.start()
    owner, entrants = net.open_client(OWNER_KEY), [net.open_client(key) for key in CONTRIBUTOR_KEYS]
    network = replace(owner.reader.network, formats=(FORMAT,), upload_url="http://127.0.0.1:1")  # never contacted
    owner = replace(owner, reader=replace(owner.reader, network=network))
    terms = replace(TERMS, deadline=(await fetch_head(net.rpc)).timestamp_s + 3_600)
    project_id = await publish_project(owner, ARTEFACTS, terms, test_set=TEST_SET)
    await PublishedProject(net, project_id).wait_until_open()
    holdout, tickets = owner.reader.holdout, []
    for client, (model, _) in zip(entrants, CLAIMS, strict=True):
        tickets.append(await contributor.create_ticket(client, project_id, await client.writer.add(model), salt=SALT))
        await client.holdout.register(project_id, client.sender.address, tickets[-1].commitment)

    await skip_to(net, (await holdout.fetch_competition(project_id)).release_from)
    await owner.writer.add(TEST_SET)
    await owner.holdout.release(project_id, compute_data_digest(TEST_SET))
    for client, ticket, (_, gain) in zip(entrants, tickets, CLAIMS, strict=True):
        await client.holdout.claim(project_id, ticket.commitment, Micro(gain), value=TERMS.bond)
    await skip_to(net, (await holdout.fetch_competition(project_id)).claims_until)

    async def is_settled() -> bool:
        return (await holdout.fetch_competition(project_id)).phase is not Phase.VERIFICATION

    for client, ticket in zip(entrants[:2], tickets, strict=False):
        index = await client.holdout.enter(project_id)
        await client.market.reveal(project_id, index, ticket.parameters_cid, SALT)
        await net.wait_until(is_settled)
    await net.wait_blocks(2 * PROMPT_BLOCKS + 2)

    ended = [(fact.outcome, fact.is_winner, fact.lost) for fact in net.facts(ClaimEnded)]
    assert ended == [(Outcome.NOT_IMPROVED, False, TERMS.bond), (Outcome.IMPROVED, True, 0)]
    assert [fact.contributor for fact in net.facts(RewardPaid)] == [entrants[1].sender.address]
    assert sorted(fact.number for fact in net.facts(ClaimRefunded)) == [2, 3]
    assert await net.market.fetch_balance(net.deployment.holdouts[0].address) == 0
    sent = {call: count_sent(net, call) for call in ("settle", "refund", "sweep", "skip", "release")}
    assert (sent, count_failures(net)) == ({"settle": 2, "refund": 2, "sweep": 1, "skip": 0, "release": 0}, 0)

    failed_at, won_at = find_blocks(net, "ClaimEnded")
    assert failed_at - find_blocks(net, "SubmissionSettled")[1] <= PROMPT_BLOCKS
    assert won_at - net.facts(RewardWithheld)[0].until <= PROMPT_BLOCKS
    assert max(find_blocks(net, "ClaimRefunded")) - won_at <= PROMPT_BLOCKS
    assert {"HoldoutReleased", "ClaimEnded", "ClaimRefunded"} <= {one.type for one in net.notifications}
