"""Deploy the contracts and the EigenLayer adapter, after checking the chain and the parameters."""

from collections.abc import Callable, Sequence

from zarathustra.chain import abi
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.factory import Step, insist
from zarathustra.chain.deployments.fitness import TESTED_BLOCKS, validate_chain
from zarathustra.chain.governing.administration import set_stake_source
from zarathustra.chain.nodes.rpc import HttpRpc, validate_chain_id
from zarathustra.chain.port import Receipt
from zarathustra.chain.restaking.backings import fetch_backings
from zarathustra.chain.restaking.deploy import AdapterParameters, deploy_adapter, validate_eigenlayer
from zarathustra.chain.restaking.eigenlayer import fetch_adapter
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S, Sender
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.sdk.administration.calls import PENDING, Administrator
from zarathustra.sdk.network.client import log_intent
from zarathustra.signing.keys import EcdsaSecretKey


async def deploy_contracts(
    rpc_urls: Sequence[str],
    key: EcdsaSecretKey,
    parameters: DeploymentParameters,
    *,
    chain_id: int,
    on_step: Callable[[Step, Receipt], None],
    poll_seconds: float = DEFAULT_POLL_S,
    eigenlayer: AdapterParameters | None = None,
) -> DeploymentRecord:
    """Deploy all contracts and verify them on chain. Raises Invalid if a deployment or its verification fails.

    A repeated call with the same key and parameters continues that deployment, unless somebody has started to use it.

    Before sending anything, it raises Invalid(BAD_SETTING) if the node is not on `chain_id`, and Invalid(UNFIT_CHAIN)
    if the chain cannot supply randomness for evaluation seeds. If the chain is too new to have enough blocks for the
    randomness check, that check is repeated after the deployment. The `eigenlayer` parameters are validated before
    anything is sent, but the EigenLayer adapter is deployed separately, by `find_or_deploy_adapter`.
    """
    async with HttpRpc(rpc_urls, chain_id=chain_id) as rpc:
        await validate_chain_id(rpc, chain_id)
        tested = await validate_chain(rpc)
        if eigenlayer is not None:
            await validate_eigenlayer(rpc, eigenlayer, parameters)
        sender = Sender(rpc, key.reveal(), chain_id=chain_id, on_intent=log_intent, poll_s=poll_seconds)
        record = await deploy(sender, rpc, parameters, chain_id=chain_id, on_step=on_step, may_reuse=True)
        if tested < TESTED_BLOCKS:
            await insist(lambda: validate_chain(rpc))
        return record


async def find_or_deploy_adapter(administrator: Administrator, chosen: AdapterParameters) -> tuple[Address, bool]:
    """Find or deploy the adapter contract that lets operators use stake from EigenLayer.

    Returns the adapter's address, and whether the network already uses it as its source of restaked stake. An adapter
    with the same parameters is reused if it is in use or scheduled in the timelock. Raises Invalid(BAD_SETTING) if the
    network uses a different source.
    """
    rpc, record = administrator.rpc, administrator.record
    set_stake_source(ZERO_ADDRESS).to_timelock_call(record)  # raises for the contracts of 0.1.0
    governance = record.get_contract(abi.GOVERNANCE)
    source, _ = await fetch_backings(rpc, governance, (await fetch_head(rpc)).block_hash)
    for address in [source] if source != ZERO_ADDRESS else await _list_scheduled_sources(administrator):
        adapter = await fetch_adapter(rpc, address)
        if adapter is not None and chosen.matches(adapter, governance.address):
            return address, address == source
    if source != ZERO_ADDRESS:
        advice = "remove it first with `admin set-stake-source` and the zero address"
        raise Invalid(Reason.BAD_SETTING, f"the network has another stake source: {advice}")
    await validate_eigenlayer(rpc, chosen, record.parameters)
    return await deploy_adapter(administrator.sender, governance.address, chosen), False


async def _list_scheduled_sources(administrator: Administrator) -> list[Address]:
    record = administrator.record
    if abi.TIMELOCK not in record.addresses:
        return []
    operations = await administrator.reader.fetch_operations(on_gap=lambda _: None)  # at worst, we miss another key's
    calls = [call for found in operations if found.state in PENDING for call in found.operation.calls]
    sources = {Address(call.data[-20:].rjust(20, b"\0")): call for call in calls}
    return [source for source, call in sources.items() if call == set_stake_source(source).to_timelock_call(record)]
