"""The network: a chain with the contracts, the operators' sites, and their services in separate processes.

chain ───▶ contracts ─▶ operators ─▶ set ─┐
brokers ─▶ topics ────────────────────────┼─▶ services ─▶ ready
stores ───────────────────────────────────┘
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from devnet.bootstrap import (
    FAUCET,
    PERIOD_SECONDS,
    create_all_topics,
    deploy_contracts,
    in_a_hurry,
    offer_tokens,
    publish_gateways,
    register_operators,
)
from devnet.keys import (
    AdministratorKey,
    OperatorKeys,
    RelayerFiles,
    create_administrator_key,
    create_operator_keys,
    create_relayer_key,
    format_operators,
)
from devnet.parts.chain import DevelopmentChain
from devnet.parts.chains import BLOCK_TIME_S, DEFAULT_CHAIN, build_chain
from devnet.parts.kafka import KafkaBroker
from devnet.parts.ports import find_free_port
from devnet.running.processes import ProcessSpec, Supervisor, python_service
from devnet.running.progress import Progress
from devnet.sites import Site, choose_url, create_sites
from devnet.token import USDC, DevelopmentToken, DevelopmentUsdc
from services.aggregator.settings import Settings as AggregatorSettings
from services.evaluator.settings import Settings as EvaluatorSettings
from services.gateway.settings import Settings as GatewaySettings
from services.indexer.settings import Settings as IndexerSettings
from services.notifier.settings import Settings as NotifierSettings
from services.performer.settings import Settings as PerformerSettings
from services.portal.settings import Settings as PortalSettings
from services.relayer.settings import Settings as RelayerSettings
from services.signer.settings import Settings as SignerSettings
from services.validator.settings import Settings as ValidatorSettings
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord, dump_record
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.types import Address, Wei
from zarathustra.formats.architecture import FLOAT32_LARGE, LARGE
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.settings import PREFIX, list_variables
from zarathustra.sandbox.support import has_landlock
from zarathustra.scoring.bases import get_base_folder
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, Network, NetworkFile, save_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

READY_SECONDS = 300.0  # usually 15 s, but minutes on a busy machine
START_GAP_SECONDS = 2.0  # about as long as a service keeps a core busy when it starts
POLL_SECONDS = "0.5"  # half a block; polling is most of what an idle network does
SEED_CONFIRMATIONS = "1"  # the fewest allowed, because these chains have no reorgs
TAKEOVER_BLOCKS = 3  # how long one of several aggregators waits for another's turn
SETUP_STEP = "Chain ({chain}), each site's Apache Kafka and content store; contracts, operators"
SETTINGS: Mapping[str, type[object]] = {
    "indexer": IndexerSettings,
    "notifier": NotifierSettings,
    "evaluator": EvaluatorSettings,
    "performer": PerformerSettings,
    "validator": ValidatorSettings,
    "signer": SignerSettings,
    "aggregator": AggregatorSettings,
    "portal": PortalSettings,
    "gateway": GatewaySettings,
    "relayer": RelayerSettings,
}


@dataclass(frozen=True)
class Misbehaviour:
    """Selects the dishonest operators of a network; see `devnet.liars`."""

    lying_performers_submission: int | None = None  # the performer of this submission's first attempt lies
    lying_attester: int | None = None  # the number of the operator that rejects everything


@dataclass
class Devnet:
    """A running local network, with its processes, endpoints and development keys.

    `broker` is that of the first site, which also has the indexer, the notifier and the portal. Without `sites`, all
    operators share that broker and the network's store.
    """

    directory: Path
    network: Network
    network_file: Path
    rpc: Rpc
    supervisor: Supervisor
    operators: Sequence[OperatorKeys]
    administrator: AdministratorKey
    treasury: Address
    chain: DevelopmentChain
    token: DevelopmentToken
    broker: KafkaBroker
    aggregators: Sequence[int] = field(default=(1,))
    usdc: DevelopmentUsdc | None = None  # networks of earlier releases have none
    sites: Sequence[Site] = ()
    ports: Mapping[str, int] = field(default_factory=dict)  # of the services that keep theirs across restarts

    def __post_init__(self) -> None:
        if not self.sites:
            gateway_url = self.network.upload_url or choose_url()
            self.sites = (Site(1, self.operators, self.broker, self.network.ipfs_api_url, gateway_url),)

    @property
    def portal_url(self) -> str:
        """The URL of the portal."""
        return self.find_url("portal")

    @property
    def drop_box_url(self) -> str:
        """The URL of the first site's gateway, which can serve as a project's own upload service."""
        return self.sites[0].gateway_url

    @property
    def relayer_url(self) -> str:
        """The URL of the relayer, on a network that has one."""
        return self.find_url("relayer")

    @property
    def network_without_node(self) -> Network:
        """The network as seen by a contributor without an IPFS node, who can read the store but not write to it."""
        if not self.network.ipfs_api_url:
            return self.network
        return replace(self.network, ipfs_api_url="", ipfs_gateway_urls=(self.network.ipfs_api_url,))

    def get_site(self, keys: OperatorKeys) -> Site:
        """Return the site on which an operator's services run."""
        (site,) = (site for site in self.sites if keys in site.operators)
        return site

    def find_url(self, service: str) -> str:
        """Return the URL at which a service has its health and metrics."""
        (spec,) = (process.spec for process in self.supervisor.processes if process.spec.name == service)
        return spec.ready_url.removesuffix("/readyz")

    async def fund(self, address: Address, amount: Wei = FAUCET) -> None:
        """Give `address` test ETH, the same amount of the development token, and a million mock USDC."""
        await self.chain.fund(self.rpc, address, amount)
        async with in_a_hurry(self.chain, self.rpc):
            await self.token.give(address, amount)
            if self.usdc is not None:
                await self.usdc.give(address)


