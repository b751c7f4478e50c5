"""Measures how the private chain grows with age, beside anvil: `python -m benchmarks.private_chain [BLOCKS]`.

Both mine empty blocks as fast as they can. After each quarter, geth is killed and started again. The disk space for a
month and for ten months extends a line through the last two measurements. BLOCKS is a day's by default.
"""

import asyncio
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import psutil

from devnet.parts.anvil import Anvil
from devnet.parts.geth import find_geth
from services.chain.producer import JOURNAL_FILE, open_producer
from services.chain.settings import Settings
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.types import Address

MONTH_BLOCKS: Final = 30 * 86_400 // Settings.block_seconds
STAGES: Final = 4
MIB: Final = 1 << 20
KEPT_STATES: Final = 256  # as the test networks run anvil


class Row(NamedTuple):
    blocks: float
    geth_mib: float  # after mining a stage
    restarted_mib: float
    restart_cpu_s: float
    restart_s: float
    blocks_mib: float  # on disk: the journal, and geth's blocks, state and indexes
    other_mib: float  # on disk: write-ahead logs and recent state history, which are recycled
    anvil_mib: float


async def measure_stage(settings: Settings, anvil: Anvil, count: int, total: int) -> Row:
    async with HttpRpc([anvil.url], timeout_s=86_400) as rpc:
        await rpc.call("anvil_mine", hex(count))
    async with open_producer(settings) as producer:
        for _ in range(count):
            await producer.produce(0)
        mined_mib = _find_geth(anvil).memory_info().rss / MIB
        _find_geth(anvil).kill()
    started = time.monotonic()
    async with open_producer(settings) as producer:
        geth, seconds = _find_geth(anvil), time.monotonic() - started
        restart = geth.memory_info().rss / MIB, sum(geth.cpu_times()[:2]), seconds
        await producer.rpc.call("debug_chaindbCompact")  # as geth eventually does by itself
    sizes = {file: file.stat().st_size / MIB for file in settings.data_dir.rglob("*") if file.is_file()}
    blocks = sum(
        size
        for file, size in sizes.items()
        if file.name == JOURNAL_FILE or file.match("ancient/chain/*") or file.suffix == ".sst"
    )
    anvil_mib = psutil.Process(anvil.pid).memory_info().rss / MIB
    return Row(total, mined_mib, *restart, blocks, sum(sizes.values()) - blocks, anvil_mib)


def _find_geth(anvil: Anvil) -> psutil.Process:
    (geth,) = (child for child in psutil.Process().children() if child.pid != anvil.pid)
    return geth


async def main(blocks: int) -> None:
    """Measure and print."""
    rows, step = [], blocks // STAGES
    print("".join(f"{name:>15}" for name in Row._fields))
    with TemporaryDirectory() as folder:
        funded = (Address(b"\1" * 20),)
        settings = Settings(data_dir=Path(folder, "data"), chain_id=7, funded_accounts=funded, geth=str(find_geth()))
        async with Anvil(kept_states=KEPT_STATES, log_file=Path(folder, "anvil.log")) as anvil:
            for stage in range(1, STAGES + 1):
                rows.append(await measure_stage(settings, anvil, step, stage * step))
                print("".join(f"{value:>15,.1f}" for value in rows[-1]), flush=True)
    before, last = rows[-2:]
    for months in (1, 10):
        growth = (months * MONTH_BLOCKS - last.blocks) * (last.blocks_mib - before.blocks_mib) / step
        print(f"disk after {30 * months} days, extrapolated: {last.blocks_mib + last.other_mib + growth:,.0f} MiB")


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]) if sys.argv[1:] else 21_600))
