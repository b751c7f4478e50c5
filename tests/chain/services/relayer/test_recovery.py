"""Tests that the best entry is paid despite stalls, pauses, lost disks, other payers and an upgrade."""

import shutil
import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.token import deploy_usdc
from services.relayer.database import FILE_NAME
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_TERMS
from tests.kit.chain.market import ETHER, SALT
from tests.kit.relayer import (
    RELAYER,
    FreeEntrant,
    fetch_balance,
    finish,
    register_all,
    release_with_real_check,
    run_relayer,
)
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.contract_releases import FOURTH
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.relaying.responses import EntryState

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WALLET = Address(b"\x77" * 20)
SCHEMA_1 = Path(__file__).parents[3] / "unit/services/relayer/schema_1.sql"


async def test_bonds_move_to_better_models_and_beaten_ones_are_deleted(contest):
    async with run_relayer(contest) as running:
        entrants = await register_all(
            running, contest, [square_parameters(noise=step / 10) for step in range(6, 0, -1)]
        )
        await release_with_real_check(contest)
        for entrant in entrants:
            await entrant.leave_model()
            await running.work()
        assert [(await one.fetch_entry()).state for one in entrants] == [EntryState.SCORED] * 4 + [
            EntryState.CLAIMED
        ] * 2
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == 2 * PRIZE_TERMS.bond
        assert running.relayer.context.database.count_stored_bytes() == 4 * len(BEST)


async def test_another_payers_claim_is_not_the_relayers_but_its_prize_goes_to_the_payee(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST], ENTRANTS[:1])
        await entrant.leave_model()
        await entrant.account.set_payee(1, WALLET, 1)
        await release_with_real_check(contest)
        await running.relayer.steps["scoring"]()
        holdout, gain = contest.entrant(0).holdout, (await entrant.fetch_entry()).gain
        await holdout.claim(1, entrant.commitment, gain, value=PRIZE_TERMS.bond)
        assert (await entrant.fetch_entry()).state is EntryState.SCORED
        await running.work()
        assert [claim.payer for claim in await contest.reader.holdout.fetch_claims(1)] == [entrant.address, RELAYER]
        await contest.end_claims()
        await holdout.enter_and_reveal(1, await contest.market.artefacts.add(BEST), SALT)
        await contest.verify()
        await contest.keep("settle")
        await running.work()
        assert (await entrant.fetch_entry()).state is EntryState.WON
    assert await fetch_balance(contest, WALLET) > 0


async def test_model_is_scored_after_a_stall_and_revealed_after_a_lost_disk(contest):
    async def stall(_request):
        raise Retry(Reason.TIMEOUT, "too slow")

    async with run_relayer(contest, evaluator=stall) as running:
        entrant, _kept_at_home = await register_all(running, contest, [BEST, GOOD], ENTRANTS[:1] * 2)
        running.subscribe(entrant)
        await entrant.leave_model()
        await release_with_real_check(contest)
        await running.work()
        assert "ClaimsOpen" in running.list_messages(entrant.address)
    await contest.warp((await contest.fetch()).claims_until - 100)
    async with run_relayer(contest) as running:
        await running.work()
    await contest.end_claims()
    shutil.rmtree(contest.folder / "relayer")
    async with run_relayer(contest) as running:
        await FreeEntrant(await running.sign_in(ENTRANTS[0]), 1, BEST).leave_model()
        await finish(running, contest)
    assert (await contest.fetch()).phase is Phase.WON


@pytest.mark.parametrize("market", [FOURTH], indirect=True)
async def test_claim_and_withdrawal_wait_for_a_paused_token_on_an_earlier_market(prepared, market):
    usdc = await deploy_usdc(market.owner)
    for account in (market.owner.address, RELAYER):
        await usdc.give(account, 100 * ETHER)
    await SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION)).send(
        "setToken", usdc.address, 1
    )
    contest = await prepared.publish(replace(PRIZE_TERMS, token=usdc.address))

    async def work_through_a_pause() -> None:
        for is_paused in (True, False):
            await usdc.set_paused(is_paused)
            await running.work()

    async with run_relayer(contest, max_bonds=(f"0x{usdc.address.hex()}={2 * PRIZE_TERMS.bond // 10**6}",)) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await entrant.leave_model()
        await entrant.account.withdraw(1, WALLET, now=2**33, token=usdc.address)
        await release_with_real_check(contest)
        await work_through_a_pause()
        await contest.end_claims()  # the only bond did not wait, because no other model could come
        await running.work()
        await contest.verify()
        await contest.keep("settle")
        await work_through_a_pause()
    assert await fetch_token_balance(market.rpc, usdc.address, WALLET) > 0


def write_version_1(folder: Path) -> Path:
    """Copy a database into the tables of release 0.4.0, with a withdrawal that it gave up. Return the new folder."""
    (copy := folder.with_name("version 1")).mkdir()
    with closing(sqlite3.connect(copy / FILE_NAME)) as old, old:
        old.executescript(SCHEMA_1.read_text())
        old.execute("ATTACH ? AS new", [str(folder / FILE_NAME)])
        for table in ("identity", "competitions", "files", "entries", "models", "withdrawals"):
            columns = ", ".join(row[1] for row in old.execute(f"PRAGMA main.table_info({table})"))
            old.execute(f"INSERT INTO main.{table} SELECT {columns} FROM new.{table}")  # noqa: S608
        old.execute("UPDATE main.withdrawals SET state = 'failed'")
    return copy


@pytest.mark.parametrize("market", [FOURTH], indirect=True)
async def test_competition_in_a_database_of_version_1_goes_on_to_its_payout(contest):
    async with run_relayer(contest) as running:
        good, best = await register_all(running, contest, [GOOD, BEST])
        await good.leave_model()
        await release_with_real_check(contest)
        await running.work()
        await best.leave_model()
        await best.account.withdraw(1, WALLET, now=2**33)
    async with run_relayer(contest, data_dir=write_version_1(contest.folder / "relayer")) as running:
        await running.work()
        await finish(running, contest)
    assert [claim.bond for claim in await contest.reader.holdout.fetch_claims(1)] == [0, 0]
    assert await fetch_balance(contest, WALLET) > 0


async def test_stale_entry_and_baseline_score_from_a_lagging_node_are_read_again(contest):
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await entrant.leave_model()
        await release_with_real_check(contest)
        chain = running.relayer.context.chain

        async def lag_once(_snapshot):
            del chain.fetch_baseline_score
            return 0

        async def miss_once(project_id, account, _commitment):
            del chain.holdout.fetch_entry
            return await chain.holdout.fetch_entry(project_id, account, bytes(32))

        chain.fetch_baseline_score, chain.holdout.fetch_entry = lag_once, miss_once
        await running.work()
        await running.work()
        await contest.warp((await chain.fetch(1)).now + 10)
        await running.work()
        assert (await entrant.fetch_entry()).state is EntryState.CLAIMED
