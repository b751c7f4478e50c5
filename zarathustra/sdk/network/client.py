"""`Reader` and `Client`: the connections to a network that every asynchronous SDK function takes."""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial
from importlib.util import find_spec

from zarathustra.chain.contracts import CenterContract, GovernanceContract, MarketContract
from zarathustra.chain.holdout import HoldoutContract, HoldoutReader
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.sending.transactions import DEFAULT_POLL_S, Intent, Sender
from zarathustra.chain.sending.wallet import UserAccountSender
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.sealing import Seller
from zarathustra.core.types import Address, Cid, Digest, EcdsaSignature, ProjectId
from zarathustra.formats.sealed_model import derive_model_key
from zarathustra.gateways.pool import GatewayPool, open_pool
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.network.files import NetworkFiles
from zarathustra.sdk.network.pinning import PinningService, find_pinning_service
from zarathustra.signing.account_secret import derive_salt
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.starter_kit.install_source import build_install_hint
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.port import ArtefactWriter
from zarathustra.store.writer import Writer
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.user_warnings import warn_user


@dataclass(frozen=True)
class Reader:
    """Read-only connection to a network's contracts and files. It needs no account."""

    network: Network
    rpc: Rpc
    market: MarketReader
    tasks: ChainTaskReader
    artefacts: NetworkFiles
    gateways: GatewayPool | None = None

    @property
    def deployment(self) -> Deployment:
        return self.network.deployment

    @property
    def holdout(self) -> HoldoutReader:
        """Reader for the Holdout contract, which runs competitions on a hidden test set."""
        return HoldoutReader(self.rpc, self.deployment)

    @cached_property
    def tokens(self) -> TokenReader:
        """Reader for the symbols and decimals of the tokens that amounts are in."""
        return TokenReader(self.rpc, self.network.tokens)

    async def find_gateways(self) -> GatewayPool | None:
        """Return the connection to operators' gateways, or None if no operator has published one."""
        return self.gateways if self.gateways and (await self.gateways.fetch_directory()).peers else None


@dataclass(frozen=True)
class Client:
    """Connection to a network with an account that signs transactions.

    `writer` uploads files to the user's own IPFS node, and is None without such a node. `pinning` is an optional IPFS
    pinning service, which keeps a copy of each model that the account makes public. `sign` signs the digest of a
    message for a relayer, and is None if the account's signer signs only transactions. `derive_salt` returns the
    salt of a commitment, and `derive_model_key` the key of a sealed model. Both are None if a wallet keeps the
    account's key to itself.
    """

    reader: Reader
    sender: Sender
    writer: ArtefactWriter | None
    governance: GovernanceContract
    center: CenterContract
    market: MarketContract
    pinning: PinningService | None = None
    sign: Callable[[Digest], EcdsaSignature] | None = None
    derive_salt: Callable[[int, Address, ProjectId, Cid], bytes] | None = None
    derive_model_key: Callable[[int, Seller, bytes], bytes] | None = None

    def with_secret(self, key: EcdsaSecretKey) -> "Client":
        """Return a client that derives salts and models' keys from the account's key, so no machine is essential."""
        return replace(
            self, derive_salt=partial(derive_salt, key), derive_model_key=partial(derive_model_key, key.reveal())
        )

    @property
    def address(self) -> Address:
        """The account's address."""
        return self.sender.address

    @property
    def holdout(self) -> HoldoutContract:
        """Sender for transactions to the Holdout contract, which runs competitions on a hidden test set."""
        return HoldoutContract(self.sender, self.reader.deployment)


OpenReader = Callable[[Network], AbstractAsyncContextManager[Reader]]


@asynccontextmanager
async def open_reader(network: Network, rpc: Rpc | None = None) -> AsyncIterator[Reader]:
    """Open a read-only connection to a network, through `rpc` if given, or else through the network's RPC nodes."""
    async with AsyncExitStack() as stack:
        if rpc is None:
            rpc = await stack.enter_async_context(HttpRpc(network.rpc_urls, chain_id=network.deployment.chain_id))
        if network.is_private:  # its chain prunes nothing
            rpc.keeps_all_logs = True
        endpoints = list_endpoints(network.ipfs_api_url, network.ipfs_gateway_urls)
        ipfs = await stack.enter_async_context(Fetcher(endpoints)) if endpoints else None
        pool = open_pool(
            rpc, network.deployment, may_be_local=network.allows_local_gateways, networks=network.private_ranges
        )
        gateways = await stack.enter_async_context(pool)
        yield Reader(
            network=network,
            rpc=rpc,
            market=MarketReader(rpc, network.deployment),
            tasks=ChainTaskReader(rpc, network.deployment),
            artefacts=NetworkFiles(ipfs, gateways),
            gateways=gateways,
        )


@asynccontextmanager
async def open_client(
    network: Network, key: EcdsaSecretKey, *, poll_seconds: float = DEFAULT_POLL_S
) -> AsyncIterator[Client]:
    """Connect to a network with an account. Use only one client per key at a time, because it assigns the nonces."""
    async with open_reader(network) as reader:
        sender = UserAccountSender(
            reader.rpc, key.reveal(), chain_id=network.deployment.chain_id, on_intent=log_intent, poll_s=poll_seconds
        )
        yield replace(build_client(reader, sender), sign=partial(sign_digest, key)).with_secret(key)


def build_client(reader: Reader, sender: Sender) -> Client:
    """Build a client that sends its transactions through `sender`."""
    network = reader.network
    has_node = bool(network.ipfs_api_url) and _can_write_to_ipfs(warns=not network.allows_local_gateways)
    return Client(
        reader=reader,
        sender=sender,
        writer=Writer(network.ipfs_api_url, source=reader.artefacts) if has_node else None,
        governance=GovernanceContract(sender, network.deployment),
        center=CenterContract(sender, network.deployment),
        market=MarketContract(sender, network.deployment),
        pinning=find_pinning_service(network.ipfs_api_url) if has_node else None,
    )


@cache
def _can_write_to_ipfs(*, warns: bool) -> bool:
    """Return whether the IPFS client is installed, and warn once if not. Files then go straight to operators."""
    is_installed = find_spec("ipfshttpclient") is not None
    if warns and not is_installed:
        warn_user(describe_missing_ipfs_client())
    return is_installed


def describe_missing_ipfs_client() -> str:
    return f"To upload files to the network file's IPFS node, run {build_install_hint('ipfs')}"


async def log_intent(intent: Intent) -> None:
    """Log a transaction at debug level before it is broadcast, so that the log shows what is pending after a crash."""
    get_logger(component="sender").debug("Transaction signed", nonce=intent.nonce, sender=intent.sender)
