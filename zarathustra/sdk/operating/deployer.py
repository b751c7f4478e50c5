"""What a deployer does: deploy all contracts, and keep the result in a file that is checked before anything is paid."""

from collections.abc import Callable, Sequence

from zarathustra.chain.deployments.deploy import Step, deploy, insist
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.fitness import TESTED_BLOCKS, validate_chain
from zarathustra.chain.nodes.rpc import HttpRpc, validate_chain_id
from zarathustra.chain.port import Receipt
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S, Sender
from zarathustra.sdk.client import log_intent
from zarathustra.sdk.files import WriteFile, reserve_file
from zarathustra.signing.keys import EcdsaSecretKey

__all__ = ["WriteFile", "deploy_contracts", "reserve_file"]  # the last was here in the first release


async def deploy_contracts(
    rpc_urls: Sequence[str],
    key: EcdsaSecretKey,
    parameters: DeploymentParameters,
    *,
    chain_id: int,
    on_step: Callable[[Step, Receipt], None],
    poll_seconds: float = DEFAULT_POLL_S,
) -> DeploymentRecord:
    """Deploy all contracts and compare them with the chain. Raises as `chain.deployments.deploy.deploy`.

    Before anything is sent, it raises Invalid(BAD_SETTING) if the node is of another chain than `chain_id`, and
    Invalid(UNFIT_CHAIN) if that chain cannot supply seeds. A new chain with too few blocks is tested again at the end.
    """
    async with HttpRpc(rpc_urls, chain_id=chain_id) as rpc:
        await validate_chain_id(rpc, chain_id)
        tested = await validate_chain(rpc)
        sender = Sender(rpc, key.reveal(), chain_id=chain_id, on_intent=log_intent, poll_s=poll_seconds)
        record = await deploy(sender, rpc, parameters, chain_id=chain_id, on_step=on_step)
        if tested < TESTED_BLOCKS:
            await insist(lambda: validate_chain(rpc))
        return record
