"""Offers, winners' keys and operators' keys against the real contracts."""

from dataclasses import replace

import pytest

from tests.kit.chain.market import (
    ACCOUNTS,
    BOND,
    CONTRIBUTOR,
    ETHER,
    IMPROVED,
    OPERATOR_KEYS,
    SALT,
    TestMarket,
    Verdict,
    deploy_market,
    make_params,
)
from tests.kit.chain.releases import on_unsealed_contracts
from zarathustra.chain.contract_releases import EIGHTH, NEWEST
from zarathustra.chain.operator_keys import OperatorKeysContract, get_key_domain
from zarathustra.chain.sending.transactions import Sender
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.digests import Domain, TaskRewards, offer_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.project import KEY_BLOCKS, MIN_TURN_BLOCKS, Offer, RewardRule
from zarathustra.core.quorum import MIN_QUORUM_BPS
from zarathustra.core.returned_offers import NO_LIMIT
from zarathustra.core.sealing import LATE_KEY_BLOCKS, Recipients
from zarathustra.formats.sealed_model import derive_operator_key, hash_key, open_model
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.operator_key import sign_operator_key

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PUBLIC_KEYS = tuple(derive_operator_key(keys.ecdsa.reveal()).public for keys in OPERATOR_KEYS)


async def open_project(market: TestMarket) -> int:
    project_id = await market.owner_market.create_project(make_params(pool=10 * ETHER))
    await market.certify(Verdict())
    return project_id


async def test_winner_is_paid_once_its_key_is_published(market):
    project_id = await open_project(market)
    assert await market.reader.fetch_is_sealed(project_id)
    sealed = await market.commit_and_offer(project_id, b"weights", price=7)
    offer = Offer(7, hash_key(sealed.key), None, await market.tasks.fetch_block_number(), NO_LIMIT)
    assert await market.reader.fetch_offer(project_id, sealed.index) == offer

    await market.certify(IMPROVED)
    assert (await market.reader.fetch_withheld(project_id, sealed.index)).status is RewardStatus.AWAITING_KEY
    assert await market.reader.fetch_credit(market.contributor.address, bytes(20)) == BOND

    assert await market.task_sender().publish_key(project_id, sealed.index, sealed.key)
    assert await market.task_sender().publish_key(project_id, sealed.index, sealed.key) is None
    assert await market.task_sender().undo_win(project_id, sealed.index) is None
    assert await market.reader.fetch_credit(market.contributor.address, bytes(20)) == BOND + make_params().max_reward
    assert open_model(sealed.file, (await market.reader.fetch_offer(project_id, sealed.index)).key) == b"weights"


@pytest.mark.parametrize(
    ("market", "limit"), [(NEWEST, 5), (EIGHTH, None)], ids=["newest", "0.12.0"], indirect=["market"]
)
async def test_signed_offer_is_bound_to_its_terms(market, limit):
    project_id = await open_project(market)
    committed, key_hash = market.build_commitment(project_id, "bafksealed"), hash_key(b"k" * 32)
    index = await market.contributor_market.commit(project_id, committed, value=BOND)
    domain = Domain(market.deployment.chain_id, market.deployment.model_submission)
    signature = sign_digest(ACCOUNTS[CONTRIBUTOR], offer_digest(domain, committed, 9, key_hash, limit))
    place = (project_id, index, "bafksealed", SALT)
    terms = {"key_hash": key_hash, "paid_limit": limit, "signature": signature}

    with pytest.raises(Invalid, match="reverted"):
        await market.owner_market.validate_offer(*place, price=8, **terms)
    await market.owner_market.offer(*place, price=9, **terms)

    offer = await market.reader.fetch_offer(project_id, index)
    assert (offer.price, offer.paid_limit) == (9, limit)


async def test_task_keeps_the_rewards_of_its_opening_when_its_champion_is_undone(market):
    params = replace(make_params(), reward_rule=RewardRule.CAPPED, reward_rate=10**9)
    project_id = await market.owner_market.create_project(params)
    assert (await market.open_task()).input.rewards is None
    await market.certify(Verdict())
    sealed = await market.win_sealed(project_id, b"first", IMPROVED, publishes_key=False)
    await market.commit_and_offer(project_id, b"second")
    await market.shorten_key_wait(project_id, sealed.index)
    await market.owner_market.undo_win(project_id, sealed.index)

    paid = params.reward_rate * IMPROVED.gain_lower_bound
    expected = TaskRewards(params.parameters_cid, paid, params.reward_rate, params.min_gain)
    assert (await market.open_task()).input.rewards == expected
    assert (await market.reader.fetch_stored_project(project_id)).rewards_paid == 0


async def test_key_reaches_no_node_unless_the_market_would_take_it(market, monkeypatch):
    project_id = await open_project(market)
    miss = await market.commit_and_offer(project_id, b"miss")
    await market.certify(Verdict())
    first = await market.win_sealed(project_id, b"first", publishes_key=False)
    second = await market.win_sealed(project_id, b"second", publishes_key=False)
    pending = await market.commit_and_offer(project_id, b"pending")

    with monkeypatch.context() as patch:
        patch.delattr(Sender, "send")
        for sealed in (miss, second, pending):
            assert await market.owner_market.publish_key(project_id, sealed.index, sealed.key) is None

    for sealed in (first, second):
        assert await market.owner_market.publish_key(project_id, sealed.index, sealed.key)


