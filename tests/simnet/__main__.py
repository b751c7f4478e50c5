"""The fault simulator: `python -m tests.simnet --seed N --faults M` injects M faults and checks the invariants.

Each seed gives one scenario ("history") of up to 200 faults. Consecutive seeds run until M faults have been injected. A
seed always reproduces the same scenario, record by record. A failing scenario is shrunk to a short failing prefix, and
the report ends with the command that reproduces it. With `--competitions`, each scenario is a competition with a
hostile owner, hostile entrants and long outages. `--free-entry N` instead runs N competitions with real relayers.
`--people N` runs N histories of entrants who use the real client, and `--contributors N` of contributors.
"""

import argparse
import gc
import logging
import os
import sys
import time
from collections import Counter
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import structlog

from tests.kit.free_entry.chain import open_network
from tests.kit.free_entry.history import run_scenario
from tests.kit.free_entry.scenario import generate_scenario
from tests.kit.people.contributors import Contributors
from tests.kit.people.history import run_people
from tests.kit.people.term import Term
from tests.kit.simnet.stage import open_in_real_time
from tests.kit.simulator.campaign import describe, describe_failure, find_shortest, run_campaign
from tests.kit.simulator.history import run_history


def main() -> int:
    """Run the simulator. Returns exit status 0 if every scenario passed, and 1 otherwise."""
    parser = argparse.ArgumentParser(prog="python -m tests.simnet", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="of the first history (default: 1)")
    parser.add_argument("--faults", type=int, default=1_000, help="in all histories together (default: 1000)")
    parser.add_argument("--competitions", action="store_true", help="run competitions instead of open projects")
    parser.add_argument("--free-entry", type=int, metavar="N", help="run N histories of free entry instead")
    parser.add_argument("--people", type=int, metavar="N", help="run N histories of entrants' commands instead")
    parser.add_argument("--terms", type=int, metavar="N", help="run N terms of a teacher and her students instead")
    parser.add_argument("--contributors", type=int, metavar="N", help="run N histories of contributors instead")
    parser.add_argument("--log", default="CRITICAL", help="lowest level of the services' logs that is shown")
    arguments = parser.parse_args()
    level = logging.getLevelNamesMapping()[arguments.log.upper()]
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(level))
    gc.freeze()  # as in conftest.py
    gc.set_threshold(50_000, 20, 20)
    if arguments.free_entry is not None:
        return simulate_free_entry(range(arguments.seed, arguments.seed + arguments.free_entry))
    if arguments.people is not None:
        return simulate_people(range(arguments.seed, arguments.seed + arguments.people))
    if arguments.terms is not None:
        return simulate_people(range(arguments.seed, arguments.seed + arguments.terms), Term)
    if arguments.contributors is not None:
        return simulate_people(range(arguments.seed, arguments.seed + arguments.contributors), Contributors)
    failed = 0
    with TemporaryDirectory() as directory, open_in_real_time(Path(directory)) as stage:
        run = partial(run_history, stage)
        started = time.monotonic()
        for result in run_campaign(
            run, seed=arguments.seed, faults=arguments.faults, is_competition=arguments.competitions
        ):
            say(describe(result))
            if result.breaches:
                failed += 1
                say(describe_failure(find_shortest(run, result)))
        seconds = time.monotonic() - started
    say(f"{arguments.faults} faults in {seconds:.0f} s; histories that failed: {failed}")
    return 1 if failed else 0


def simulate_free_entry(seeds: range) -> int:
    """Run one history of free entry for each seed, and return the exit status."""
    failed, counts = [], Counter[str]()
    with TemporaryDirectory() as directory, open_network(Path(directory)) as network:
        for seed in seeds:
            result = run_scenario(network, generate_scenario(seed))
            say(str(result))
            failed += [seed] if result.breaches else []
            counts.update([result.outcome, *{f"refused at entry: {text}" for text in result.refusals}])
    say("\n".join(f"{count:5} {text}" for text, count in sorted(counts.items())))
    say(f"{len(seeds)} histories in {sum(os.times()[:4]):.0f} CPU seconds; seeds that failed: {failed or 'none'}")
    return 1 if failed else 0


def simulate_people(seeds: range, build_history: type[Term | Contributors] | None = None) -> int:
    """Run one history of people's commands for each seed, and return the exit status."""
    failed = []
    with TemporaryDirectory() as directory, open_network(Path(directory)) as network:
        for seed in seeds:
            say(str(result := run_people(network, seed, build_history)))
            failed += [seed] if result.breach else []
    say(f"{len(seeds)} histories in {sum(os.times()[:4]):.0f} CPU seconds; seeds that failed: {failed or 'none'}")
    return 1 if failed else 0


def say(text: str) -> None:
    """Print a line and flush it, so that it appears immediately even in a pipe."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