@asynccontextmanager
async def run_devnet(  # noqa: PLR0913  # all but two are optional keywords
    directory: Path,
    progress: Progress,
    *,
    operator_count: int = 3,
    chain_name: str = DEFAULT_CHAIN,
    block_time_s: int = BLOCK_TIME_S,
    period_s: int = PERIOD_SECONDS,
    choose_specs: Callable[[Devnet], Sequence[ProcessSpec]] | None = None,
    site_count: int = 1,
    has_relayer: bool = False,
    beside: asyncio.Future[Any] | None = None,
) -> AsyncIterator[Devnet]:
    """Start a network in the existing, empty `directory`, yield it once it is ready, and stop it on exit.

    `choose_specs` returns the services to run, by default `build_specs`. In a competition, `period_s` is the number of
    seconds in which entrants can claim the prize, and also the time that each claimant gets to reveal a model.

    With one site, operators and users share its store. With more, users have no IPFS node and reach only the gateways.
    """
    async with AsyncExitStack() as stack:
        with progress.step(SETUP_STEP.format(chain=chain_name)):
            chain = build_chain(chain_name, directory / "logs", block_time_s)
            devnet = await found_devnet(
                stack,
                directory,
                chain,
                operator_count=operator_count,
                period_s=period_s,
                site_count=site_count,
                has_relayer=has_relayer,
            )
        await start_services(devnet, progress, (choose_specs or build_specs)(devnet), beside=beside)
        yield devnet


