"""Tests that the chain waits out a full disk and a wrong clock, and reports gaps in its time."""

import pytest

from services.chain.block_loop import BlockLoop
from services.chain.outages import DAY, HOUR, ClockGuard
from services.chain.settings import Settings
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.runtime.lifecycle import Runtime

START, HASH = 10**9, "0x" + "11" * 32


class Machine(Rpc):
    """A server's two clocks, and a producer whose blocks are only timestamps."""

    def __init__(self, folder):
        self.rpc, self.times, self.now, self.uptime = self, [0], START, 0
        self.settings = Settings(data_dir=folder, chain_id=1)
        self.restart()

    def restart(self, max_outage_days=30):
        self.runtime = Runtime("chain", now_ms=lambda: self.now * 1_000)
        self.loop = BlockLoop(self, ClockGuard(max_outage_days, lambda: self.uptime), self.settings, self.runtime)

    async def call_many(self, calls):
        head = {"number": hex(len(self.times) - 1), "timestamp": hex(self.times[-1]), "hash": HASH, "parentHash": HASH}
        return [call.parse(head) for call in calls]

    async def produce(self, now_s):
        self.times.append(max(now_s, self.times[-1] + 1))

    async def step(self, seconds=4, jump=0):
        """Let time pass, and return why there is no new block."""
        self.now, self.uptime, before = self.now + seconds + jump, self.uptime + seconds, len(self.times)
        await self.loop.step()
        assert (len(self.times) > before) == self.runtime.health.is_ready == (self.loop.outage is None)
        return self.loop.outage.message if self.loop.outage else ""

    def exports(self, name, value):
        return f"chain_time_{name}_seconds {value}.0\n".encode() in self.runtime.metrics.render()


@pytest.fixture
async def machine(tmp_path):
    machine = Machine(tmp_path)
    assert not await machine.step()
    assert machine.exports("gap", 0)
    return machine


async def test_clock_jump_stops_the_chain_until_it_is_corrected(machine):
    assert "jumped forward by 48.0 hours" in await machine.step(jump=2 * DAY)
    assert "jumped forward" in await machine.step(HOUR)
    assert not await machine.step(jump=-2 * DAY)
    assert machine.times[-1] == START + HOUR + 12


async def test_restart_accepts_a_jump_and_reports_it_for_a_day(machine):
    assert await machine.step(jump=HOUR)
    machine.restart()
    for _ in range(48):
        assert not await machine.step(1_800)
        assert machine.exports("gap", HOUR + 1_804)
    for _ in range(2):
        await machine.step(1_800)
    assert machine.exports("gap", 1_800)


async def test_suspended_machine_and_small_jump_are_only_reported(machine):
    assert not await machine.step(2 * HOUR, jump=900)
    assert machine.exports("gap", 2 * HOUR + 900)


async def test_slow_clock_is_reported_and_may_be_corrected(machine):
    assert not await machine.step(jump=-DAY)
    assert machine.exports("lead", DAY - 4)
    assert not await machine.step(jump=DAY)


async def test_long_outage_needs_the_administrators_consent(machine):
    machine.restart()
    assert "60 days ahead" in await machine.step(60 * DAY)
    machine.restart(max_outage_days=60)
    assert not await machine.step()


async def test_full_disk_stops_the_chain_until_there_is_room(machine, monkeypatch):
    monkeypatch.setattr("services.chain.outages.MIN_FREE_BYTES", 2**70)
    assert "disk is full" in await machine.step()
    monkeypatch.undo()
    assert not await machine.step()
