"""`zarathustra project release-test-set` and `leave-test-set`: publish a hidden test set, or have a relayer do so."""

import shlex
from pathlib import Path
from typing import Final

import click

from zarathustra.cli.context import FILE, ID, Account, echo_command_result, signing_options
from zarathustra.cli.output import showing_progress, wrap
from zarathustra.cli.running import act, read
from zarathustra.core.competition import Competition
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.core.types import ProjectId
from zarathustra.files.reading import read_file
from zarathustra.sdk.competitions.host.hosting import leave_test_set, release_test_set
from zarathustra.sdk.network.config import Network

CHECKING: Final = (
    "Operators first score the baseline on it. If they cannot download it, it must be released again, which --wait "
    "does for you."
)


@click.command("release-test-set")
@click.argument("project_id", type=ID)
@click.argument("file", type=FILE, required=False)
@click.option(
    "--wait", is_flag=True, help="Wait until the test set can be released, and then until operators have checked it."
)
@signing_options
def release(network: Network, account: Account, project_id: int, file: Path | None, wait: bool, as_json: bool) -> None:
    """Publish the hidden test set after the deadline, so that entrants can score their entries and claim.

    FILE is the .test-set.safetensors file that `project init` wrote. By default, the copy that `project publish` saved
    on this machine is used. Anyone who has the file can release it. Claims open once operators have downloaded and
    checked it. It is safe to run this more than once, and you must do so if they could not download it.
    """
    test_set = None if file is None else read_file(file, max_bytes=MAX_TEST_SET_BYTES)
    key = account.unlock()
    with showing_progress("waiting for the deadline, and for the operators' check" if wait else ""):
        competition = act(
            network, key, lambda client: release_test_set(client, ProjectId(project_id), test_set, wait=wait)
        )
    has_prize = read(network, lambda reader: reader.market.fetch_stored_project(ProjectId(project_id))).max_reward > 0
    rows = {
        "released": f"the test set of project {project_id}; it is public now",
        **_describe_next_step(project_id, file, competition, has_prize=has_prize),
    }
    document = {"project_id": project_id, "data": competition.data, "claims_until": competition.claims_until}
    echo_command_result({**document, "phase": competition.phase}, rows, as_json=as_json)


@click.command("leave-test-set")
@click.argument("project_id", type=ID)
@click.argument("file", type=FILE, required=False)
@signing_options
def leave(network: Network, account: Account, project_id: ProjectId, file: Path | None, as_json: bool) -> None:
    """Give the test set to the relayer that the rules name, if `project publish` could not. It is safe to repeat.

    FILE is as in `release-test-set`.
    """
    host, test_set = account.address, None if file is None else read_file(file, max_bytes=MAX_TEST_SET_BYTES)
    url = read(network, lambda reader: leave_test_set(reader, host, project_id, test_set))
    echo_command_result({"project_id": project_id, "released_by": url}, {"test set": f"kept by {url}"}, as_json=as_json)


def _describe_next_step(
    project_id: int, file: Path | None, competition: Competition, *, has_prize: bool
) -> dict[str, str]:
    if competition.is_released and not has_prize:
        return {"then run": f"zarathustra project leaderboard {project_id}"}
    if competition.is_released:
        return {
            "claims until": format_date(competition.claims_until),
            "then run": f"zarathustra project watch {project_id}",
        }
    argument = "" if file is None else f" {shlex.quote(str(file))}"
    return {
        "checking": wrap(CHECKING, indent=len("checking  ")),
        "then run": f"zarathustra project release-test-set {project_id}{argument} --wait",
    }
