"""The fixture `world`: a competition with any number of relayers."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from typing import Any

import pytest
import pytest_asyncio

from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import TestMarket
from tests.kit.entrants import Entrants
from tests.kit.relayer import RunningRelayer, add_release_key, run_relayer
from zarathustra.chain.contract_releases import FOURTH, NEWEST
from zarathustra.core.competition import Phase
from zarathustra.sdk.competitions.entrant import registrar
from zarathustra.signing.keys import EcdsaSecretKey

WALLET = b"\x77" * 20
PAY_TO = {"pay_to": WALLET, "must_encrypt": True}
on_both_markets = pytest.mark.parametrize("market", [NEWEST, FOURTH], ids=["newest", "0.4.0"], indirect=True)


@dataclass
class World:
    """A competition whose relayers claim and reveal only when the test lets them work."""

    contest: Contest
    stack: AsyncExitStack
    started: int = 0

    async def start_relayer(self, **changes: Any) -> RunningRelayer:
        self.started += 1
        own = {
            "key": EcdsaSecretKey.from_int(0x7E00 + self.started),
            "data_dir": self.contest.folder / f"relayer {self.started}",
        }
        return await self.stack.enter_async_context(run_relayer(self.contest, **(own | changes)))

    def list_on_network(self, *relayers: RunningRelayer) -> Entrants:
        return Entrants(self.contest, [one.url for one in relayers], relayers)

    async def finish(self, honest: RunningRelayer) -> None:
        """Close the claims, and skip every turn that the honest relayer does not take."""
        contest = self.contest
        await honest.work()
        await contest.end_claims()
        while not (await contest.fetch()).phase.is_over:
            await honest.work()
            await (contest.skip() if (await contest.fetch()).phase is Phase.TURN else self.verify())
        await honest.work()

    async def verify(self) -> None:
        await self.contest.verify()
        await self.contest.keep("settle")

    async def is_paid(self, wallet: bytes = WALLET) -> bool:
        return await self.contest.reader.market.fetch_balance(wallet) >= PRIZE_TERMS.guaranteed


@pytest_asyncio.fixture
async def world(market: TestMarket, tmp_path, monkeypatch, request) -> AsyncIterator[World]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(registrar, "POLL_SECONDS", 0.05)
    async with prepare_contest(market, tmp_path) as prepared, AsyncExitStack() as stack:
        contest = replace(prepared, artefacts=PRIZE_ARTEFACTS)
        contest = contest if hasattr(request, "param") else add_release_key(contest)
        yield World(await contest.publish(PRIZE_TERMS), stack)
