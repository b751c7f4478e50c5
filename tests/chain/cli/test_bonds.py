"""Tests that an entrant adds a bond and has one refunded, from the command line and from Python."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import BEST, ENTRANTS, PRIZE_ARTEFACTS, PRIZE_TERMS, prepare_contest
from tests.kit.chain.market import TestMarket
from tests.kit.command_line import PASSWORD, open_api, run_command
from zarathustra.core.errors import Invalid
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.signing.keystore import KeystoreCost, save_ecdsa_keystore

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WALLET = b"\x77" * 20


async def test_best_claim_gets_further_bonds_and_the_others_are_refunded_to_a_wallet(
    anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (tmp_path / "password").write_text(PASSWORD)
    async with prepare_contest(market, tmp_path) as prepared:
        contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS).publish(PRIZE_TERMS)
        save_network(NetworkFile((anvil.url,), contest.upload_url, market.record), tmp_path / "network.json")
        for name, key in zip(("best", "second", "third"), ENTRANTS, strict=False):
            save_ecdsa_keystore(tmp_path / f"{name}.json", key, PASSWORD, cost=KeystoreCost.DEVELOPMENT)
        tickets = [await contest.register(number, BEST) for number in range(3)]
        await contest.release()
        for number, ticket in enumerate(tickets):
            await contest.claim(number, ticket, gain=3 - number)
        await contest.end_claims()
        await contest.resume(0)

        submission = open_api(tmp_path, "best").project(1).submission(2)
        await asyncio.to_thread(submission.extend, 6)
        with pytest.raises(Invalid, match="use `add_bond=True`"):
            await asyncio.to_thread(submission.extend)
        await asyncio.to_thread(submission.extend, 6, add_bond=True)
        await run_command(tmp_path, "best", "submission", "extend", "1", "2", "--add-bond")
        assert (await contest.reader.holdout.fetch_claim(1, 1)).bond == 3 * PRIZE_TERMS.bond

        await contest.verify()
        await contest.keep("settle")
        to = f"0x{WALLET.hex()}"
        assert to in (await run_command(tmp_path, "second", "submission", "refund", "1", "--to", to))[0]
        assert await asyncio.to_thread(open_api(tmp_path, "third").project(1).refund, to=to) == PRIZE_TERMS.bond
        assert await contest.reader.market.fetch_balance(WALLET) == 2 * PRIZE_TERMS.bond
