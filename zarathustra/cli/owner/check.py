"""`zarathustra project check`: validates a project and scores its baseline, before anything is paid."""

import shlex
import sys
from contextlib import redirect_stdout
from pathlib import Path

import click

from zarathustra.cli.accepting import accept_option, force_option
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
from zarathustra.cli.trust import trust_owner_option
from zarathustra.core.types import Seed
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.saved_findings import settle_accepted
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.system.sync_runner import run_interruptibly
from zarathustra.telemetry.status_line import reporting_progress

test_set_option = click.option(
    "--test-set", type=FILE, help="The hidden test set. By default FOLDER.test-set.safetensors, next to FOLDER."
)


@click.command()
@click.argument("folder", type=FOLDER)
@click.option("--seed", type=HASH, help="Try this seed first, to reproduce a failure that named it.")
@test_set_option
@accept_option
@force_option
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
    accept: tuple[str, ...] = (),
    force: bool = False,
) -> None:
    """Check the project in FOLDER as operators and contracts will, and score its baseline. Nothing is uploaded.

    Without a network, it checks everything that does not need one and lists the rest. `publish` reuses the result.
    """
    first_seed = None if seed is None else Seed(seed)
    with reporting_progress("reading the project"), redirect_stdout(sys.stderr):  # unsandboxed code may print
        project = load_project(folder, test_set)
        accepted = settle_accepted(folder, accept, force=force)
        checks = run_checks(project, network, seed=first_seed, trust_owner=trust_owner, accepted=accepted)
        report = run_interruptibly(checks)
    if as_json:
        echo_json(report.to_dict())
        return
    arguments = [str(folder), *(("--test-set", str(test_set)) if test_set else ()), *(("--force",) if force else ())]
    rows = report.describe()
    indent = max(map(len, rows)) + 2
    wrapped = {name: wrap(text, indent=indent) for name, text in rows.items()}
    echo_rows({**wrapped, "then run": f"zarathustra project publish {shlex.join(arguments)}"})
