"""`zarathustra project check`: validates a project and scores its baseline, before anything is paid."""

import shlex
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, redirect_stdout
from itertools import count
from pathlib import Path

import click

from zarathustra.cli.context import (
    FILE,
    FOLDER,
    HASH,
    echo_json,
    echo_rows,
    json_option,
    optional_network_option,
    wrap,
)
from zarathustra.cli.output import show_progress, showing_progress
from zarathustra.cli.trust import trust_owner_option
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.preflight import (
    OpenScorer,
    Score,
    open_jailed,
)
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.system.sync_runner import run_interruptibly

test_set_option = click.option(
    "--test-set", type=FILE, help="The hidden test set. By default FOLDER.test-set.safetensors, next to FOLDER."
)


@click.command()
@click.argument("folder", type=FOLDER)
@click.option("--seed", type=HASH, help="Try this seed first, to reproduce a failure that named it.")
@test_set_option
@trust_owner_option
@json_option
@optional_network_option
def check(
    network: Network | None,
    folder: Path,
    seed: bytes | None,
    test_set: Path | None,
    as_json: bool,
    trust_owner: bool = False,
) -> None:
    """Check the project in FOLDER as operators and contracts will, and score its baseline. Nothing is uploaded.

    Without a network, it checks everything that does not need one and lists the rest.
    """
    first_seed, scorer = None if seed is None else Seed(seed), with_scoring_progress(open_jailed)
    with showing_progress("reading the project"), redirect_stdout(sys.stderr):  # unsandboxed code may print
        project = load_project(folder, test_set)
        report = run_interruptibly(
            run_checks(
                project, network, seed=first_seed, open_scorer=scorer, progress=show_progress, trust_owner=trust_owner
            )
        )
    if as_json:
        echo_json(report.to_dict())
        return
    arguments = [str(folder), *(("--test-set", str(test_set)) if test_set else ())]
    rows = report.describe()
    indent = max(map(len, rows)) + 2
    wrapped = {name: wrap(text, indent=indent) for name, text in rows.items()}
    echo_rows({**wrapped, "then run": f"zarathustra project publish {shlex.join(arguments)}"})


def with_scoring_progress(open_scorer: OpenScorer) -> OpenScorer:
    """Wrap a scorer to show its progress. A check scores about a dozen models, and a large one takes minutes."""
    numbers, started = count(1), time.monotonic()

    @asynccontextmanager
    async def open_scorer_with_progress() -> AsyncIterator[Score]:
        async with open_scorer() as score:

            async def score_with_progress(job: ScoringJob) -> ModelRun:
                show_progress(f"evaluation {next(numbers)}  {time.monotonic() - started:.0f} s")
                return await score(job)

            try:
                yield score_with_progress
            finally:
                show_progress("")

    return open_scorer_with_progress
