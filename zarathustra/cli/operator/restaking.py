"""The --restake option, and text and JSON output for an operator's restaked stake."""

import click

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.cli.context import StrictIntRange
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.types import Wei
from zarathustra.sdk.operators.restaking import Restaking

restake_option = click.option(
    "--restake",
    "percent",
    metavar="PERCENT",
    type=StrictIntRange(1, 100),
    help="Also vote with this percentage of the stake delegated to your account in EigenLayer. It becomes slashable.",
)


def describe_restaking(
    restaking: Restaking | None, parameters: DeploymentParameters, token: Token | None = None
) -> dict[str, str]:
    """Return output rows with an operator's restaked stake and the votes that it gives."""
    if restaking is None or restaking.backed is None:
        return {}
    backed, allocation = restaking.backed, restaking.allocation
    token = token or (ETH if parameters.stake_token == ETH.address else Token(parameters.stake_token))
    stake = "unknown" if backed.stake is None else token.format(backed.stake)
    if allocation is not None and allocation.pending_change > 0:
        pending = Wei(allocation.delegated * allocation.pending_change // allocation.max_magnitude)
        stake += f" now, and {token.format(pending)} more from block {allocation.effect_block}"
    votes = token.format(backed.backing.votes)
    if (block := restaking.find_votes_block(parameters.activation_delay)) is not None:
        votes += f" now; new stake counts from the first operator set sealed after block {block}"
    account = format_address(backed.backing.account)
    return {"restaked": f"{stake} (EigenLayer account {account})", "restaked votes": votes}


def build_document(restaking: Restaking | None, parameters: DeploymentParameters) -> dict[str, object] | None:
    """Return an operator's restaked stake, pending slashes and problems as JSON values."""
    if restaking is None:
        return None
    backed = restaking.backed
    return {
        **({} if backed is None else {**vars(backed.backing), "stake": backed.stake}),
        "more_votes_from": restaking.find_votes_block(parameters.activation_delay),
        "pending_slashes": restaking.pending_slashes,
        "problems": restaking.list_problems(),
    }
