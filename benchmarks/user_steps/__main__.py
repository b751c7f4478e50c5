"""Times each step that a user waits for, in Python, as a command and on the website: `python -m benchmarks.user_steps`

A continuous project and a table competition go from their creation to an export, at two sizes, once in Python and once
as commands. The network is anvil with a store, an upload service, two relayers and a portal. It has no operators, so
`submit` ends with the offer or the entry.

All figures are CPU seconds of a user's processes, with one thread for each library. A command includes starting Python
and its imports, so its peer is the peer's step plus the peer's imports. In Python, each role has one session, whose
first step to need a module pays for importing it.
"""

import argparse
import asyncio
from collections.abc import Iterable, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.user_steps import website
from benchmarks.user_steps.continuous import CONTINUOUS
from benchmarks.user_steps.network import LocalNetwork, open_network
from benchmarks.user_steps.programs import run_commands, run_peers, run_session
from benchmarks.user_steps.table import TABLE
from benchmarks.user_steps.workloads import IMPORTS, Workload
from zarathustra.telemetry.log import configure_logging

SCALES: Final = (1, 10)
WORKLOADS: Final = {"continuous": CONTINUOUS, "table": TABLE}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--scale", type=int, nargs="+", default=SCALES, help="multiples of the small inputs")
    parser.add_argument("--kind", choices=WORKLOADS, nargs="+", default=list(WORKLOADS))
    arguments = parser.parse_args()
    configure_logging("benchmark", level="ERROR")
    for scale in arguments.scale:
        with TemporaryDirectory() as folder:
            asyncio.run(compare_all([WORKLOADS[kind] for kind in arguments.kind], scale, Path(folder)))


async def compare_all(workloads: list[Workload], scale: int, folder: Path) -> None:
    predictions = website.write_predictions(folder, scale)
    async with open_network(folder, predictions.draft) as network:
        projects = [await compare(workload, scale, network) for workload in workloads]
        async with network.services.open_scene(public_upload_url=network.services.contest.upload_url) as scene:
            for workload, (project_id, files) in zip(workloads, projects, strict=True):
                await website.time_project(scene, project_id, workload.downloads)
                if workload.wallet_entry:
                    await website.time_wallet_entry(scene, project_id, files / workload.wallet_entry)
            await website.time_entry(scene, predictions)


async def compare(workload: Workload, scale: int, network: LocalNetwork) -> tuple[int, Path]:
    """Print a workload's times beside those of the user's own library. Return the last project's id and files."""
    names = [IMPORTS, *(step.name for step in workload.owner_steps + workload.list_contributor_steps(0))]
    for seed, (label, run) in enumerate({"Python": run_session, "command": run_commands}.items()):
        folder = network.create_folder()
        size = await asyncio.to_thread(workload.write_inputs, folder, scale, seed)
        if seed == 0:
            print_row(f"\n{size}\n{'':<10}", names)
            print_seconds("peer", names, await run_peers(folder, workload))
        owner, contributor = await network.create_owner(folder), await network.create_contributor(folder, workload)
        seconds = await run(owner, workload, workload.owner_steps)
        project_id = await network.open_project()
        seconds |= await run(contributor, workload, workload.list_contributor_steps(project_id))
        await network.settle_tasks()
        print_seconds(label, names, seconds)
    return project_id, folder


def print_seconds(label: str, names: Iterable[str], seconds: Mapping[str, float]) -> None:
    print_row(label, (f"{seconds[name]:.2f}" if name in seconds else "" for name in names))


def print_row(label: str, cells: Iterable[str]) -> None:
    print(f"{label:<10}{''.join(f'{cell:>9}' for cell in cells)}", flush=True)


if __name__ == "__main__":
    main()
