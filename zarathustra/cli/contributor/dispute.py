"""`zarathustra submission dispute`: asks the network's resolver to review a verdict."""

import click

from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.cli.administrator.results import echo_receipt
from zarathustra.cli.context import ID, INDEX, Account, signing_options
from zarathustra.cli.help_layout import CitingCommand
from zarathustra.cli.running import act
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.types import ProjectId, SubmissionIndex, TaskId, Wei
from zarathustra.sdk.audits.disputes import fetch_disputable
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.config import Network


@click.command(cls=CitingCommand)
@click.argument("project_id", type=ID)
@click.argument("index", type=INDEX)
@signing_options
def dispute(network: Network, account: Account, project_id: int, index: int, as_json: bool) -> None:
    """Dispute the verdict that made submission INDEX the champion. This costs a bond, which the network sets.

    You can dispute only while the reward is withheld. First check the verdict as docs/guides/disputes.md describes. If
    the resolver overturns it, you get the bond back with a reward, and the operators that signed it are slashed. In a
    competition, the claim then loses its bond and the whole prize, and the next claim gets its turn. If the verdict
    stands, the submission's author gets your bond.
    """

    async def send_dispute(client: Client) -> tuple[Receipt, TaskId, Wei]:
        task_id, bond = await fetch_disputable(client.reader, ProjectId(project_id), SubmissionIndex(index))
        return await client.center.dispute(task_id, bond=bond), task_id, bond

    receipt, task_id, bond = act(network, account.unlock(), send_dispute)
    rows = {
        "disputed": f"submission {index} of project {project_id}",
        "task": format_data(task_id),
        "bond": format_ether(bond),
    }
    echo_receipt(receipt, rows, as_json=as_json)
