"""A sealed model stays secret until it is paid for, has a price, and costs at most one fee."""

import asyncio
import json
import shutil
import stat
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.gate import deploy_gate
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, OPERATOR_KEYS, OWNER, WORSE, TestMarket, Verdict
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.dry_runs import EXPOSED, FORCED, UNTRIED, lack_sandbox, never_score, predict
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model, open_with_key
from tests.kit.waiting import within
from zarathustra.chain.contract_releases import EIGHTH, NEWEST, SEVENTH
from zarathustra.chain.contracts import COIN
from zarathustra.chain.stored import RewardStatus
from zarathustra.cli.contributor.dry_run import describe_trial
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Refusal, Rule, parse_accept
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import RewardRule, SubmissionStatus
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import RECIPIENT_BLOCKS, compute_exposed_size
from zarathustra.formats.sealed_model import derive_operator_key, find_model_key, open_model
from zarathustra.sdk.accounts.rewards import fetch_withheld_rewards
from zarathustra.sdk.evaluation import dry_runs
from zarathustra.sdk.network import polling
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.submissions import flow, recipients, review, winner_key
from zarathustra.sdk.submissions.contributor import create_ticket
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.flow import commit_model, enter, find_ticket, resume_submission, wait_until_settled
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.signed_reveals import load_reveal, pack_reveal, send_reveal, sign_reveal
from zarathustra.sdk.submissions.sponsored import load_entry, pack_entry, pay_entry, prepare_entry, sign_entry
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.sdk.submissions.winner_key import KEEPER_BLOCKS, KeyPublisher
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

RATE, GAIN = 2 * 10**11, 4_000_000
REWARD = RATE * GAIN
LOW = -10_000_000  # a baseline's score that leaves room under the cap
TERMS = replace(LINE_TERMS, reward_rule=RewardRule.CAPPED, reward_rate=RATE, max_reward=ETHER, pool=3 * ETHER)
MODEL, OTHER = build_model(0.0123), build_model(0.5)
WEIGHT = MODEL[-4:]
WINS = predict(Outcome.IMPROVED, gain=GAIN)


def improve(gain):
    return Verdict(champion_score=900_000, challenger_score=900_000 + gain, gain_lower_bound=gain)


@dataclass
class Trainer:
    """A contributor to project 1, which has a Python evaluator and pays for the gain."""

    market: TestMarket
    client: Client
    machine: Path
    notices: list[Notice] = field(default_factory=list)

    @property
    def tickets(self):
        return TicketFolder(self.machine / "tickets")

    @property
    def output(self):
        return " ".join(f"{notice.text} {notice.facts}" for notice in self.notices)

    def lose_machine(self):
        shutil.rmtree(self.machine)

    async def submit(self, model=MODEL, score=WINS, **options):
        notify, options = self.notices.append, {"accepted": EXPOSED} | options
        return await within(enter(self.client, self.tickets, 1, model, notify=notify, score=score, **options))

    async def record_dry_run(self, reward, outcome=Outcome.IMPROVED):
        record = await fetch_champion_record(self.client.reader, 1)
        record.save_dry_run(compute_cid(MODEL), outcome, reward)

    async def commit(self, **options):
        """Commit after a dry run that has won."""
        await self.record_dry_run(REWARD)
        return await commit_model(self.client, self.tickets, 1, MODEL, self.notices.append, accepted=EXPOSED, **options)

    async def resume(self, index):
        found = await find_ticket(self.client, self.tickets, 1, index)
        return await within(resume_submission(self.client, self.tickets, *found, score=never_score))

    async def count_bonds(self):
        return len(await self.market.reader.fetch_indexes_of(1, self.client.address))

    async def fetch_price(self, index=1):
        return (await self.market.reader.fetch_offer(1, index)).price

    async def fetch_credit(self):
        return await self.market.reader.fetch_credit(self.client.address, COIN)

    async def fetch_progress(self, index=1):
        return await fetch_progress(self.client.reader, 1, index)

    async def download(self, index=1):
        cid = await self.market.reader.fetch_parameters_cid(1, index)
        return await self.market.artefacts.fetch(cid, max_bytes=9_999)

    async def assert_secret(self, entered):
        """Check that neither the store, the chain nor the messages give the model away."""
        with pytest.raises(Retry):
            await self.market.artefacts.fetch(compute_cid(MODEL), max_bytes=9_999)
        file, key = await self.download(entered.index), entered.ticket.key
        assert WEIGHT not in file
        assert key not in file
        assert key.hex() not in self.output + repr(entered)
        assert (await self.market.reader.fetch_offer(1, entered.index)).key is None


