"""The fault simulator: `python -m tests.simnet --seed N --faults M` injects M faults and checks the invariants.

Each seed gives one scenario ("history") of up to 200 faults. Consecutive seeds run until M faults have been injected. A
seed always reproduces the same scenario, record by record. A failing scenario is shrunk to a short failing prefix, and
the report ends with the command that reproduces it. With `--competitions`, each scenario is a competition with a
hostile owner, hostile entrants and long outages.
"""

import argparse
import gc
import logging
import sys
import time
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import structlog

from tests.kit.simnet.stage import open_in_real_time
from tests.kit.simulator.campaign import describe, describe_failure, find_shortest, run_campaign
from tests.kit.simulator.history import run_history


def main() -> int:
    """Run the simulator. Returns exit status 0 if every scenario passed, and 1 otherwise."""
    parser = argparse.ArgumentParser(prog="python -m tests.simnet", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="of the first history (default: 1)")
    parser.add_argument("--faults", type=int, default=1_000, help="in all histories together (default: 1000)")
    parser.add_argument("--competitions", action="store_true", help="run competitions instead of open projects")
    parser.add_argument("--log", default="CRITICAL", help="lowest level of the services' logs that is shown")
    arguments = parser.parse_args()
    level = logging.getLevelNamesMapping()[arguments.log.upper()]
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(level))
    gc.freeze()  # as in conftest.py
    gc.set_threshold(50_000, 20, 20)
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


def say(text: str) -> None:
    """Print a line and flush it, so that it appears immediately even in a pipe."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
