"""Funds and registers a new operator. Progress is read from the chain, so every step is safe to repeat."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.chain.contracts import COIN
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.gas_quotes import fetch_max_cost
from zarathustra.chain.governing.administration import STAKE, fetch_settings
from zarathustra.chain.standing import fetch_is_admitted, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core import gas_costs
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import WEI_PER_ETHER, format_ether
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Slot, Wei
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.restaking import RestakePlan, plan_restaking
from zarathustra.sdk.operators.transactions import consent_to_owner, publish_operator_key, register_operator
from zarathustra.signing.backends import FAST, load_backend

CENT: Final = WEI_PER_ETHER // 100


@dataclass(frozen=True)
class Costs:
    """The amounts that remain to be paid to set up an operator.

    `stake` is 0 once the operator is registered. `transfers` is the ETH to send to each of the operator's accounts for
    gas. `max_fees` is the most that the setup's own transactions can cost.
    """

    stake: Wei
    transfers: Mapping[Address, Wei]
    max_fees: Wei
    restaking: RestakePlan | None = None

    @property
    def is_due(self) -> bool:
        return bool(self.stake or self.transfers or (self.restaking and self.restaking.is_due))


async def fetch_costs(reader: Reader, record: DeploymentRecord, keys: KeyFolder, *, stake: Wei, gas: Wei) -> Costs:
    """Return the cost of registering with `stake`, and of topping up each gas-paying account to `gas`.

    Once the operator is registered, only empty accounts are funded. Raises Invalid if the stake is too small, or if the
    operator is jailed or has left.
    """
    await validate_deployment(reader.rpc, record)
    status = (await fetch_standing(reader.rpc, reader.deployment, keys.operator_id)).record.status
    is_new = status is OperatorStatus.NONE
    if not is_new and status is not OperatorStatus.ACTIVE:
        advice = "run `operator unjail`" if status is OperatorStatus.JAILED else "keys cannot register twice"
        raise Invalid(Reason.NOT_ACTIVE, f"this operator is {status.name}: {advice}")
    if is_new and stake < record.parameters.min_stake:
        minimum = (await reader.tokens.fetch(record.parameters.stake_token)).format(record.parameters.min_stake)
        raise Invalid(Reason.BAD_SETTING, f"this network's minimum stake is {minimum}")
    balances = {account: await reader.market.fetch_balance(account) for account in keys.gas_accounts}
    transfers = {account: Wei(gas - held) for account, held in balances.items() if held < gas and (is_new or not held)}
    registration = [gas_costs.OPERATOR] if is_new else []
    if is_new and reader.deployment.operator_keys is not None:
        registration.append(gas_costs.OPERATOR_KEY)
    uses = registration + [gas_costs.ETH_TRANSFER] * len(transfers)
    return Costs(stake if is_new else Wei(0), transfers, await fetch_max_cost(reader.rpc, *uses))


async def add_restaking(reader: Reader, costs: Costs, keys: KeyFolder, *, owner: Address, percent: int) -> Costs:
    """Add the steps and transaction fees for restaking through EigenLayer to an operator's setup costs.

    Raises Invalid(BAD_SETTING) if the network does not use EigenLayer, or if `owner` cannot back this operator.
    """
    plan = await plan_restaking(reader, keys.operator_id, owner, percent=percent)
    cost = await fetch_max_cost(reader.rpc, gas_costs.RESTAKING) if plan.is_due else 0
    return replace(costs, max_fees=Wei(costs.max_fees + cost), restaking=plan)


async def fetch_obstacles(reader: Reader, record: DeploymentRecord, owner: Address, costs: Costs) -> dict[str, str]:
    """Return advice for each problem that stops `owner` from registering an operator, by a name such as `funds`."""
    obstacles = await _fetch_registration_blockers(reader, record, owner) if costs.stake else {}
    obstacles |= costs.restaking.obstacles if costs.restaking else {}
    token, address = record.parameters.stake_token, format_address(owner)
    if token != COIN and (short := costs.stake - await fetch_token_balance(reader.rpc, token, owner)) > 0:
        amount = (await reader.tokens.fetch(token)).format(short)
        obstacles["tokens"] = f"send {amount} of the token {format_address(token)} to {address}"
    needed = sum(costs.transfers.values()) + costs.max_fees + (costs.stake if token == COIN else 0)
    if (short := needed - await reader.market.fetch_balance(owner)) > 0:
        rounded = -(-(short + costs.max_fees) // CENT) * CENT  # enough if fees double before it arrives
        obstacles["funds"] = f"send {format_ether(Wei(rounded))} to {address} on chain {record.chain_id}"
    return obstacles


async def _fetch_registration_blockers(reader: Reader, record: DeploymentRecord, owner: Address) -> dict[str, str]:
    settings = await fetch_settings(reader.rpc, record)
    closures = {"pause": "wait until the network is no longer paused"} if settings.is_paused else {}
    if STAKE in settings.stopped_deposits:
        closures["deposits"] = "wait until the guardian resumes deposits"
    if not settings.is_registration_open and not await fetch_is_admitted(reader.rpc, reader.deployment, owner):
        closures["admission"] = f"ask the administrators to run `zarathustra admin admit {format_address(owner)}`"
    return closures


async def register_keys(
    client: Client, keys: KeyFolder, *, stake: Wei, stake_token: Address, rewards_receiver: Address | None = None
) -> Slot:
    """Register the operator with these keys, and publish its key for sealed models.

    Its fees go to `rewards_receiver`, by default the client's account.
    """
    backend, voting_key, signing_key = load_backend(FAST), keys.load_voting_key(), keys.load_signing_key()
    consent = consent_to_owner(
        client.reader.deployment,
        signing_key,
        owner=client.address,
        bls_key_eip2537=backend.g1_to_eip2537(backend.public_key(voting_key)),
    )
    slot = await register_operator(
        client,
        backend,
        bls_key=voting_key,
        consent=consent,
        rewards_receiver=rewards_receiver or client.address,
        stake=stake,
        stake_token=stake_token,
    )
    await publish_operator_key(client, signing_key)  # after an interruption, the operator's services do this
    return slot
