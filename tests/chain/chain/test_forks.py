"""Projects on geth under Osaka, under Amsterdam and across the fork, with receipts that their quotes cover."""

from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from devnet.token import USDC_MIN_FEE, deploy_token, deploy_usdc, load_token_abi
from services.performer.restaking import RestakingWatcher
from tests.kit.chain.accounts import open_account
from tests.kit.chain.competition import BAD, BEST, GOOD, PRIZE_TERMS, prepare_contest
from tests.kit.chain.earlier_releases import deploy_earlier
from tests.kit.chain.gas import AMSTERDAM, OSAKA
from tests.kit.chain.geth import GENESIS_TIME, open_geth
from tests.kit.chain.market import (
    ACCOUNTS,
    BOND,
    CONTRIBUTOR,
    DEV_KEYS,
    ETHER,
    IMPROVED,
    OWNER,
    SALT,
    Verdict,
    build_parameters,
    make_params,
    make_sender,
    open_market,
)
from tests.kit.publishing import publish_project
from tests.kit.relayer import (
    BOARD_ARTEFACTS,
    RELAYER,
    add_release_key,
    finish,
    register_all,
    release_with_real_check,
    run_relayer,
)
from tests.kit.signing.join_codes import create_join_code
from zarathustra.chain.abi import GOVERNANCE, Contract, encode_arguments
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contract_releases import FIFTH, NEWEST
from zarathustra.chain.contracts import COIN, SendingContract
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.operator_sender import HoldoutCall
from zarathustra.chain.restaking.deploy import AdapterParameters, deploy_adapter
from zarathustra.chain.sending.gas_schedule import fetch_gas_schedule
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core import gas_costs as gas
from zarathustra.core.competition import Choice, Phase
from zarathustra.core.formatting.amounts import parse_amount
from zarathustra.formats.sealed_model import hash_key
from zarathustra.sdk.accounts.credits import withdraw_credit
from zarathustra.sdk.administration.founding import TEST_FUNDING
from zarathustra.sdk.audits.disputes import dispute
from zarathustra.sdk.operators.restaking import plan_restaking, restake
from zarathustra.signing.join_codes import sign_admission
from zarathustra.telemetry.metrics import Metrics

WALLET = b"\x77" * 20  # has never been used
# The blocks of a competition's steps. If the fork starts in one, that step is estimated before it, and mined after it.
REGISTERING, DEADLINE, CLAIMING = 50, 60, 90
FORKS = {"osaka": None, "amsterdam": 0, "fork at registration": REGISTERING, "fork at claim": CLAIMING}
under_both_forks = pytest.mark.parametrize("fork", ["osaka", "amsterdam"])


@pytest.fixture
def release():
    return NEWEST


