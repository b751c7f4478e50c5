"""Exports how many tasks one of an operator's accounts can still pay gas for, and whether gas is above its cap."""

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.gas_budget import fetch_gas_prices
from zarathustra.chain.sending.pool import AccountView, compute_base_fee, is_above_cap
from zarathustra.chain.sending.transactions import DEFAULT_MAX_FEE
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.types import Address, Wei
from zarathustra.operator.status.polling import poll_status
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Runtime


async def watch_gas(
    chain: OperatorChain,
    runtime: Runtime,
    role: str,
    account: Address,
    per_task: GasUse,
    *,
    max_fee: Wei = DEFAULT_MAX_FEE,
) -> None:
    """Update the metrics until the service stops. They have no value before the first successful read."""
    tasks = runtime.metrics.gauge(
        "affordable_tasks", "Tasks that the `signing` or `keeper` account can pay gas for now", ["role", "account"]
    )
    above_cap = runtime.metrics.gauge("gas_above_cap", "1 while gas costs more than `MAX_GAS_GWEI`", ["role"])

    async def read() -> None:
        prices, balance = await fetch_gas_prices(chain.rpc), await AccountView(chain.rpc, account).fetch_balance()
        tasks.labels(role=role, account=format_address(account)).set(prices.count_affordable(balance, per_task))
        above_cap.labels(role=role).set(is_above_cap(compute_base_fee(prices.fees), max_fee))

    await poll_status("gas", read, chain.clock, runtime)
