"""Entrants who use the SDK as the commands do, on a network with relayers."""

import asyncio
from collections.abc import Awaitable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, TypeVar

from tests.kit.chain.competition import Contest
from tests.kit.relayer import RunningRelayer
from zarathustra.sdk.competitions.entrant.choosing import choose_entries
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.positions import Position
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, Registered, choose_payer, enter_competition
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.signing.account_secret import derive_salt
from zarathustra.signing.ecdsa import sign_digest

T = TypeVar("T")


@dataclass(frozen=True)
class Entrants:
    """The entrants of project 1. The `registering` relayers send their registrations while an entrant waits."""

    contest: Contest
    urls: Sequence[str]
    registering: Sequence[RunningRelayer] = ()
    notices: list[Notice] = field(default_factory=list)

    @property
    def warnings(self) -> str:
        return " ".join(one.text for one in self.notices if one.is_warning)

    def open(self, number: int) -> Client:
        client = self.contest.entrant(number)
        local = {"rpc_urls": ("http://127.0.0.1",), "ipfs_api_url": "", "relayers": tuple(self.urls)}
        reader = replace(client.reader, network=replace(client.reader.network, **local))
        key = self.contest.keys[number]
        return replace(client, reader=reader, sign=partial(sign_digest, key), derive_salt=partial(derive_salt, key))

    async def fund(self, number: int, amount: int) -> None:
        await self.contest.market.rpc.call("anvil_setBalance", "0x" + self.open(number).address.hex(), hex(amount))

    async def enter(self, number: int, model: bytes, **options: Any) -> Registered:
        place = self.open(number), self.contest.tickets(number), 1
        return await self._serve(enter_competition(*place, model, EntryOptions(**options), self.notices.append))

    async def choose(self, number: int, names: Sequence[str]) -> None:
        place = self.open(number), self.contest.tickets(number), 1
        await self._serve(choose_entries(*place, names, self.notices.append))

    async def resume(self, number: int, *, is_free: bool | None = None, seconds: float = 0) -> Position:
        place = self.open(number), self.contest.tickets(number), 1
        choose_payer(*place, is_free=is_free)
        return await Entrant(*place, notify=self.notices.append).resume(seconds=seconds)

    async def _serve(self, command: Awaitable[T]) -> T:
        task = asyncio.ensure_future(command)
        while not (await asyncio.wait([task], timeout=0.05))[0]:
            for running in self.registering:
                await running.relayer.steps["registrations"]()
        return task.result()
