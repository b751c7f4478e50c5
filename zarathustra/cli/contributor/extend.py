"""`zarathustra submission extend`: prepays more evaluations for a submission that has no verdict."""

import click

from zarathustra.cli.context import ID, INDEX, Account, echo_command_result, signing_options
from zarathustra.cli.running import act
from zarathustra.core.project import MAX_TASKS
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.submissions.extending import extend


@click.command("extend")
@click.argument("project_id", type=ID)
@click.argument("index", type=INDEX)
@click.option(
    "--tasks",
    type=click.IntRange(1, MAX_TASKS),
    default=1,
    show_default=True,
    help="The number of evaluations to pay for. In a competition, each lasts a day.",
)
@click.option(
    "--add-bond",
    is_flag=True,
    help="In a competition, also pay a further bond if one is due. Each bond allows six paid evaluations. It is lost "
    "with the claim's first bond, or refunded to the account that paid that one.",
)
@signing_options
def extend_command(
    network: Network, account: Account, project_id: int, index: int, tasks: int, add_bond: bool, as_json: bool
) -> None:
    """Prepay more evaluations, so that submission INDEX does not expire while operators give no verdict.

    Each costs one fee, which the submission's author gets back unless that evaluation also expires. Every run of
    this command pays again. `submission resume --wait` does this for you, up to its --max-extensions.
    """
    place = ProjectId(project_id), SubmissionIndex(index)
    amount = act(network, account.unlock(), lambda client: extend(client, *place, tasks, may_add_bond=add_bond))
    rows = {"extended": f"submission {index} of project {project_id}", "tasks": tasks, "prepaid": amount}
    echo_command_result({"project_id": project_id, "index": index, "tasks": tasks}, rows, as_json=as_json)