@pytest.fixture
async def market(fork, release, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    # The old Holdout is too large to deploy under Amsterdam.
    fork_block = 20 if fork == "amsterdam" and release is FIFTH else FORKS[fork]
    async with open_geth(tmp_path, fork_block=fork_block) as rpc:
        owner, chain_id = make_sender(rpc, DEV_KEYS[OWNER]), rpc.chain.chain_id
        parameters = build_parameters(owner.address, claim_time_s=60, turn_time_s=60, release_time_s=60)
        if release is NEWEST:
            record = await deploy(owner, rpc, parameters, chain_id=chain_id)
        else:
            record = await deploy_earlier(owner, rpc, parameters, chain_id=chain_id, release=release)
        await rpc.mine_to(20)
        opened = open_market(rpc, record)
        async with covered_by(opened, *[gas.OPERATOR, gas.OPERATOR_KEY] * 4):
            await opened.register_operators(is_sealed=False)
        await opened.governance.seal_operator_set()
        yield opened


@asynccontextmanager
async def covered_by(market, *uses, sender=None):
    """Assert that the successful transactions in the context stay within their allowances, and not far below."""
    rpc, first = market.rpc, (await fetch_head(market.rpc)).number + 1
    yield
    used = 0
    for block in range(first, (await fetch_head(rpc)).number + 1):
        for receipt in await rpc.call("eth_getBlockReceipts", hex(block)):
            if receipt["status"] == "0x1" and (sender is None or receipt["from"] == "0x" + sender.hex()):
                used += int(receipt["gasUsed"], 16)
    allowed = (await fetch_gas_schedule(rpc)).compute_gas(*uses)
    assert allowed / 5 < used <= allowed


async def offer_usdc(market, *holders):
    usdc = await deploy_usdc(market.owner)
    await SendingContract(market.owner, market.deployment.get_market(1)).send("setToken", usdc.address, USDC_MIN_FEE)
    for holder in (market.owner.address, *holders):
        await usdc.give(holder, 10 * ETHER)
    return usdc


async def publish(prepared, token=COIN, **changes):
    contest = add_release_key(replace(prepared, artefacts=BOARD_ARTEFACTS, project_id=1))
    terms = replace(PRIZE_TERMS, token=token, deadline=GENESIS_TIME + DEADLINE, **changes)
    async with covered_by(contest.market, gas.PROJECT, gas.COMPETITION, *[gas.PAYMENT] * (token != COIN)):
        await publish_project(contest.owner, contest.artefacts, terms, test_set=contest.test_set)
    await contest.market.certify(Verdict())
    return contest


async def test_schedule_and_transfers_follow_the_fork(tmp_path):
    async with open_geth(tmp_path, fork_block=10) as rpc:
        await rpc.mine_to(9)
        assert await fetch_gas_schedule(rpc) == OSAKA
        receipt = (await make_sender(rpc, DEV_KEYS[OWNER]).send(Transaction(WALLET, b"", 5))).receipt
        assert await fetch_gas_schedule(rpc) == AMSTERDAM
        assert await rpc.w3.eth.get_balance(WALLET) == 5
        assert 200_000 < receipt.gas_used < AMSTERDAM.compute_gas(gas.ETH_TRANSFER)

        probed = compute_contract_address(compute_contract_address(bytes(20), 0), 2)  # by a call without a sender
        await rpc.chain.fund(rpc, probed, 1)
        assert await fetch_gas_schedule(rpc) == AMSTERDAM


ENTRY_COUNT = gas.GasUse(0, slots=1)  # a competition's first entry fills it, from the reserve for RELAYER_DUTIES
IN_GATE = {("amsterdam", NEWEST, "ETH"), ("fork at claim", FIFTH, "USDC")}
COMPETITIONS = [
    pytest.param(
        fork,
        release,
        currency,
        id=f"{fork}-{release.name}-{currency}",
        marks=[] if (fork, release, currency) in IN_GATE else pytest.mark.slow,
    )
    for fork in FORKS
    for release in (NEWEST, FIFTH)
    for currency in ("ETH", "USDC")
]


@pytest.mark.parametrize(("fork", "release", "currency"), COMPETITIONS)
async def test_best_free_entry_is_paid_to_a_new_wallet(market, currency, tmp_path):
    token = COIN if currency == "ETH" else (await offer_usdc(market, RELAYER)).address
    limit = "ETH=10" if token == COIN else f"0x{token.hex()}={10**13}"
    async with (
        prepare_contest(market, tmp_path, ()) as prepared,
        run_relayer(prepared, max_bonds=(limit,), deadline_margin_seconds=1) as running,
    ):
        contest = await publish(prepared, token)
        await market.rpc.mine_to(REGISTERING - 1)
        async with covered_by(market, ENTRY_COUNT, gas.BATCH, *[gas.REGISTRATION] * 3):
            entrants = await register_all(running, contest, [BAD, BEST, GOOD])
        for entrant in entrants:
            await entrant.leave_encrypted()
        await entrants[1].account.set_payee(1, WALLET, 1)
        await release_with_real_check(contest)
        await market.rpc.mine_to(CLAIMING - 1)
        async with covered_by(market, gas.RELAYER_DUTIES, sender=RELAYER):
            await running.work()
            await finish(running, contest)
    paid = await (
        market.reader.fetch_balance(WALLET) if token == COIN else fetch_token_balance(market.rpc, token, WALLET)
    )
    assert paid >= PRIZE_TERMS.guaranteed


@under_both_forks
async def test_entrant_who_pays_its_own_gas_wins_within_the_quotes(market, tmp_path):
    async with prepare_contest(market, tmp_path) as prepared:
        usdc = await offer_usdc(market, prepared.entrant(0).address)
        contest = await publish(prepared, usdc.address)
        async with covered_by(market, ENTRY_COUNT, gas.BATCH, gas.REGISTRATION):
            await contest.register(0, BEST)
        await contest.release()
        async with covered_by(market, gas.CLAIM):
            await contest.resume(0)
        await contest.end_claims()
        async with covered_by(market, gas.TURN):
            await contest.resume(0)
        async with covered_by(market, gas.TASK):
            await contest.verify()
            await market.task_sender().holdout.send(HoldoutCall(0, "settle", (1,)))
        async with covered_by(market, gas.PAYMENT):
            assert await withdraw_credit(contest.entrant(0), usdc.address, WALLET) >= PRIZE_TERMS.guaranteed


@under_both_forks
async def test_choices_stay_within_their_quotes(market, tmp_path):
    async with (
        prepare_contest(market, tmp_path, ()) as prepared,
        run_relayer(prepared, deadline_margin_seconds=1) as running,
    ):
        await publish(prepared, invited_entries=2)
        student = await running.sign_in(ACCOUNTS[CONTRIBUTOR])
        domain = student.digests.holdout_domain(1)
        admission = sign_admission(domain, create_join_code(domain, 1, ACCOUNTS[OWNER], ACCOUNTS[2]), student.account)
        async with covered_by(market, ENTRY_COUNT, *[gas.AVERAGE_CHOICE] * 5):
            for sequence in range(1, 6):
                entries = (bytes([sequence]) * 32, bytes([sequence + 1]) * 32)
                await student.choose(1, Choice(entries, sequence), admission)
                async with covered_by(market, ENTRY_COUNT, gas.FIRST_CHOICE):
                    await running.work()


@pytest.mark.parametrize(
    "fork", ["amsterdam", *(pytest.param(one, marks=pytest.mark.slow) for one in ("osaka", "fork at registration"))]
)
@pytest.mark.parametrize("release", [NEWEST, pytest.param(FIFTH, marks=pytest.mark.slow)], ids=lambda one: one.name)
async def test_continuous_project_reopens_a_task_pays_a_reward_and_overturns_another(market):
    keeper = market.task_sender(1)
    contributor = open_account(market, ACCOUNTS[CONTRIBUTOR])
    async with covered_by(market, gas.PROJECT):
        await market.owner_market.create_project(replace(make_params(), dispute_blocks=5))
    await market.certify(Verdict())
    async with covered_by(market, gas.COMMIT, gas.OPENING):
        index = await market.commit_and_reveal(1, "bafkone")
    task = await market.open_task()
    await market.rpc.mine_to(task.deadline + 1)
    await keeper.expire_task(task.task_id)
    async with covered_by(market, gas.OPENING):
        await keeper.advance(1, 1)
    async with covered_by(market, gas.TASK):
        await market.rpc.mine_to((await market.certify(IMPROVED)).block_number + 6)
        await keeper.release(1, index)
    async with covered_by(market, gas.PAYMENT):
        assert await withdraw_credit(contributor, COIN, WALLET) > make_params().bond

    index = await open_market(market.rpc, market.record).commit_and_reveal(1, "bafktwo")  # reads the nonce again
    task = await market.open_task()
    await market.certify(IMPROVED)
    await dispute(open_account(market, ACCOUNTS[CONTRIBUTOR]), 1, index)
    await market.center.resolve(task.task_id, is_overturned=True)
    assert await market.reader.fetch_stake_credit(contributor.address) > 0


@pytest.mark.parametrize("fork", ["amsterdam", pytest.param("osaka", marks=pytest.mark.slow)])
async def test_sealed_win_stays_within_its_allowances(market):
    await market.owner_market.create_project(replace(make_params(), dispute_blocks=5))
    await market.certify(Verdict())
    index = await market.contributor_market.commit(1, market.build_commitment(1, "bafksealed"), value=BOND)
    key = b"k" * 32
    async with covered_by(market, gas.OFFER):
        await market.contributor_market.offer(1, index, "bafksealed", SALT, price=1, key_hash=hash_key(key))
    async with covered_by(market, gas.TASK):
        await market.certify(IMPROVED)
        published = await market.task_sender(1).publish_key(1, index, key)
        await market.rpc.mine_to(published.block_number + 6)
        assert await market.task_sender(1).release(1, index)


@pytest.mark.parametrize("fork", ["amsterdam"])
@pytest.mark.parametrize("release", [NEWEST, FIFTH], ids=lambda one: one.name)
async def test_keeper_ends_a_competition_whose_test_set_is_withheld(market, tmp_path):
    async with prepare_contest(market, tmp_path) as prepared:
        contest = await publish(prepared, (await offer_usdc(market)).address)
        await contest.register(0, BEST)
        await contest.warp((await contest.fetch()).details.release_until)
        await market.task_sender().holdout.send(HoldoutCall(0, "skip", (1,)))
        assert (await contest.fetch()).phase is Phase.NO_WINNER


@pytest.mark.parametrize("fork", ["amsterdam"])
async def test_keeper_slashes_restaked_funds(market):
    rpc, owner, operator = market.rpc, market.owner, market.operators[0].address
    token, abi = await deploy_token(rpc, owner), load_token_abi("EigenLayerStandIn")
    address = compute_contract_address(owner.address, await owner.fetch_next_nonce())
    await owner.send(Transaction(None, abi.bytecode + encode_arguments(abi.constructor_inputs, [token.address])))
    eigenlayer = SendingContract(owner, Contract(abi, address))
    await eigenlayer.send("registerAsOperator", COIN, 0, "")
    await token.faucet.approve(address, ETHER)
    await eigenlayer.send("depositIntoStrategy", address, token.address, ETHER)
    adapter = await deploy_adapter(owner, market.deployment.governance, AdapterParameters(address, address, WALLET, ""))
    await SendingContract(owner, market.deployment.get_contract(GOVERNANCE)).send("setStakeSource", adapter)
    client = open_account(market, ACCOUNTS[OWNER])
    async with covered_by(market, gas.RESTAKING):
        await restake(client, operator, await plan_restaking(client.reader, operator, owner.address, percent=100))
    market = open_market(rpc, market.record)  # reads the nonce again
    await market.governance.seal_operator_set()

    await market.owner_market.create_project(make_params())
    task = await market.open_task()
    evaluation = (await market.build_certificate(task, Verdict())).proposal.evaluation
    votes = [market.build_signed_vote(replace(evaluation, champion_score=score)) for score in (1, 2)]
    await market.center.prove_conflict(*votes, await market.tasks.fetch_seed_header(task.seed_block))
    keeper = RestakingWatcher(rpc, market.deployment, market.task_sender(1).send_capped, Metrics("performer"))
    for _step in ("slash", "redistribute"):
        await rpc.call("anvil_mine", hex(10))
        for call in await keeper.find_slash_calls():
            await keeper.send(call)
    assert await token.faucet.fetch_balance(WALLET) > 0


@pytest.mark.slow
@pytest.mark.parametrize(("fork", "release"), [("amsterdam", NEWEST)])
async def test_relayer_with_the_funds_of_the_test_preset_gets_a_prize_paid(market, tmp_path, monkeypatch):
    monkeypatch.setattr("tests.kit.relayer.FUNDS", parse_amount(f"{TEST_FUNDING.relayer_eth} ETH"))
    settings = {name.lower(): value for name, value in TEST_FUNDING.relayer_settings.items()}
    settings |= {"max_bonds": (f"ETH={TEST_FUNDING.eth_bonds}",), "scoring_hours": 1, "deadline_margin_seconds": 1}
    prize, fee = ETHER // 100, AMSTERDAM.compute_gas(gas.TASK) * 2 * 10**9  # the default fee at 1 gwei
    amounts = {"pool": prize, "max_reward": prize, "guaranteed": prize, "fee": fee, "bond": 2 * fee, "budget": 4 * fee}
    async with prepare_contest(market, tmp_path, ()) as prepared, run_relayer(prepared, **settings) as running:
        contest = await publish(prepared, **amounts, reward_rate=1)
        (entrant,) = await register_all(running, contest, [BEST])
        await entrant.leave_encrypted()
        await entrant.account.set_payee(1, WALLET, 1)
        await release_with_real_check(contest)
        await running.work()
        await finish(running, contest)
    assert await market.reader.fetch_balance(WALLET) == prize