async def test_late_key_is_held_back_and_the_win_is_undone(market):
    project_id = await open_project(market)
    sealed = await market.win_sealed(project_id, b"weights", publishes_key=False)
    until = (await market.reader.fetch_withheld(project_id, sealed.index)).until
    assert until == await market.tasks.fetch_block_number() + KEY_BLOCKS
    await market.shorten_key_wait(project_id, sealed.index, blocks_left=LATE_KEY_BLOCKS + 2)
    assert await market.reader.fetch_is_key_due(project_id, sealed.index)

    await market.rpc.call("anvil_mine", "0x1")
    assert await market.owner_market.publish_key(project_id, sealed.index, sealed.key) is None
    with pytest.raises(Invalid, match="WithheldUntil"):
        await market.owner_market.undo_win(project_id, sealed.index)

    await market.shorten_key_wait(project_id, sealed.index)
    assert await market.owner_market.undo_win(project_id, sealed.index)
    assert await market.reader.fetch_winners(project_id) == {}


async def test_plain_model_waits_for_the_champions_key(market):
    project_id = await open_project(market)
    sealed = await market.win_sealed(project_id, b"weights", publishes_key=False)
    index = await market.contributor_market.commit(project_id, bytes(32), value=BOND)
    assert not await market.reader.fetch_can_reveal(project_id, index)

    await market.owner_market.publish_key(project_id, sealed.index, sealed.key)

    assert await market.reader.fetch_can_reveal(project_id, index)
    assert await market.reader.fetch_offer(project_id, index) is None


async def test_time_to_offer_runs_from_the_commit_at_any_place(market):
    project_id = await open_project(market)
    await market.commit_and_offer(project_id, b"ahead")
    index = await market.contributor_market.commit(project_id, bytes(32), value=BOND)
    end = await market.tasks.fetch_block_number() + make_params().reveal_blocks
    assert await market.reader.fetch_reveal_end(project_id, index) == end

    await market.rpc.call("anvil_mine", hex(make_params().reveal_blocks))

    assert await market.reader.fetch_reveal_end(project_id, index) == end + MIN_TURN_BLOCKS


@on_unsealed_contracts
async def test_older_market_has_no_offers(market):
    project_id = await open_project(market)
    index = await market.commit_and_reveal(project_id, "bafkplain")

    assert not await market.reader.fetch_is_sealed(project_id)
    assert await market.reader.fetch_offer(project_id, index) is None
    with pytest.raises(Invalid, match="no OperatorKeys"):
        await market.operator_keys.fetch_roster()


async def test_recipients_follow_publications_and_operator_sets(rpc):
    market = await deploy_market(rpc)
    reader = market.operator_keys
    assert not (await reader.fetch_roster()).has_quorum()
    await market.register_operators(publishes_keys=False)
    zero_key = sign_operator_key(OPERATOR_KEYS[3].ecdsa, get_key_domain(market.deployment), bytes(32))
    await OperatorKeysContract(market.owner, market.deployment).publish(zero_key)
    await market.publish_operator_keys(OPERATOR_KEYS[1:3])
    early, early_block = await reader.fetch_roster(), await market.tasks.fetch_block_number()
    assert (early.recipients, early.has_quorum()) == (Recipients(1, PUBLIC_KEYS[1:3]), False)

    await market.publish_operator_keys()  # the last operator's key is written already
    await market.governance.seal_operator_set()
    late, late_block = await reader.fetch_roster(), await market.tasks.fetch_block_number()

    assert (late.recipients, late.has_quorum()) == (Recipients(2, PUBLIC_KEYS[:3]), True)
    assert late.missing == (OPERATOR_KEYS[3].operator_id,)
    assert not late.has_quorum(among=early.recipients)
    assert await reader.fetch_key(OPERATOR_KEYS[0].operator_id) == PUBLIC_KEYS[0]
    assert await reader.fetch_key(market.owner.address) is None
    valid = [late.recipients, Recipients(1, PUBLIC_KEYS[:3]), early.recipients, Recipients(1, PUBLIC_KEYS[1:2])]
    assert await reader.fetch_valid_recipients(late_block) == valid
    assert await reader.fetch_valid_recipients(late_block + 7_200) == valid[:1]
    assert await reader.fetch_were_recipients(early.recipients, early_block, MIN_QUORUM_BPS)
    accepted = [await reader.fetch_were_recipients(recipients, late_block, MIN_QUORUM_BPS) for recipients in valid]
    assert accepted == [True, True, False, False]  # an outdated list without a quorum would expire for free
    accepted = [await reader.fetch_were_recipients(recipients, late_block, 7_500) for recipients in valid]
    assert accepted == [True, False, False, False]
    assert not await reader.fetch_were_recipients(late.recipients, early_block, MIN_QUORUM_BPS)
    for set_id in (0, 2, 3, 2**64 - 1):
        assert not await reader.fetch_were_recipients(
            replace(early.recipients, set_id=set_id), late_block, MIN_QUORUM_BPS
        )
    with pytest.raises(Retry):
        await reader.fetch_were_recipients(late.recipients, late_block + 1, MIN_QUORUM_BPS)
