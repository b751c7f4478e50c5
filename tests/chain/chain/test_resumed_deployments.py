"""A deployment continues wherever it was interrupted, and never pays for a contract twice."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import count

import pytest

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from tests.kit.chain.market import DEV_KEYS, OWNER, TestMarket, build_parameters, make_sender, open_market
from tests.kit.chain.releases import on_fifth_contracts
from tests.kit.waiting import within
from zarathustra.chain import abi
from zarathustra.chain.contract_releases import FIFTH, MARKET_CONTRACTS, NEWEST
from zarathustra.chain.deployments.deploy import ORDER, add_gateways, deploy, deploy_market
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.core.errors import Invalid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

KEY = DEV_KEYS[OWNER]
STEPS = [abi.DEPLOYMENT_FACTORY, *ORDER, abi.GATEWAYS, abi.OPERATOR_KEYS]
SEND = "eth_sendRawTransaction"


class KilledError(Exception):
    """The process has died."""


class DyingRpc(Rpc):
    """Delivers `requests` requests, or that many of one method, and dies without the last one's response."""

    def __init__(self, rpc: Rpc, requests: int, method: str | None = None) -> None:
        self._rpc, self._left, self._method = rpc, requests, method

    async def call_many(self, calls: Sequence[Call]) -> list:
        if self._left > 0:
            self._left -= self._method is None or any(call.method == self._method for call in calls)
            results = await self._rpc.call_many(calls)
            if self._left > 0:
                return results
        raise KilledError


async def run(rpc: Rpc, paid: list[str] | None = None, **changes: object) -> DeploymentRecord:
    """Deploy as a new process does, and add the contracts that it pays for to `paid`."""
    sender, names = make_sender(rpc, KEY), [] if paid is None else paid
    parameters = build_parameters(sender.address, **changes)
    options = {"chain_id": DEFAULT_CHAIN_ID, "on_step": lambda step, _: names.append(step.contract)}
    return await deploy(sender, rpc, parameters, may_reuse=True, **options)


async def interrupt(rpc: Rpc, transactions: int) -> None:
    with pytest.raises(KilledError):
        await run(DyingRpc(rpc, transactions, SEND))


async def count_sent(rpc: Rpc) -> int:
    return await AccountView(rpc, make_sender(rpc, KEY).address).count_pending()


async def use_key(rpc: Rpc) -> None:
    sender = make_sender(rpc, KEY)
    await sender.send(Transaction(sender.address, b""))


@pytest.mark.slow
async def test_deployment_cut_at_any_request_continues(rpc: HttpRpc) -> None:
    for requests in count(1):
        snapshot = await rpc.call("evm_snapshot")
        with suppress(KilledError):
            await run(DyingRpc(rpc, requests))
            break
        await run(DyingRpc(rpc, 10**6))  # unlike `rpc`, it accepts that the chain has become shorter
        assert await count_sent(rpc) == len(STEPS), requests
        await rpc.call("evm_revert", snapshot)
    assert requests > 5 * len(STEPS)


async def test_deployment_cut_at_every_transaction_continues_although_its_key_is_used(rpc: HttpRpc) -> None:
    for _ in STEPS:
        await interrupt(rpc, 1)
        await use_key(rpc)
    record = await run(rpc)
    assert (await count_sent(rpc), record.release, record.deployed_at) == (2 * len(STEPS), NEWEST, 3)


@pytest.mark.parametrize("mined", [0, len(STEPS) - 1], ids=["factory", "last"])
@pytest.mark.parametrize("overtakes_at", [SEND, "eth_estimateGas", None], ids=["broadcast", "estimate", "replaced"])
async def test_pending_transaction_is_mined_or_replaced(rpc: HttpRpc, mined: int, overtakes_at: str | None) -> None:
    class Racing(Rpc):
        async def call_many(self, calls: Sequence[Call]) -> list:
            if calls and calls[0].method == overtakes_at:
                await rpc.call("evm_mine")
            try:
                return await rpc.call_many(calls)
            finally:
                if calls and calls[0].method == SEND:
                    await rpc.call("evm_mine")

    await interrupt(rpc, mined)
    await rpc.call("evm_setAutomine", False)
    await interrupt(rpc, 1)
    await within(run(Racing()))
    assert await count_sent(rpc) == len(STEPS)


async def test_transaction_that_runs_out_of_gas_is_sent_again(rpc: HttpRpc) -> None:
    class Underestimating(Rpc):
        async def call_many(self, calls: Sequence[Call]) -> list:
            if calls and calls[0].method == "eth_estimateGas" and await count_sent(rpc) == 2:
                return [calls[0].parse(hex(2_000_000))]
            return await rpc.call_many(calls)

    await run(Underestimating(), paid := [])
    assert (paid, await count_sent(rpc)) == (STEPS, len(STEPS) + 1)


async def test_corrected_parameter_costs_only_the_contracts_that_were_missing(rpc: HttpRpc) -> None:
    with pytest.raises(Invalid, match="maxPending"):
        await run(rpc, max_pending=0)
    await run(rpc, paid := [])
    assert paid == [abi.MODEL_SUBMISSION, abi.GATEWAYS, abi.OPERATOR_KEYS]


async def test_contracts_with_other_founders_are_not_continued(rpc: HttpRpc) -> None:
    await interrupt(rpc, 3)
    await run(rpc, paid := [], founders=(b"\x11" * 20,))
    assert paid == STEPS


async def test_finished_deployment_is_reused_only_until_somebody_uses_it(rpc: HttpRpc) -> None:
    first = await run(rpc)
    await open_market(rpc, first).register_operators(is_sealed=False)
    second = await run(rpc)
    assert await run(rpc) == second != first
    administration = second.get_contract(abi.ADMINISTRATION)
    await make_sender(rpc, KEY).send(Transaction(administration.address, abi.encode_call(administration.abi, "pause")))
    assert await run(rpc) not in (first, second)


@on_fifth_contracts
async def test_market_and_gateways_cut_at_every_transaction_continue(market: TestMarket) -> None:
    async def upgrade(rpc: Rpc) -> DeploymentRecord:
        sender = make_sender(rpc, KEY)
        return await add_gateways(sender, rpc, await deploy_market(sender, rpc, market.record, 1))

    before = await count_sent(market.rpc)
    transactions = len((abi.OPERATOR_KEYS, *MARKET_CONTRACTS, abi.GATEWAYS)) + 3  # and a factory for each part
    for _ in range(transactions):
        with pytest.raises(KilledError):
            await upgrade(DyingRpc(market.rpc, 1, SEND))
        await use_key(market.rpc)
    deployment = (await upgrade(market.rpc)).deployment
    assert await count_sent(market.rpc) - before == 2 * transactions
    assert (deployment.release, deployment.later_markets[0].release) == (FIFTH, NEWEST)
