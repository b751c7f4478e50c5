"""Reads the part of the status that only the chain knows: the operator set, its gateways, and accounts' funds."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass

from services.portal.schemas import Token
from services.portal.tokens import format_token_amount
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.gas_budget import LOW_TASKS, GasPrices, fetch_gas_prices
from zarathustra.chain.gateways import GatewaysReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.token_reader import TokenReader
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.gas_costs import CERTIFICATE, CLAIM, PAYMENT, TURN
from zarathustra.core.types import Address, OperatorId, Wei
from zarathustra.gateways.directory import Directory, build_directory


@dataclass(frozen=True)
class RelayerFunds:
    """A relayer's balances as text, and the number of winners whose claim, reveal and payout its ETH pays for."""

    balances: str
    winners: int


@dataclass(frozen=True)
class ChainStatus:
    """One reading of the chain. `stakes` and `directory` are those of the latest operator set."""

    stakes: Mapping[OperatorId, Wei]
    min_operators: int
    directory: Directory
    prices: GasPrices


class StatusReader:
    """Reads the chain, and each balance at most once until the next `refresh`. All methods raise Retry or Invalid."""

    def __init__(self, rpc: Rpc, deployment: Deployment, tokens: Mapping[str, Address]) -> None:
        self._rpc = rpc
        self._sets, self._urls = ChainTaskReader(rpc, deployment), GatewaysReader(rpc, deployment)
        self._tokens, self._token_reader = tokens, TokenReader(rpc, tokens)
        self._verdicts: dict[OperatorId, int] = {}
        self._funds: dict[Address, RelayerFunds] = {}

    async def refresh(self) -> ChainStatus:
        version = await self._sets.fetch_latest_version()
        sets = [await self._sets.fetch_operator_set(version)] if version else []
        stakes = sets[0].stakes if sets else {}
        directory = build_directory(sets, await self._urls.fetch_urls(sorted(stakes)))
        status = ChainStatus(
            stakes, await self._sets.fetch_min_operators(), directory, await fetch_gas_prices(self._rpc)
        )
        self._verdicts, self._funds = {}, {}
        return status

    async def fetch_affordable_verdicts(self, operators: Collection[OperatorId], prices: GasPrices) -> int:
        """Count the verdicts that these operators can post, until there are enough. Any of them may post for all."""
        total = 0
        for operator in sorted(operators):
            if operator not in self._verdicts:
                balance = await AccountView(self._rpc, Address(operator)).fetch_balance()
                self._verdicts[operator] = prices.count_affordable(balance, CERTIFICATE)
            if (total := total + self._verdicts[operator]) >= LOW_TASKS:
                break
        return total

    async def fetch_funds(self, relayer: Address, prices: GasPrices) -> RelayerFunds:
        if relayer not in self._funds:
            ether = await AccountView(self._rpc, relayer).fetch_balance()
            balances = [format_token_amount(ether)]
            for address in self._tokens.values():
                with suppress(Retry, Invalid):  # a broken token says nothing about the network
                    balances.append(await self._fetch_token_balance(address, relayer))
            winners = prices.count_affordable(ether, CLAIM, TURN, PAYMENT)
            self._funds[relayer] = RelayerFunds(" and ".join(balances), winners)
        return self._funds[relayer]

    async def _fetch_token_balance(self, address: Address, account: Address) -> str:
        token, amount = await self._token_reader.fetch(address), await fetch_token_balance(self._rpc, address, account)
        unit = Token(token.symbol, token.decimals) if token.symbol else None
        return format_token_amount(amount, format_address(address), unit)
