"""The function that checks a project's folder before it is published."""

from collections.abc import Sequence
from os import PathLike
from pathlib import Path

from zarathustra.sdk.api.account import Zarathustra
from zarathustra.sdk.api.connection import run_sync
from zarathustra.sdk.api.default_network import find_network
from zarathustra.sdk.api.python_callers import reporting
from zarathustra.sdk.projects.saved_findings import settle_accepted
from zarathustra.sdk.publishing.check_report import CheckReport
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project


@reporting("reading the project", creates_folder=False)
def check_project(
    folder: str | PathLike[str],
    *,
    test_set: str | PathLike[str] | None = None,
    network: Zarathustra | None = None,
    trust_owner: bool = False,
    accept: Sequence[str] = (),
    force: bool = False,
) -> CheckReport:
    """Check a project as operators and contracts will, and score its baseline, as `project check` does.

    Args:
        folder: The project's folder.
        test_set: The hidden test set, if it is no longer next to the folder.
        network: The network to check against. By default that of the profile in use. Without one, the report lists
            what could not be checked.
        trust_owner: On a machine without a sandbox, run the evaluator in this process. One that `create_continuous`
            has written on this machine needs no such consent.
        accept: The ids of the rules whose findings you accept, such as "weak-baseline". The folder remembers them.
        force: Accept every objection for this call.

    Raises:
        Refusal: The checks have found errors, or objections that you have not accepted.
        Invalid: The project is unusable. The message names the cause.

    Example:
        print(zarathustra.check_project("diamonds"))
    """
    settings, connect = find_network(network)
    project = load_project(Path(folder), None if test_set is None else Path(test_set))
    accepted = settle_accepted(project.folder, accept, force=force)
    return run_sync(run_checks(project, settings, connect=connect, trust_owner=trust_owner, accepted=accepted))
