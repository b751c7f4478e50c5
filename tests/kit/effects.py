"""Crash injection that stops a client before a durable side effect: a file change, transaction or upload.

Side effects are found automatically: an audit hook reports changes to a folder, and the client's RPC node and store are
wrapped. A test crashes at the first effect, then at the second, and so on until the work completes.
"""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.kit.simnet.connections import OperatorStore
from zarathustra.chain.nodes.answers import Call, Parse, keep
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.types import Cid
from zarathustra.store.memory import MemoryStore

CHANGES = {"os.link", "os.rename", "os.remove", "os.mkdir"}  # `sys.audit` events; file creation also counts


class Killed(BaseException):
    """Simulates `kill -9`. It is a BaseException, so that ordinary handlers do not catch it."""


class Effects:
    """Allows `allowed` side effects, then raises Killed. `is_in_flight` is set if the last was a transaction."""

    def __init__(self, allowed: int) -> None:
        self.allowed = allowed
        self.is_dead = False
        self.is_in_flight = False

    def reach(self) -> None:
        """Count a side effect that is about to happen, or raise Killed if no more are allowed."""
        self.require_life()
        self.is_dead = self.allowed == 0
        self.require_life()
        self.allowed -= 1

    def require_life(self) -> None:
        if self.is_dead:
            raise Killed


_watched: list[tuple[str, Effects]] = []


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    for folder, effects in _watched:
        is_change = event in CHANGES or (event == "open" and isinstance(arguments[2], int) and arguments[2] & 0o100)
        if is_change and str(arguments[0]).startswith(folder):
            effects.reach()


sys.addaudithook(_on_event)  # permanent, because audit hooks cannot be removed


@contextmanager
def watch_folder(folder: Path, effects: Effects) -> Iterator[None]:
    """Count every change in `folder` as a side effect."""
    _watched.append((str(folder), effects))
    try:
        yield
    finally:
        _watched.clear()


class MortalRpc(Rpc):
    """An RPC wrapper that counts transactions as side effects. The last one before the crash stays pending."""

    def __init__(self, inner: Rpc, effects: Effects) -> None:
        self._inner = inner
        self._effects = effects

    async def call(self, method: str, *params: Any, parse: Parse = keep) -> Any:
        self._effects.require_life()
        if method != "eth_sendRawTransaction":
            return await self._inner.call(method, *params, parse=parse)
        self._effects.reach()
        if self._effects.allowed == 0:
            self._effects.is_dead = self._effects.is_in_flight = True
            await self._inner.call("evm_setAutomine", False)
        answer = await self._inner.call(method, *params, parse=parse)
        self._effects.require_life()
        return answer

    async def call_many(self, calls: Sequence[Call]) -> list[Any]:
        self._effects.require_life()
        return await self._inner.call_many(calls)


class MortalStore(OperatorStore):
    """A store wrapper that counts uploads as side effects."""

    def __init__(self, shared: MemoryStore, effects: Effects) -> None:
        super().__init__(shared)
        self._effects = effects

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        self._effects.reach()
        return await super().add(data, is_pinned=is_pinned)
