"""Tests for the store service's readiness check, and for how long it keeps unpinned blocks."""

import asyncio
from dataclasses import dataclass
from typing import cast

import pytest

from services.store.wiring import SHORT_BYTES, SHORT_KEEP_SECONDS, choose_keep_seconds, watch_space
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.store.space import Space


@dataclass
class FakeSpace:
    """Fake `Space` for `watch_space`, which stops the service after the first check."""

    is_full: bool
    stop: asyncio.Event
    used_bytes: int = 0
    quota_bytes: int = 100

    def free_bytes(self) -> int:
        self.stop.set()
        return 1


@pytest.mark.parametrize(("is_full", "waiting"), [(False, {}), (True, {"space": "store_full"})])
async def test_store_is_ready_only_while_it_has_free_space(is_full: bool, waiting: dict[str, str]) -> None:
    runtime = Runtime("store")
    runtime.health.wait_for("space", "starting")
    # Setting `stop` from the disk-reading thread is safe here, because nothing waits on the event yet.
    await watch_space(cast(Space, FakeSpace(is_full, runtime.stop)), runtime)
    assert runtime.health.get_unmet_conditions() == waiting


@pytest.mark.parametrize(
    ("is_full", "left", "expected"),
    [(False, 10, 3600), (False, 9, SHORT_KEEP_SECONDS), (True, 100, SHORT_KEEP_SECONDS)],
)
@pytest.mark.parametrize("unit", [1, SHORT_BYTES // 10])
def test_retention_is_shortened_when_space_is_low(is_full, left, expected, unit):
    quota = 100 * unit
    space = cast(Space, FakeSpace(is_full, asyncio.Event(), quota - left * unit, quota))
    assert choose_keep_seconds(space, 3600) == expected