async def found_devnet(
    stack: AsyncExitStack,
    directory: Path,
    chain: DevelopmentChain,
    *,
    operator_count: int = 3,
    period_s: int = PERIOD_SECONDS,
    site_count: int,
    has_relayer: bool,
) -> Devnet:
    """Start the chain, the brokers and the stores, which end with `stack`, and set up a new network on them."""
    await stack.enter_async_context(chain)
    brokers = await stack.enter_async_context(AsyncExitStack())
    # Entered after chain and brokers, so that the services stop before them.
    supervisor = await stack.enter_async_context(Supervisor(directory / "logs"))
    operators = [
        create_operator_keys(number, directory / f"operator-{number}") for number in range(1, operator_count + 1)
    ]
    sites = create_sites(supervisor, directory, operators, site_count)
    starting = [start_broker(site.broker, brokers) for site in sites]
    rpc = await stack.enter_async_context(HttpRpc([chain.url]))
    treasury = compute_address(EcdsaSecretKey.generate())
    administrator = create_administrator_key(directory / "administrator")
    async with in_a_hurry(chain, rpc):
        record = await deploy_contracts(chain, rpc, administrator, treasury, operator_count, period_s=period_s)
        file = _build_network_file(chain.url, sites, record)
        await supervisor.wait_until_ready([one.spec.name for one in supervisor.processes], timeout_s=READY_SECONDS)
        (token, usdc), _ = await asyncio.gather(
            offer_tokens(chain, rpc, file, administrator),
            register_operators(chain, rpc, file.network, operators),
        )
        await publish_gateways(file.network, [(keys, site.gateway_url) for site in sites for keys in site.operators])
        if has_relayer:
            relayer = create_relayer_key(directory / "relayer")
            await chain.fund(rpc, relayer, FAUCET)
            await usdc.give(relayer)
    file = replace(file, tokens={USDC: usdc.address}, relayers=(choose_url(),) if has_relayer else ())
    await chain.end_setup(rpc)
    await asyncio.gather(*starting)
    await asyncio.gather(
        *(create_all_topics(site.broker.bootstrap_servers, record.deployment, site.operators) for site in sites)
    )
    network_file = directory / "network.json"
    save_network(file, network_file)
    (directory / "deployment.json").write_text(dump_record(record))

    return Devnet(
        directory=directory,
        network=file.network,
        network_file=network_file,
        rpc=rpc,
        supervisor=supervisor,
        operators=operators,
        administrator=administrator,
        treasury=treasury,
        chain=chain,
        token=token,
        usdc=usdc,
        broker=sites[0].broker,
        sites=sites,
        aggregators=[keys.number for keys in operators] if site_count == operator_count else (1,),
    )


async def start_services(
    devnet: Devnet, progress: Progress, specs: Sequence[ProcessSpec], *, beside: asyncio.Future[Any] | None = None
) -> None:
    """Start the services, and wait until all are ready.

    While the work `beside` runs, they start one after another. All at once would leave it only a fraction of a core.
    """
    with progress.step("Services of the network and of its operators"):
        for spec in specs:
            devnet.supervisor.start(spec)
            if beside is not None:
                await asyncio.wait([beside], timeout=START_GAP_SECONDS)
        await devnet.supervisor.wait_until_ready([spec.name for spec in specs], timeout_s=READY_SECONDS)


def start_broker(broker: KafkaBroker, stack: AsyncExitStack) -> asyncio.Task[None]:
    """Start a broker in the background, and end it with `stack`."""
    stack.push_async_callback(broker.kill)  # a clean shutdown takes seconds
    starting = asyncio.create_task(broker.start())
    stack.callback(starting.cancel)
    return starting


def _build_network_file(rpc_url: str, sites: Sequence[Site], record: DeploymentRecord) -> NetworkFile:
    """Build the network file, which tells clients how to connect. They find several sites' gateways on chain."""
    file = NetworkFile(
        (rpc_url,), "", record, engines=(*PROCESSOR_ENGINES, FLOAT32_LARGE, LARGE), formats=KNOWN_FORMATS
    )
    return file if len(sites) > 1 else replace(file, ipfs_api_url=sites[0].store_url, upload_url=sites[0].gateway_url)


# ---- services


def build_specs(
    devnet: Devnet, misbehaviour: Misbehaviour = Misbehaviour(), *, collect_blocks: int = 0
) -> list[ProcessSpec]:
    """Return the process specifications of the default services.

    `collect_blocks` is how long the aggregator waits for more votes after a quorum.
    """
    build = SpecBuilder(devnet)
    specs = [
        build.indexer(),
        build.notifier(),
        build.service("evaluator", "services.evaluator", LARGE="true"),
        build.portal(),
        *map(build.gateway, devnet.sites),
        *map(build.relayer, devnet.network.relayers),
    ]
    for keys in devnet.operators:
        specs += [
            build.performer(keys, misbehaviour.lying_performers_submission),
            build.validator(keys, is_lying=keys.number == misbehaviour.lying_attester),
        ]
    aggregating = [keys for keys in devnet.operators if keys.number in devnet.aggregators]
    return specs + [build.aggregator(keys, collect_blocks) for keys in aggregating]