@pytest.fixture
async def trainer(market, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "machine"))
    monkeypatch.setattr(polling, "POLL_SECONDS", 0.01)
    await publish(market, TERMS, artefacts=build_artefacts())
    return Trainer(market, open_with_key(market, ACCOUNTS[CONTRIBUTOR]), tmp_path / "machine")


async def expire(market):
    task = await market.open_task()
    await mine(market.rpc, TERMS.max_attempts * TERMS.attempt_blocks)
    await market.center.expire_task(task.task_id)
    await market.owner_market.advance(1, 1)


async def remove_an_operator(market):
    await market.governance.deregister_operator(OPERATOR_KEYS[-1].operator_id)
    await market.governance.seal_operator_set()


async def test_submit_offers_a_file_for_operators_at_half_of_the_recorded_dry_runs_reward(trainer):
    trial = await dry_runs.try_model(trainer.client.reader, 1, MODEL)

    entered = await trainer.submit(score=never_score)

    assert await trainer.fetch_price() == trial.reward // 2 > 0
    file = await trainer.download()
    for keys in OPERATOR_KEYS:
        assert open_model(file, find_model_key(file, derive_operator_key(keys.ecdsa.reveal()))) == MODEL
    await trainer.assert_secret(entered)
    assert "unsealed-model" not in trainer.output
    assert {stat.S_IMODE(path.stat().st_mode) for path in trainer.tickets.path.iterdir()} == {0o600}


@pytest.mark.parametrize("verdict", [Verdict(Code.INVALID, 0, 0), WORSE], ids=["evaluator fails", "late rival"])
async def test_failure_on_operators_machines_costs_one_fee_and_keeps_the_model_secret(trainer, verdict):
    entered = await trainer.submit()
    await trainer.market.certify(verdict)
    await within(wait_until_settled(trainer.client, trainer.tickets, entered))
    assert await trainer.fetch_credit() == TERMS.bond - TERMS.fee
    assert "comes back minus the fee" in (await trainer.fetch_progress()).explanation
    await trainer.assert_secret(entered)


