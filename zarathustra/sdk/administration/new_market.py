"""Gives a network the newest market in one step, if one key administers it, as on one server and on test networks."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from zarathustra.chain import abi
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.contract_releases import NEWEST, RELEASES, Release
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy import (
    add_operator_keys,
    deploy_market,
    fetch_market_plan,
    validate_takes_markets,
)
from zarathustra.chain.deployments.deployment import MAX_MARKET, DeploymentRecord, dump_record
from zarathustra.chain.deployments.factory import fetch_attempts
from zarathustra.chain.deposits import fetch_market_tokens, fetch_min_fee
from zarathustra.chain.governing.administration import admit_market
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_keys import OperatorKeysContract, OperatorKeysReader, get_key_domain
from zarathustra.chain.port import Deployment
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S
from zarathustra.core.errors import Invalid
from zarathustra.core.project import PROJECTS_OF_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.sdk.administration.calls import Administrator, open_administrator, perform_and_wait
from zarathustra.sdk.network.config import NetworkFile, dump_network
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.operator_key import sign_operator_key


async def add_newest_market(
    file: NetworkFile,
    key: EcdsaSecretKey,
    *,
    signing_keys: Sequence[EcdsaSecretKey] = (),
    save: Callable[[DeploymentRecord], None] = lambda _record: None,
    poll_seconds: float = DEFAULT_POLL_S,
) -> DeploymentRecord:
    """Deploy and admit a market of the newest contracts, unless the network has one, and return its deployment.

    The operators with these `signing_keys` get their keys for sealed models published. If that gives no quorum, the
    function raises Invalid(BAD_SETTING) before it deploys the market. `save` gets the deployment in both cases,
    because other operators can publish their keys only once they know OperatorKeys.

    The chain is the only record of the progress, so a repeated call sends only the missing transactions.
    """
    record = file.record
    async with open_administrator(file, key, poll_seconds=poll_seconds) as administrator:
        if not await _has_admitted_newest_market(administrator):
            record = await _publish_keys(administrator, signing_keys)
            try:
                await validate_recipients(administrator.rpc, record.deployment)
            except Invalid:
                save(record)
                raise
            record = await _deploy_and_admit(administrator, record, poll_seconds)
    save(record)
    return record


async def validate_recipients(rpc: Rpc, deployment: Deployment) -> None:
    """Raise Invalid(BAD_SETTING) if too few operators could read a sealed model to give it a verdict."""
    roster = await OperatorKeysReader(rpc, deployment).fetch_roster()
    if roster.missing and not roster.has_quorum():
        operators = ", ".join(format_address(Address(operator)) for operator in roster.missing)
        raise Invalid(
            Reason.BAD_SETTING,
            "the new market is not admitted, because too few operators have published a key for sealed models. These "
            f"have none: {operators}. Each must upgrade, and restart its services with the network's current "
            "deployment.json, which publishes its key. Then repeat this step",
        ).with_own_remedy()


async def _has_admitted_newest_market(administrator: Administrator) -> bool:
    record = administrator.record
    if not has_market_since(record, NEWEST):
        return False
    return not record.markets or await _fetch_admitted(administrator, record.markets[-1].number) != ZERO_ADDRESS


async def _publish_keys(administrator: Administrator, signing_keys: Sequence[EcdsaSecretKey]) -> DeploymentRecord:
    validate_takes_markets(administrator.record)
    record = await add_operator_keys(administrator.sender, administrator.rpc, administrator.record)
    contract = OperatorKeysContract(administrator.sender, record.deployment)
    for signing_key in signing_keys:
        public = derive_operator_key(signing_key.reveal()).public
        await contract.publish(sign_operator_key(signing_key, get_key_domain(record.deployment), public))
    return record


async def _deploy_and_admit(
    administrator: Administrator, record: DeploymentRecord, poll_seconds: float
) -> DeploymentRecord:
    if not has_market_since(record, NEWEST):
        tokens = await _fetch_allowed_tokens(administrator)
        number = await _choose_number(administrator, tokens)
        record = await deploy_market(administrator.sender, administrator.rpc, record, number, tokens=tokens)
    market = record.markets[-1]
    if await _fetch_admitted(administrator, market.number) == ZERO_ADDRESS:
        admission = admit_market(market.number, market.addresses[abi.AVS_LOGIC])
        await perform_and_wait(administrator, [admission], poll_seconds=poll_seconds)
    return record


def has_market_since(record: DeploymentRecord, release: Release) -> bool:
    """Return whether new projects go to a market of this release of the contracts, or of a later one."""
    newest = record.find_release_of(record.markets[-1]) if record.markets else record.release
    return RELEASES.index(newest) >= RELEASES.index(release)


def build_changed_files(published: NetworkFile, record: DeploymentRecord) -> dict[str, str]:
    """Return the names and texts of the files that announce `record`, in the order in which to write them.

    The network file is last, because nobody may publish in a market that the services do not know.
    """
    if published.record == record:
        return {}
    return {
        "deployment.json": dump_record(record),
        "network.json": dump_network(replace(published, record=record)),
    }


async def _fetch_allowed_tokens(administrator: Administrator) -> list[Address]:
    """Return the tokens that new projects can pay in. The network file need not name them all."""
    rpc, market = administrator.rpc, administrator.record.deployment.get_newest_market()
    return [token for token in await fetch_market_tokens(rpc, market) if await fetch_min_fee(rpc, market, token)]


async def _choose_number(administrator: Administrator, tokens: list[Address]) -> int:
    """Return the next number that is free, or under which an interrupted run has admitted this very market.

    An admission is permanent. If the minimum fees have changed since such a run, its market is left unused.
    """
    rpc, record = administrator.rpc, administrator.record
    for number in range(record.deployment.newest_market + 1, MAX_MARKET + 1):
        admitted = await _fetch_admitted(administrator, number)
        if admitted == ZERO_ADDRESS:
            return number
        plan = await fetch_market_plan(rpc, record, number, tokens)
        furthest, *_ = await fetch_attempts(rpc, administrator.sender.address, plan)
        if furthest.addresses[abi.MODEL_SUBMISSION] == admitted:
            return number
    raise Invalid(Reason.BAD_SETTING, f"the network has used the last market number, {MAX_MARKET}")


async def _fetch_admitted(administrator: Administrator, number: int) -> Address:
    """Return the address of the market that was admitted under a number, or zero."""
    center = administrator.record.get_contract(abi.ATTESTATION_CENTER)
    view = ViewCall(center, "marketOf", (number * PROJECTS_OF_MARKET,))
    return Address(view.parse(await fetch_view(administrator.rpc, view))[0])
