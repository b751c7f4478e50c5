"""Compares what an attacker pays with the harm that it does to others: `python -m benchmarks.stranger`.

A contributor submits to a simulated network of three operators, while an attacker floods every slot, queue and read
that it can reach. Gas is measured on the real contracts on anvil. Requests to the victims' RPC nodes are converted to
gas with `REQUEST_GAS`.
"""

import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.stage import Stage, open_in_real_time
from tests.kit.simnet.stranger import Bill, Disturb, flood_as_operator, flood_bus, open_projects, play
from tests.kit.simulated_time import simulate
from zarathustra.telemetry.log import configure_logging

ATTACKS: Final[Mapping[str, Disturb]] = {
    "projects whose files are nowhere": open_projects,
    "records of a key in no set": flood_bus,
    "useless votes of a listed operator": flood_as_operator,
}


def run(stage: Stage, disturb: Disturb | None = None) -> Bill:
    """Run one scenario in simulated time, and return what each side paid."""

    async def play_once() -> Bill:
        async with open_simnet(stage) as net:
            return await play(net, disturb)

    return simulate(play_once())


def main() -> None:
    configure_logging("benchmark", level="ERROR")
    with tempfile.TemporaryDirectory() as folder, open_in_real_time(Path(folder)) as stage:
        undisturbed = run(stage)
        print(f"undisturbed: settled after {undisturbed.waited_blocks} blocks")
        for name, disturb in ATTACKS.items():
            bill = run(stage, disturb)
            paid, harm = bill.strangers_gas, bill.compute_harm(undisturbed)
            ratio = f"{paid / max(1, harm):,.0f} to 1" if paid else "on the bus it pays nothing"
            print(f"{name}: {bill.waited_blocks} blocks; pays {paid:,} gas, others {harm:,} more: {ratio}", flush=True)


if __name__ == "__main__":
    main()
