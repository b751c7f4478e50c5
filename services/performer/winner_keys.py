"""Finds the keeper's calls for sealed models that have won: `publishKey`, or `undoWin` if no key has come.

A key is read from our own copy in the winner's file, so a restart loses nothing, and any recipient can publish it. The
RPC node sees a key as soon as the call is simulated, so views alone decide whether the call is safe.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from zarathustra.chain.awaited_keys import Place
from zarathustra.chain.port import Receipt, TaskSender
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.sealing import KeylessWin
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex
from zarathustra.formats.release_key import KeyPair
from zarathustra.formats.sealed_model import find_model_key, hash_key
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.sealed_models import fetch_header
from zarathustra.store.port import ArtefactSource
from zarathustra.system.tasks import cancel_all
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

KEY_EVENTS: Final = frozenset({"KeyAwaited", "KeyPublished", "WinUndone"})  # these change which calls are due


class Wins(Protocol):
    """Interface for reading the wins that await their keys. Implemented by `chain.awaited_keys.KeylessWins`."""

    async def fetch_all(self) -> Sequence[KeylessWin]: ...

    async def fetch(self, project_id: ProjectId, index: SubmissionIndex) -> KeylessWin | None: ...


class Models(Protocol):
    """Interface for finding a submission's file. Implemented by `chain.market.MarketReader`."""

    async def fetch_parameters_cid(self, project_id: ProjectId, index: SubmissionIndex) -> Cid: ...


@dataclass(frozen=True)
class WinnerKeyPorts:
    """The dependencies of `WinnerKeys`. `own` is this operator's key for sealed models."""

    wins: Wins
    models: Models
    artefacts: ArtefactSource
    clock: BlockClock
    sender: TaskSender
    own: KeyPair
    confirmations: int


class WinnerKeys:
    """Tracks the wins without a key. Files are read in the background, because a slow one must not delay the keeper."""

    def __init__(self, ports: WinnerKeyPorts, metrics: Metrics) -> None:
        self._ports = ports
        self._wins: list[KeylessWin] = []
        self._unplanned: list[KeylessWin] = []  # each read of the wins leads to at most one call for each
        self._keys: dict[tuple[ProjectId, SubmissionIndex, bytes], asyncio.Task[bytes | None]] = {}
        self._is_outdated = True
        self._read_at = 0
        self._log = get_logger(component="keeper")
        metrics.gauge("keyless_win_blocks", "Blocks for which the oldest win has waited for its key").set_function(
            lambda: max((ports.clock.latest - win.won_at for win in self._wins), default=0)
        )

    @property
    def is_busy(self) -> bool:
        """Whether a call may fall due within a few blocks, without a further event."""
        return self._is_outdated or bool(self._unplanned)

    def note_change(self) -> None:
        """Have the next `find_due` read the wins again."""
        self._is_outdated = True

    async def find_due(self, *, max_age: int) -> tuple[list[Place], list[Place]]:
        """Return the wins whose keys we can publish, and those to undo. Raises Retry if no node responds.

        The wins are read again after `max_age` blocks, which also repeats the calls and downloads that failed.
        """
        head, confirmations = self._ports.clock.head, self._ports.confirmations
        if self._is_outdated or head >= self._read_at + max_age:
            await self._refresh()
            self._read_at = head
        to_publish, to_undo, waiting = list[Place](), list[Place](), list[KeylessWin]()
        for win in self._unplanned:
            if win.is_undoable:
                to_undo.append((win.project_id, win.index))
            elif head < win.won_at + confirmations or not self._keys[_identify(win)].done():
                waiting.append(win)
            elif self._get_key(win) is not None:
                to_publish.append((win.project_id, win.index))
        self._unplanned = waiting
        return to_publish, to_undo

    async def publish(self, project_id: ProjectId, index: SubmissionIndex) -> Receipt | None:
        """Publish a key if its win still stands. Return None if it is not safe, or needless."""
        win = await self._ports.wins.fetch(project_id, index)
        if win is None:
            return None
        if not win.is_publishable(confirmations=self._ports.confirmations):
            self._is_outdated |= win.is_publishable(confirmations=0)  # our node lags, or a reorg has moved the win
            return None
        key = self._get_key(win)
        return None if key is None else await self._ports.sender.publish_key(project_id, index, key)

    async def stand_by(self) -> None:
        """Forget all wins and keys, because another replica takes over."""
        loading, self._keys, self._wins, self._unplanned = list(self._keys.values()), {}, [], []
        self._is_outdated = True
        await cancel_all(loading)

    async def _refresh(self) -> None:
        self._wins = list(await self._ports.wins.fetch_all())
        self._unplanned, self._is_outdated = list(self._wins), False
        known, self._keys = self._keys, {}
        for win in self._wins:
            loading = known.pop(_identify(win), None)
            if loading is None or _has_failed(loading):
                loading = asyncio.create_task(self._load_key(win))
            self._keys[_identify(win)] = loading
        await cancel_all(known.values())

    def _get_key(self, win: KeylessWin) -> bytes | None:
        loading = self._keys.get(_identify(win))
        if loading is None or not loading.done() or _has_failed(loading):
            return None
        return loading.result()

    async def _load_key(self, win: KeylessWin) -> bytes | None:
        """Return our copy of a winner's key, or None if its file was not sealed for us."""
        ports = self._ports
        try:
            cid = await ports.models.fetch_parameters_cid(win.project_id, win.index)
            size = await ports.artefacts.prepare(cid, max_bytes=MAX_ARTEFACT_BYTES)
            start = await fetch_header(ports.artefacts, cid, size=size, limit=MAX_ARTEFACT_BYTES)
            key = find_model_key(start, ports.own)
        except (Retry, Invalid) as error:
            self._log.warning("Winner's key not read", project_id=win.project_id, index=win.index, error=str(error))
            raise
        return key if key is not None and hash_key(key) == win.key_hash else None


def _has_failed(loading: asyncio.Task[bytes | None]) -> bool:
    return loading.done() and isinstance(loading.exception(), Retry | Invalid)


def _identify(win: KeylessWin) -> tuple[ProjectId, SubmissionIndex, bytes]:
    """Return what identifies a winner's key. After a reorg, the same index can belong to another model."""
    return win.project_id, win.index, win.key_hash