class SpecBuilder:
    """Builds the command and environment of each service of a network."""

    def __init__(self, devnet: Devnet) -> None:
        self._devnet = devnet
        names = ("evaluator", *(site.gateway_name for site in devnet.sites))
        self._listens = {name: f"127.0.0.1:{find_free_port()}" for name in names}  # other services connect to them
        self._listens |= {name: f"127.0.0.1:{port}" for name, port in devnet.ports.items()}
        self._shared = {  # each service gets only the settings that it declares
            **self._site_settings(devnet.sites[0]),
            "ETH_RPC_URLS": ",".join(devnet.network.rpc_urls),
            "DEPLOYMENT_FILE": str(devnet.directory / "deployment.json"),
            "EVALUATOR_URL": f"tcp:{self._listens['evaluator']}",
            "FORMATS": ",".join(devnet.network.formats),
            "BASES": ",".join(devnet.network.bases),
            "MAX_TFLOP": str(devnet.network.max_tflop),
            "BASES_FOLDER": str(get_base_folder().root or ""),
            "PEER_NETWORKS": "127.0.0.0/8",
            "NODE_API_LISTEN": "127.0.0.1:0",  # a free port, which the service logs
            "LOG_LEVEL": "INFO",
        }
        if not has_landlock():
            self._shared["ALLOW_NO_LANDLOCK"] = "true"

    def service(self, name: str, module: str, **environment: str) -> ProcessSpec:
        return self._build(name, module, self._shared, environment)

    def _service_at(self, site: Site, name: str, module: str, **environment: str) -> ProcessSpec:
        return self._build(name, module, self._shared | self._site_settings(site), environment)

    def _build(self, name: str, module: str, shared: Mapping[str, str], own: Mapping[str, str]) -> ProcessSpec:
        listen = own.get("HTTP_LISTEN") or self._listens.get(name) or f"127.0.0.1:{find_free_port()}"
        known = list_variables(SETTINGS[name.partition("-")[0]])
        settings = {**{name: text for name, text in shared.items() if name in known}, "HTTP_LISTEN": listen, **own}
        prefixed = {PREFIX + name: text for name, text in settings.items()}  # services reject unknown prefixed settings
        return ProcessSpec(name, python_service(module), prefixed, f"http://{listen}/readyz")

    def _site_settings(self, site: Site) -> dict[str, str]:
        return {
            "KAFKA_BOOTSTRAP_SERVERS": site.broker.bootstrap_servers,
            "IPFS_API_URL": site.store_url,
            "GATEWAY_URL": f"http://{self._listens[site.gateway_name]}",
        }

    def gateway(self, site: Site) -> ProcessSpec:
        return self._service_at(
            site,
            site.gateway_name,
            "services.gateway",
            OPERATORS=format_operators(keys.operator_id for keys in site.operators),
            PUBLIC_LISTEN=site.gateway_url.removeprefix("http://"),
            POLL_SECONDS=POLL_SECONDS,
            REQUESTS_PER_MINUTE="600",  # all users of the network have one IP address
        )

    def relayer(self, url: str) -> ProcessSpec:
        files = RelayerFiles(self._devnet.directory / "relayer")
        tokens = [f"{format_address(address)}=100000" for address in self._devnet.network.tokens.values()]
        return self.service(
            "relayer",
            "services.relayer",
            HTTP_LISTEN=url.removeprefix("http://"),
            IPFS_API_URL="",  # it belongs to no site, and reads from the gateways
            RELAYER_KEY_FILE=str(files.key_file),
            RELAYER_KEY_PASSWORD_FILE=str(files.password_file),
            DATA_DIR=str(files.directory / "data"),
            EVALUATOR_ADDRESS=self._shared["EVALUATOR_URL"],
            MAX_BONDS=",".join(["ETH=100", *tokens]),
            DAILY_GAS_BUDGET="10 ETH",
            BATCH_SECONDS="0",
            DEADLINE_MARGIN_SECONDS="2",
            POLL_SECONDS=POLL_SECONDS,
        )

    def indexer(self) -> ProcessSpec:
        return self.service("indexer", "services.indexer", CONFIRMATIONS="0", POLL_INTERVAL_MS="500")

    def notifier(self) -> ProcessSpec:
        operators = ",".join(keys.operator_id.hex() for keys in self._devnet.operators)
        return self.service("notifier", "services.notifier", RETRY_DELAY_MS="200", TRUSTED_OPERATORS=operators)

    def portal(self) -> ProcessSpec:
        database = f"sqlite:///{self._devnet.directory}/portal.sqlite"
        network = self._devnet.network
        return self.service(
            "portal",
            "services.portal",
            DATABASE_URL=database,
            PUBLIC_RPC_URLS=",".join(network.rpc_urls),
            PUBLIC_GATEWAY_URLS=network.ipfs_api_url or ",".join(site.gateway_url for site in self._devnet.sites),
            PUBLIC_UPLOAD_URL=self._devnet.drop_box_url,
            PUBLIC_RELAYER_URLS=",".join(network.relayers),
            PUBLIC_ENGINES=",".join(network.engines),
            PUBLIC_FORMATS=",".join(network.formats),
            PUBLIC_BASES=",".join(network.bases),
            PUBLIC_MAX_TFLOP=str(network.max_tflop),
            PUBLIC_TOKENS=",".join(f"{symbol}=0x{address.hex()}" for symbol, address in network.tokens.items()),
        )

    def performer(self, keys: OperatorKeys, lie_submission: int | None = None) -> ProcessSpec:
        lie = {} if lie_submission is None else {"LIE_SUBMISSION": str(lie_submission)}
        return self._service_at(
            self._devnet.get_site(keys),
            f"performer-{keys.number}",
            "services.performer" if lie_submission is None else "devnet.liars.performer",
            **self._operator_settings(keys),
            CONFIRMATIONS=SEED_CONFIRMATIONS,
            KEEPER_KEY_FILE=str(keys.keeper_file),
            KEEPER_KEY_PASSWORD_FILE=str(keys.password_file),
            SWEEP_SECONDS="1",  # the block time; a site without an indexer finds its tasks this way
            KEEPER_SWEEP_BLOCKS="5",
            **lie,
        )

    def validator(self, keys: OperatorKeys, *, is_lying: bool = False) -> ProcessSpec:
        return self._service_at(
            self._devnet.get_site(keys),
            f"validator-{keys.number}",
            "devnet.liars.validator" if is_lying else "services.validator",
            **self._operator_settings(keys),
            **_voting_key_settings(keys),
            CONFIRMATIONS=SEED_CONFIRMATIONS,
        )

    def signer(self, keys: OperatorKeys, listen: str) -> ProcessSpec:
        return self._service_at(
            self._devnet.get_site(keys),
            f"signer-{keys.number}",
            "services.signer",
            **_signing_key_settings(keys),
            **_voting_key_settings(keys),
            SIGNER_LISTEN=listen,
        )

    def aggregator(self, keys: OperatorKeys, collect_blocks: int = 0) -> ProcessSpec:
        return self._service_at(
            self._devnet.get_site(keys),
            f"aggregator-{keys.number}",
            "services.aggregator",
            **self._operator_settings(keys),
            DATA_DIR=str(keys.directory / "aggregator"),
            TAKEOVER_BLOCKS=str(TAKEOVER_BLOCKS if len(self._devnet.aggregators) > 1 else 0),
            COLLECT_BLOCKS=str(collect_blocks),
        )

    def _operator_settings(self, keys: OperatorKeys) -> dict[str, str]:
        return {**_signing_key_settings(keys), "POLL_SECONDS": POLL_SECONDS, "RETRY_DELAY_MS": "200"}


def _signing_key_settings(keys: OperatorKeys) -> dict[str, str]:
    return {"OPERATOR_KEY_FILE": str(keys.signing_file), "OPERATOR_KEY_PASSWORD_FILE": str(keys.password_file)}


def _voting_key_settings(keys: OperatorKeys) -> dict[str, str]:
    return {
        "BLS_KEY_FILE": str(keys.voting_file),
        "BLS_KEY_PASSWORD_FILE": str(keys.password_file),
        "VOTE_LOG_FILE": str(keys.directory / "votes.sqlite"),
    }