async def test_gain_that_the_evaluator_shrinks_misses_the_price_and_says_so(trainer):
    entered = await trainer.submit()
    await trainer.market.certify(improve(GAIN // 2 - 1))
    progress = await trainer.fetch_progress()
    assert progress.submission.outcome is Outcome.NOT_IMPROVED
    assert "the lowest reward that you accept is 0.4 ETH" in progress.explanation
    await trainer.assert_secret(entered)


async def test_verdict_that_arrives_between_two_reads_is_not_shown_before_its_outcome(trainer, monkeypatch):
    await trainer.submit()
    reader = trainer.client.reader.market
    pending = await reader.fetch_submission(1, 1)
    await trainer.market.certify(improve(GAIN))
    monkeypatch.setattr(type(reader), "fetch_submission", AsyncMock(return_value=pending))
    assert (await trainer.fetch_progress()).status == "posted"


async def overtake(trainer, *, gain, **options):
    """Submit behind a rival that then wins, and let the queue move on."""
    await trainer.market.commit_and_offer(1, OTHER)
    entered = await trainer.submit(**options)
    await trainer.market.certify(improve(gain))
    await trainer.market.owner_market.advance(1, 1)
    return entered


async def test_overtaken_model_comes_back_with_its_bond_and_learns_what_it_would_earn(trainer):
    entered = await overtake(trainer, gain=3 * GAIN // 4)
    await within(wait_until_settled(trainer.client, trainer.tickets, entered))

    progress = await trainer.fetch_progress(entered.index)
    assert (progress.submission.outcome, progress.lost_bond_wei) == (Outcome.CANCELLED, 0)
    assert (progress.overtaken_by, progress.worth_wei) == (1, REWARD // 5)
    assert progress.status == "returned unscored: overtaken by submission 1"
    assert "Submission 1 won first" in progress.explanation
    assert "would earn about 0.16 ETH now" in progress.explanation
    await trainer.assert_secret(entered)


@pytest.mark.parametrize(
    ("market", "gain", "min_reward"),
    [(NEWEST, GAIN // 4, None), (NEWEST, 3 * GAIN // 4, "0.1 ETH"), (EIGHTH, 3 * GAIN // 4, None)],
    ids=["small rival", "low stated price", "0.12.0"],
    indirect=["market"],
)
async def test_model_is_scored_after_a_rivals_win_unless_its_offer_says_otherwise(trainer, gain, min_reward):
    entered = await overtake(trainer, gain=gain, min_reward=min_reward)
    assert (await trainer.market.reader.fetch_stored_submission(1, entered.index)).status is SubmissionStatus.EVALUATING


async def test_one_reward_is_sold_in_steps_but_its_remainder_buys_only_a_model_offered_for_that_little(trainer):
    market, submit = trainer.market, partial(enter, trainer.client, trainer.tickets, 2, MODEL, accepted=EXPOSED)
    await publish(market, replace(TERMS, pool=ETHER), artefacts=build_artefacts())
    await market.win_sealed(2, OTHER, improve(GAIN))
    score = predict(Outcome.IMPROVED, gain=GAIN, champion=900_000 + GAIN)
    assert await list_refused(submit(score=score, min_reward="0.3 ETH")) == ["unreachable-price"]

    for begin in (enter, commit_model, prepare_entry):
        with pytest.raises(Refusal, match=r"only 0\.2 ETH left, but your model is worth 0\.8 ETH.*price-needed"):
            await begin(trainer.client, trainer.tickets, 2, MODEL, score=score, accepted=FORCED)

    await submit(score=score, min_reward="0.2 ETH")
    assert (await market.open_task()).input.rewards.rewards_paid == REWARD
    await market.certify(Verdict(Code.VALID, 900_000 + GAIN, 900_000 + 2 * GAIN, GAIN))

    assert (await market.reader.fetch_stored_project(2)).rewards_paid == ETHER
    assert "only what was left in the pool" in (await fetch_progress(trainer.client.reader, 2, 2)).reduction
    with pytest.raises(Invalid, match="pool cannot pay"):
        await enter(trainer.client, trainer.tickets, 2, build_model(0.7), score=score, accepted=EXPOSED)


async def test_recorded_dry_run_on_a_short_pool_gives_the_full_price_after_a_top_up(trainer):
    market = trainer.market
    submit = partial(enter, trainer.client, trainer.tickets, 2, MODEL, score=never_score, accepted=EXPOSED)
    await publish(
        market, replace(TERMS, pool=ETHER), artefacts=build_artefacts(), verdict=Verdict(Code.VALID, LOW, LOW)
    )
    await market.win_sealed(2, OTHER, Verdict(Code.VALID, LOW, LOW + 4_900_000, 4_900_000))
    trial = await dry_runs.try_model(trainer.client.reader, 2, MODEL)
    assert trial.reward == ETHER // 50 < trial.worth // 10
    assert "until its owner tops it up" in describe_trial(trial)["worth"]
    assert await list_refused(submit()) == ["price-needed"]

    await open_account(market, ACCOUNTS[OWNER]).market.top_up(2, pool=ETHER, budget=0, value=ETHER)
    await submit()
    assert (await market.reader.fetch_offer(2, 2)).price == trial.worth // 2


async def test_resume_pays_no_bond_once_the_pool_is_below_the_default_price(trainer, monkeypatch):
    market, tickets = trainer.market, trainer.tickets
    await publish(market, replace(TERMS, pool=ETHER), artefacts=build_artefacts())
    with monkeypatch.context() as patch:
        patch.setattr(flow, "commit", AsyncMock(side_effect=InterruptedError))
        with pytest.raises(InterruptedError):
            await commit_model(trainer.client, tickets, 2, MODEL, score=WINS, accepted=EXPOSED)
    [(path, ticket)] = tickets.list_open(market.deployment, trainer.client.address).tickets
    await market.win_sealed(2, OTHER, improve(GAIN))

    score = predict(Outcome.IMPROVED, gain=GAIN, champion=900_000 + GAIN)
    assert await list_refused(resume_submission(trainer.client, tickets, path, ticket, score=score)) == ["price-needed"]
    assert (await market.reader.fetch_stored_project(2)).submission_count == 2


async def test_resubmission_counts_only_the_attempts_that_operators_made(trainer, monkeypatch):
    monkeypatch.setattr(review, "count_data_bytes", lambda _model: compute_exposed_size(TERMS.max_attempts, 2) + 1)
    for waited_attempts in (0, 0, 1):
        entered = await trainer.submit(accepted=frozenset())
        await trainer.market.open_task()
        await mine(trainer.market.rpc, waited_attempts * TERMS.attempt_blocks)
        await trainer.market.certify(Verdict())
        await within(wait_until_settled(trainer.client, trainer.tickets, entered))
    with pytest.raises(Refusal, match="may have leaked another 48 bytes"):
        await trainer.submit(accepted=frozenset())


async def test_sponsor_pays_no_bond_for_an_offer_that_a_win_has_outdated(trainer):
    payer = open_with_key(trainer.market, ACCOUNTS[OWNER])
    ticket = await prepare_entry(trainer.client, trainer.tickets, 1, MODEL, score=WINS, accepted=EXPOSED)
    entry = sign_entry(ACCOUNTS[CONTRIBUTOR], ticket, payer.address, trainer.tickets)
    await trainer.market.win_sealed(1, OTHER, improve(GAIN))
    with pytest.raises(Invalid, match="other wins have left less"):
        await pay_entry(payer, entry)
    assert (await trainer.market.reader.fetch_stored_project(1)).submission_count == 2


async def test_outage_buys_no_extension_and_the_model_is_submitted_again(trainer):
    entered = await trainer.submit()
    await expire(trainer.market)
    await Extender(trainer.client, 1, 1, notify=trainer.notices.append).extend_if_due()
    await expire(trainer.market)
    await within(wait_until_settled(trainer.client, trainer.tickets, entered))

    progress = await trainer.fetch_progress()
    assert (progress.submission.outcome, await trainer.fetch_credit()) == (Outcome.EXPIRED, TERMS.bond)
    assert "submit it again" in progress.explanation
    assert "--max-extensions" in trainer.output
    await trainer.assert_secret(entered)
    assert (await trainer.submit()).index == 2


async def test_contributor_offers_at_once_behind_absent_ones_who_time_out_together(trainer):
    market = trainer.market
    for number in range(3):
        absent = open_account(market, EcdsaSecretKey.from_int(0xF00 + number))
        await market.rpc.call("anvil_setBalance", "0x" + absent.address.hex(), hex(ETHER))
        await absent.market.commit(1, absent.address.ljust(32, b"\0"), value=TERMS.bond)
    entered = await trainer.submit()

    for blocks in (TERMS.reveal_blocks, 11, 11, 11):  # each head gets ten blocks of its own
        await mine(market.rpc, blocks)
        await market.owner_market.advance(1, 16)

    assert (await market.reader.fetch_stored_submission(1, entered.index)).status is SubmissionStatus.EVALUATING


async def test_offers_that_come_back_for_free_only_delay_a_model_until_the_time_to_offer_is_over(trainer):
    market, cid, stale_blocks = trainer.market, compute_cid(OTHER), 300
    blocker = open_account(market, EcdsaSecretKey.from_int(0xF00))
    await market.rpc.call("anvil_setBalance", "0x" + blocker.address.hex(), hex(ETHER))
    await market.win_sealed(1, OTHER, improve(GAIN // 100))
    await mine(market.rpc, stale_blocks - 10)
    ticket = await create_ticket(blocker, 1, cid)
    excused = await blocker.market.commit(1, ticket.commitment, value=TERMS.bond)
    await mine(market.rpc, 10)
    late = await blocker.market.commit(1, ticket.commitment, value=TERMS.bond)
    entered = await trainer.submit()

    offer = partial(blocker.market.offer, price=0, paid_limit=0, key_hash=b"\1" * 32)
    await offer(1, excused, cid, ticket.salt)
    with pytest.raises(Invalid, match="OfferOutdated"):
        await offer(1, late, cid, ticket.salt)
    for blocks in (TERMS.reveal_blocks, 11):
        await mine(market.rpc, blocks)
        await market.owner_market.advance(1, 16)

    assert await market.reader.fetch_credit(blocker.address, COIN) == 2 * TERMS.bond - TERMS.fee
    assert (await market.reader.fetch_stored_submission(1, entered.index)).status is SubmissionStatus.EVALUATING


async def test_python_evaluator_without_a_dry_run_needs_a_stated_price(trainer):
    for accepted in (EXPOSED, FORCED):
        with pytest.raises(Invalid, match=r"no sandbox.*needs a price.*--min-reward"):
            await trainer.submit(score=lack_sandbox, accepted=accepted)
    assert (await trainer.count_bonds(), trainer.tickets.list_all(trainer.market.deployment.chain_id, 1)) == (0, [])
    await trainer.submit(score=lack_sandbox, min_reward="0.25 ETH")
    await trainer.submit(OTHER, accepted=FORCED)
    assert [await trainer.fetch_price(index) for index in (1, 2)] == [ETHER // 4, REWARD // 2]


@pytest.mark.parametrize("accepted", [EXPOSED, FORCED], ids=["default", "forced"])
async def test_dry_run_that_misses_or_earns_less_than_the_bond_needs_a_stated_price(trainer, accepted):
    client, tickets = trainer.client, trainer.tickets
    for score in (predict(Outcome.NOT_IMPROVED), predict(Outcome.IMPROVED, gain=TERMS.bond // RATE - 1)):
        with pytest.raises(Invalid, match=r"Your gain.*small.*needs a price.*--min-reward"):
            await trainer.submit(score=score, accepted=accepted)
    await trainer.record_dry_run(TERMS.bond - 1)
    for begin in (commit_model, prepare_entry):
        with pytest.raises(Invalid, match="needs a price"):
            await begin(client, tickets, 1, MODEL, accepted=accepted)
    assert (await trainer.count_bonds(), tickets.list_all(trainer.market.deployment.chain_id, 1)) == (0, [])

    await trainer.submit(score=never_score, accepted=accepted, min_reward="0")
    assert await trainer.fetch_price() == 0


@pytest.mark.parametrize(
    ("max_reward", "floor"), [(ETHER, TERMS.bond), (200 * TERMS.bond, 2 * TERMS.bond)], ids=["bond", "maximum reward"]
)
async def test_shrunken_dry_run_cannot_push_the_default_price_below_the_floor(trainer, max_reward, floor):
    await publish(trainer.market, replace(TERMS, max_reward=max_reward, pool=max_reward), artefacts=build_artefacts())
    score = predict(Outcome.IMPROVED, gain=floor // RATE)
    await enter(trainer.client, trainer.tickets, 2, MODEL, notify=trainer.notices.append, score=score, accepted=EXPOSED)
    assert (await trainer.market.reader.fetch_offer(2, 1)).price == floor
    assert "the lowest default price" in trainer.output


async def test_reward_that_halves_against_a_new_champion_needs_a_stated_price_or_another_dry_run(trainer):
    await trainer.record_dry_run(ETHER)
    await trainer.market.win_sealed(1, OTHER, improve(GAIN // 100))
    bonds = await trainer.count_bonds()
    with pytest.raises(
        Invalid,
        match=r"Your own submission 1 has won.*earns 0\.44 ETH against the new.*but earned 1 ETH.*--min-reward",
    ):
        await trainer.submit(score=predict(Outcome.IMPROVED, gain=2_200_000, champion=900_000))
    assert await trainer.count_bonds() == bonds

    await trainer.record_dry_run(RATE * 2_200_000)
    entered = await trainer.submit(score=never_score)
    assert await trainer.fetch_price(entered.index) == RATE * 1_100_000


async def test_resume_pays_no_bond_for_a_ticket_whose_dry_run_has_become_a_miss(trainer, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(flow, "commit", AsyncMock(side_effect=InterruptedError))
        with pytest.raises(InterruptedError):
            await trainer.commit()
    [(path, ticket)] = trainer.tickets.list_open(trainer.market.deployment, trainer.client.address).tickets
    await trainer.record_dry_run(0, Outcome.NOT_IMPROVED)

    with pytest.raises(Invalid, match="needs a price"):
        await resume_submission(trainer.client, trainer.tickets, path, ticket, score=never_score)

    assert (await trainer.count_bonds(), trainer.tickets.is_archived(ticket)) == (0, True)


async def test_paid_ticket_keeps_its_price_after_a_dry_run_that_misses(trainer):
    index = await trainer.commit()
    await trainer.record_dry_run(0, Outcome.NOT_IMPROVED)
    await trainer.resume(index)
    assert await trainer.fetch_price() == REWARD // 2


async def list_refused(submitting):
    with pytest.raises(Refusal) as caught:
        await submitting
    return [finding.rule for finding in caught.value.findings]


@pytest.mark.parametrize(
    ("market", "rule"), [(NEWEST, "model-fits-in-scores"), (SEVENTH, "unsealed-model")], indirect=["market"]
)
async def test_model_that_the_owner_could_read_is_submitted_only_if_that_is_accepted_by_name(trainer, rule):
    client, tickets, forced = trainer.client, trainer.tickets, parse_accept(force=True)
    for begin in (enter, commit_model, prepare_entry):
        assert await list_refused(begin(client, tickets, 1, MODEL, score=WINS, accepted=forced)) == [rule]
    assert (await trainer.count_bonds(), tickets.list_all(trainer.market.deployment.chain_id, 1)) == (0, [])

    entered = await trainer.submit(accepted=parse_accept([rule]))
    assert (entered.index, f"[{rule}]" in trainer.output) == (1, True)


async def test_gate_in_the_terms_stops_even_a_forced_submission(trainer):
    gate = await deploy_gate(trainer.client.sender)
    await publish(trainer.market, replace(LINE_TERMS, gate=gate.address), artefacts=build_artefacts())
    submitting = commit_model(trainer.client, trainer.tickets, 2, MODEL, accepted=parse_accept(force=True))
    assert await list_refused(submitting) == ["unsealed-model"]
    assert not await trainer.market.reader.fetch_indexes_of(2, trainer.client.address)


async def test_one_refusal_has_the_findings_of_conversion_dry_run_size_and_price(trainer):
    differs = Finding(Rule.OTHER_FUNCTION, "The module differs.")
    submitting = trainer.submit(
        score=predict(Outcome.WORSE), accepted=frozenset(), findings=[differs], min_reward="2 ETH"
    )
    assert await list_refused(submitting) == [
        "other-function",
        "fails-dry-run",
        "model-fits-in-scores",
        "unreachable-price",
    ]
    assert await trainer.count_bonds() == 0


@pytest.mark.parametrize("is_recorded_by_0_12", [False, True])
async def test_resume_pays_only_for_what_the_ticket_has_accepted(trainer, monkeypatch, is_recorded_by_0_12):
    with monkeypatch.context() as patch:
        patch.setattr(flow, "commit", AsyncMock(side_effect=InterruptedError))
        with pytest.raises(InterruptedError):
            await trainer.commit()
    [(path, ticket)] = trainer.tickets.list_open(trainer.market.deployment, trainer.client.address).tickets
    resuming = resume_submission(trainer.client, trainer.tickets, path, ticket, score=never_score)

    if is_recorded_by_0_12:
        path.with_suffix(".accepted").unlink()
        path.with_suffix(".forced").touch()
        assert Rule.FAILS_DRY_RUN in trainer.tickets.read_accepted(ticket)
        assert (await list_refused(resuming), await trainer.count_bonds()) == (["model-fits-in-scores"], 0)
    else:
        assert (await within(resuming)).index == 1


async def test_miss_after_a_rivals_win_names_the_rival_first(trainer):
    await trainer.record_dry_run(REWARD)
    await trainer.market.win_sealed(1, OTHER, improve(GAIN // 100))
    trainer.client = open_with_key(trainer.market, EcdsaSecretKey.from_int(0xF00))
    await trainer.market.rpc.call("anvil_setBalance", "0x" + trainer.client.address.hex(), hex(ETHER))
    with pytest.raises(Refusal) as caught:
        await trainer.submit(score=predict(Outcome.NOT_IMPROVED))
    assert caught.value.message.startswith("A rival's submission 1 has won since you started. This model earns nothing")
    assert "owner" not in caught.value.message


async def test_price_that_is_malformed_or_out_of_reach_pays_nothing(trainer):
    for price, cause in (
        (0.5, "whole number"),
        ("1", "needs a unit"),
        (1, "needs a unit"),
        ("-1 ETH", "min-reward"),
        ("2 ETH", "No win"),
    ):
        with pytest.raises(Invalid, match=cause):
            await trainer.submit(min_reward=price)
    assert await trainer.count_bonds() == 0


@on_unsealed_contracts
async def test_older_market_gets_a_plain_model_with_a_warning_and_refuses_a_price(trainer):
    with pytest.raises(Invalid, match="cannot honour"):
        await trainer.submit(min_reward="0.25 ETH")
    await trainer.submit(score=lack_sandbox)
    assert (await trainer.download(), "read it without paying" in trainer.output) == (MODEL, True)


async def test_commit_uploads_nothing_and_its_price_can_change_until_the_offer(trainer):
    index = await trainer.commit()
    _path, ticket = await find_ticket(trainer.client, trainer.tickets, 1, index)
    with pytest.raises(Retry):
        await trainer.market.artefacts.fetch(ticket.parameters_cid, max_bytes=9_999)
    assert (ticket.offer.price, await trainer.commit(min_reward=ETHER // 7)) == (REWARD // 2, index)

    await trainer.resume(index)
    await trainer.submit(min_reward=ETHER // 8)

    assert (await trainer.fetch_price(), await trainer.count_bonds()) == (ETHER // 7, 1)
    assert "keeps its earlier price" in trainer.output


async def test_another_machine_continues_after_the_operators_have_changed(trainer):
    index = await trainer.commit()
    await remove_an_operator(trainer.market)
    for score in (WINS, never_score):  # the first sends the offer, and the second finds it
        trainer.lose_machine()
        entered = await trainer.submit(score=score)
        assert (entered.index, await trainer.count_bonds()) == (index, 1)
    assert await trainer.fetch_price() == REWARD // 2
    assert open_model(await trainer.download(), entered.ticket.key) == MODEL

    await trainer.market.certify(WORSE)
    trainer.lose_machine()
    with pytest.raises(Invalid, match=r"was WORSE than the same champion.*cost you the fee"):
        await trainer.submit()


async def test_wallets_ticket_and_the_model_continue_on_another_machine(trainer):
    trainer.client = open_account(trainer.market, ACCOUNTS[CONTRIBUTOR])
    index = await trainer.commit()
    path, ticket = await find_ticket(trainer.client, trainer.tickets, 1, index)
    trainer.tickets.forget_parameters(ticket)
    path.chmod(0o644)

    with pytest.raises(Invalid, match="submit its file again"):
        await trainer.resume(index)
    (await trainer.submit(score=never_score)).end(trainer.tickets, is_final=False)
    entered = await trainer.submit(score=never_score)  # the offer is pending, so this pays no second bond

    assert (entered.ticket, await trainer.count_bonds(), stat.S_IMODE(path.stat().st_mode)) == (ticket, 1, 0o600)
    assert open_model(await trainer.download(), ticket.key) == MODEL


async def test_no_bond_is_paid_unless_the_recipients_have_a_quorum(trainer):
    market, tickets = trainer.market, trainer.tickets
    ticket = await prepare_entry(trainer.client, tickets, 1, MODEL, **UNTRIED, min_reward=0)
    payer = open_account(market, ACCOUNTS[OWNER])
    await market.rotate_signing_key(0)
    await market.governance.deregister_operator(OPERATOR_KEYS[1].operator_id)
    await market.governance.deregister_operator(OPERATOR_KEYS[2].operator_id)
    await market.governance.seal_operator_set()

    for attempt in (
        trainer.submit(score=never_score),
        resume_submission(trainer.client, tickets, tickets.path / ticket.name, ticket, score=WINS),
        pay_entry(payer, sign_entry(ACCOUNTS[CONTRIBUTOR], ticket, payer.address, tickets)),
    ):
        with pytest.raises(Invalid) as caught:
            await attempt
        assert caught.value.reason is Reason.QUORUM_UNREACHABLE
    assert await trainer.count_bonds() == 0


async def test_recipients_are_outdated_if_their_list_could_expire_before_the_offer(trainer, monkeypatch):
    reader, listed = trainer.client.reader, (await trainer.market.operator_keys.fetch_roster()).recipients
    await remove_an_operator(trainer.market)
    replaced_at = await trainer.market.tasks.fetch_block_number()
    for blocks_later, is_outdated in ((-1, False), (0, True)):

        async def fetch_later_block(_reader, blocks_later=blocks_later):
            return replaced_at + RECIPIENT_BLOCKS - TERMS.reveal_blocks + blocks_later

        monkeypatch.setattr(type(reader.tasks), "fetch_block_number", fetch_later_block)
        assert await recipients.are_outdated(reader, 1, listed) is is_outdated


async def test_wait_publishes_the_key_once_the_keepers_time_is_over(trainer):
    market, sent = trainer.market, []

    async def record(calls):
        sent.append(json.dumps([call.params for call in calls]))

    entered = await trainer.submit()
    await market.certify(improve(GAIN))
    await mine(market.rpc, KEEPER_BLOCKS - 1)
    watched = open_with_key(market, ACCOUNTS[CONTRIBUTOR], HookedRpc(market.rpc, before=record))
    assert await KeyPublisher(watched, 1, 1, entered.ticket.key).publish_if_due()
    assert entered.ticket.key.hex() not in "".join(sent)
    progress = await trainer.fetch_progress()
    assert (progress.is_finished, progress.reward.status) == (False, "awaiting_key")
    assert await fetch_withheld_rewards(watched.reader, watched.address) == [progress.reward]

    await mine(market.rpc, 1)
    await within(wait_until_settled(trainer.client, trainer.tickets, entered))

    assert (await market.reader.fetch_offer(1, 1)).key == entered.ticket.key
    assert await trainer.fetch_credit() == TERMS.bond + REWARD
    assert trainer.tickets.is_archived(entered.ticket)


async def test_wait_publishes_the_key_on_a_private_chain_that_stands_still(trainer, monkeypatch):
    monkeypatch.setattr(winner_key, "IDLE_SECONDS", 0)
    entered = await trainer.submit()
    await trainer.market.certify(improve(GAIN))
    monkeypatch.setattr(type(trainer.client.reader.network), "allows_local_gateways", False)
    assert await KeyPublisher(trainer.client, 1, 1, entered.ticket.key).publish_if_due()
    monkeypatch.setattr(type(trainer.client.reader.network), "allows_local_gateways", True)
    assert not await KeyPublisher(trainer.client, 1, 1, entered.ticket.key).publish_if_due()


async def test_undone_win_ends_the_wait_and_says_so(trainer):
    entered = await trainer.submit()
    await trainer.market.certify(improve(GAIN))
    await trainer.market.shorten_key_wait(1, 1)
    waiting = asyncio.create_task(wait_until_settled(trainer.client, trainer.tickets, entered))
    await trainer.market.owner_market.undo_win(1, 1)
    await within(waiting)
    progress = await trainer.fetch_progress()
    assert ("win was undone" in progress.explanation, progress.reward.status) == (True, "returned")
    assert (await trainer.market.reader.fetch_withheld(1, 1)).status is RewardStatus.NONE
    await trainer.assert_secret(entered)


async def test_copy_of_a_sealed_champion_is_stopped(trainer):
    await trainer.market.win_sealed(1, OTHER, improve(GAIN))
    with pytest.raises(Invalid, match="has won, and is already the champion"):
        await trainer.submit(OTHER, score=never_score)
    trainer.client = open_with_key(trainer.market, ACCOUNTS[OWNER])
    with pytest.raises(Invalid, match="already the champion, so it cannot win"):
        await trainer.submit(OTHER, score=never_score)


async def test_note_that_contains_the_key_is_not_kept(trainer):
    _path, ticket = await find_ticket(trainer.client, trainer.tickets, 1, await trainer.commit())
    await trainer.commit(note=f"my ticket: {ticket.key.hex().upper()}")
    assert (trainer.tickets.read_note(ticket), "contains a model's key" in trainer.output) == ("", True)


async def test_sponsor_pays_and_offers_for_an_author_who_has_left(trainer, tmp_path):
    market, key, path = trainer.market, EcdsaSecretKey.from_int(0xA17403), tmp_path / "entry"
    author, payer = open_with_key(market, key), trainer.client
    ticket = await prepare_entry(author, trainer.tickets, 1, MODEL, **UNTRIED, min_reward="0.25 ETH")
    content = pack_entry(sign_entry(key, ticket, payer.address, trainer.tickets))
    assert not any(secret in content for secret in (WEIGHT, ticket.key.hex().encode(), ticket.model_cid.encode()))
    path.write_bytes(content[:-1])
    with pytest.raises(Invalid, match="damaged or incomplete"):
        load_entry(path)
    path.write_bytes(content)

    assert [await within(pay_entry(payer, load_entry(path))) for _ in range(2)] == [1, 1]

    assert (await trainer.fetch_price(), open_model(await trainer.download(), ticket.key)) == (ETHER // 4, MODEL)
    await market.certify(improve(GAIN))
    await payer.market.publish_key(1, 1, ticket.key)
    assert await market.reader.fetch_credit(author.address, COIN) == REWARD
    assert await trainer.fetch_credit() == TERMS.bond


async def test_sender_of_a_signed_offer_can_neither_read_the_model_nor_change_its_price(trainer, tmp_path):
    index, path = await trainer.commit(), tmp_path / "offer"
    _path, ticket = await find_ticket(trainer.client, trainer.tickets, 1, index)
    file = trainer.tickets.find_parameters(ticket).read_bytes()
    content = pack_reveal(sign_reveal(ACCOUNTS[CONTRIBUTOR], ticket, index, file))
    assert not any(secret in content for secret in (WEIGHT, ticket.key.hex().encode(), ticket.model_cid.encode()))
    path.write_bytes(content.replace(str(REWARD // 2).encode(), b"1"))
    with pytest.raises(Invalid, match="signed by another account"):
        load_reveal(path)
    path.write_bytes(content)

    await within(send_reveal(open_account(trainer.market, ACCOUNTS[OWNER]), load_reveal(path)))

    assert (await trainer.fetch_price(), await trainer.download()) == (REWARD // 2, file)
