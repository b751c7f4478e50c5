"""Exports how many tasks one of an operator's accounts can still pay gas for."""

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.gas_budget import fetch_gas_prices
from zarathustra.chain.sending.pool import AccountView
from zarathustra.core.gas_costs import GasUse
from zarathustra.core.types import Address
from zarathustra.operator.status.polling import poll_status
from zarathustra.operator.wiring import OperatorChain
from zarathustra.runtime.lifecycle import Runtime


async def watch_gas(chain: OperatorChain, runtime: Runtime, role: str, account: Address, per_task: GasUse) -> None:
    """Update the metric until the service stops. It has no value before the first successful read."""
    tasks = runtime.metrics.gauge(
        "affordable_tasks", "Tasks that the `signing` or `keeper` account can pay gas for now", ["role", "account"]
    )

    async def read() -> None:
        prices, balance = await fetch_gas_prices(chain.rpc), await AccountView(chain.rpc, account).fetch_balance()
        tasks.labels(role=role, account=format_address(account)).set(prices.count_affordable(balance, per_task))

    await poll_status("gas", read, chain.clock, runtime)
