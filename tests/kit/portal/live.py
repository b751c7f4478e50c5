"""A portal that follows a real chain, and a fake browser wallet whose transactions the node signs."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import aiohttp
from eth_account import Account
from playwright.async_api import Page

from services.indexer import wiring as indexer
from services.indexer.settings import Settings as IndexerSettings
from tests.kit.portal.market import MarketChain
from tests.kit.portal.site import Site, open_site, running
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.core.types import Address, Topic
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.settings import Secret
from zarathustra.signing.keys import EcdsaSecretKey

REJECTED: Final = {"code": 4001, "message": "User rejected the request."}  # EIP-1193
UNKNOWN_CHAIN: Final = {"code": 4902, "message": "Unrecognized chain ID."}  # EIP-3085

# An injected wallet, as EIP-6963 describes them.
WALLET: Final = """
{
  const request = async ({ method, params }) => {
    const { error, result } = await callWallet({ method, params: params ?? [] });
    if (error) throw Object.assign(new Error(error.message), error);
    return result;
  };
  const info = { uuid: "5a1c0000-0000-4000-8000-000000000000", name: "Stand-in", icon: "data:,", rdns: "test" };
  const detail = Object.freeze({ info, provider: { request } });
  const announce = () => dispatchEvent(new CustomEvent("eip6963:announceProvider", { detail }));
  addEventListener("eip6963:requestProvider", announce);
}
"""


@dataclass
class Wallet:
    """A fake browser wallet that approves requests while `is_willing`, and records transactions and added chains."""

    account: Address
    node_url: str
    session: aiohttp.ClientSession
    is_willing: bool = True
    knows_chain: bool = True  # if not, it is on chain 1
    is_connected: bool = False
    key: EcdsaSecretKey | None = None  # for messages, which the node cannot sign
    sent: list[dict[str, Any]] = field(default_factory=list)
    added: list[dict[str, Any]] = field(default_factory=list)
    signing: asyncio.Lock = field(default_factory=asyncio.Lock)  # hold it to keep only transactions waiting
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)  # hold it to keep the page's requests to the node waiting

    async def inject(self, tab: Page) -> None:
        """Inject the wallet into every page that the tab loads from now on."""
        await tab.expose_function("callWallet", self.answer)
        await tab.add_init_script(WALLET)

    async def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        """Handle an EIP-1193 request from the page."""
        if request["method"] == "eth_signTypedData_v4" and self.key:
            signed = Account.sign_typed_data(self.key.reveal(), full_message=json.loads(request["params"][1]))
            return {"result": signed.signature.to_0x_hex()}
        match request["method"]:
            case "eth_accounts" if not self.is_connected:
                return {"result": []}
            case "eth_requestAccounts" | "eth_accounts":
                self.is_connected = True
                return {"result": ["0x" + self.account.hex()]}
            case "eth_chainId" if not self.knows_chain:
                return {"result": "0x1"}
            case "wallet_switchEthereumChain" if not self.knows_chain:
                return {"error": UNKNOWN_CHAIN if self.is_willing else REJECTED}
            case "wallet_addEthereumChain":
                self.added += request["params"]
                self.knows_chain = True
                return {"result": None}
            case "eth_sendTransaction" if not self.is_willing:
                return {"error": REJECTED}
            case "eth_sendTransaction":
                async with self.signing:
                    self.sent += request["params"]
        async with self.lock, self.session.post(self.node_url, json={"jsonrpc": "2.0", "id": 1, **request}) as response:
            answer: dict[str, Any] = await response.json()
            return answer


@asynccontextmanager
async def open_live_site(
    directory: Path, rpc: Rpc, deployment: Deployment, store: Any, **settings: Any
) -> AsyncIterator[Site]:
    """Run a portal together with an indexer that feeds it from the chain."""
    group = indexer.group_of(deployment)
    chosen = IndexerSettings(
        kafka_bootstrap_servers="",
        eth_rpc_urls=Secret(""),
        deployment_file=directory,
        confirmations=0,
        poll_interval_ms=50,
    )
    runtime = Runtime("indexer")
    async with (
        open_site(directory, MarketChain(), store=store, deployment=deployment, rpc=rpc, **settings) as site,
        site.broker.consumer(group=group, topics=[Topic.INDEXER_CHECKPOINT]) as consumer,
        indexer.build_lease(deployment, consumer, lambda: site.broker.producer(fence=group)) as lease,
        running(runtime, indexer.build_jobs(chosen, runtime, ChainScanner(rpc, deployment), lease)),
    ):
        yield site
