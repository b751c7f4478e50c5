"""Tests that the relayer keeps its claim alive while operators are missing or give no verdict."""

import pytest

from services.relayer.wallet import Wallet
from tests.kit.chain.competition import BEST, PRIZE_TERMS
from tests.kit.chain.market import OPERATOR_KEYS
from tests.kit.effects import Killed
from tests.kit.relayer import let_task_expire, reach_turn, register_all, run_relayer
from zarathustra.core.competition import Phase
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.relaying.responses import EntryState

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_relayer_prolongs_its_turn_while_no_task_can_open(contest):
    governance = contest.market.governance
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await reach_turn(running, contest, entrant)
        for keys in OPERATOR_KEYS[:2]:
            await governance.deregister_operator(keys.operator_id)
        await governance.seal_operator_set()
        await contest.warp(end := (await contest.fetch()).turn_until)
        await running.work()
        spent = running.relayer.context.wallet.get_spending()
        await running.work()
        assert running.relayer.context.wallet.get_spending() == spent
    competition = await contest.fetch()
    assert competition.phase is Phase.TURN
    assert competition.turn_until > end


async def test_relayer_extends_its_claim_once_and_counts_the_fee_although_it_is_killed(contest, monkeypatch):
    send = Wallet.send

    async def die_after_extending(wallet, project_id, purpose, contract, function, *arguments, **options):
        receipt = await send(wallet, project_id, purpose, contract, function, *arguments, **options)
        if function == "extend":
            raise Killed
        return receipt

    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await reach_turn(running, contest, entrant)
        await running.work()
        place = contest.project_id, (await contest.fetch()).index
        for _ in range(4):
            await let_task_expire(contest)
        with monkeypatch.context() as patch, pytest.raises(Killed):  # noqa: PT012
            patch.setattr(Wallet, "send", die_after_extending)
            await running.work()
        await running.work()
        assert await contest.reader.market.fetch_prepaid_tasks(*place) == 1
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == PRIZE_TERMS.bond + PRIZE_TERMS.fee

        for _ in range(2):  # the last free tasks
            await let_task_expire(contest)
        await running.work()
        assert running.relayer.bonds.compute_exposure(ZERO_ADDRESS) == PRIZE_TERMS.bond + 2 * PRIZE_TERMS.fee
        await contest.verify()
        await running.work()
        assert (await entrant.fetch_entry()).state is EntryState.WON
