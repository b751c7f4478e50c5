"""The network: chain, Kafka, content store, contracts, operators, and their services in separate processes.

chain ─┐
Kafka ─┼─▶ topics ───────────────────────┐
store ─┤                                 ├─▶ services ─▶ ready
       └─▶ contracts ─▶ operators ─▶ set ┘
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from devnet.bootstrap import (
    FAUCET,
    PERIOD_SECONDS,
    create_all_topics,
    deploy_contracts,
    in_a_hurry,
    offer_tokens,
    register_operators,
)
from devnet.keys import AdministratorKey, OperatorKeys, create_administrator_key, create_operator_keys
from devnet.parts.chain import DevelopmentChain
from devnet.parts.chains import BLOCK_TIME_S, DEFAULT_CHAIN, build_chain
from devnet.parts.kafka import KafkaBroker
from devnet.parts.ports import find_free_port
from devnet.running.processes import ProcessSpec, Supervisor, python_service
from devnet.running.progress import Progress
from devnet.token import USDC, DevelopmentToken, DevelopmentUsdc
from services.aggregator.settings import Settings as AggregatorSettings
from services.evaluator.settings import Settings as EvaluatorSettings
from services.gateway.settings import Settings as GatewaySettings
from services.indexer.settings import Settings as IndexerSettings
from services.notifier.settings import Settings as NotifierSettings
from services.performer.settings import Settings as PerformerSettings
from services.portal.settings import Settings as PortalSettings
from services.signer.settings import Settings as SignerSettings
from services.validator.settings import Settings as ValidatorSettings
from zarathustra.chain.deployments.deployment import DeploymentRecord, dump_record
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc
from zarathustra.core.types import Address, Wei
from zarathustra.formats.architecture import FLOAT32_LARGE, LARGE
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.runtime.settings import PREFIX, list_variables
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, Network, NetworkFile, save_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

READY_SECONDS = 300.0  # usually 15 s, but minutes on a busy machine
# Kafka fences a broker whose heartbeat is late. With short sessions on a busy machine, it never manages to rejoin.
PATIENT_BROKER = "broker.session.timeout.ms=18000\n"
SETTINGS: Mapping[str, type[object]] = {
    "indexer": IndexerSettings,
    "notifier": NotifierSettings,
    "evaluator": EvaluatorSettings,
    "performer": PerformerSettings,
    "validator": ValidatorSettings,
    "signer": SignerSettings,
    "aggregator": AggregatorSettings,
    "portal": PortalSettings,
    "dropbox": GatewaySettings,
}


@dataclass(frozen=True)
class Misbehaviour:
    """Selects the dishonest operators of a network; see `devnet.liars`."""

    lying_performers_submission: int | None = None  # the performer of this submission's first attempt lies
    lying_attester: int | None = None  # the number of the operator that rejects everything


@dataclass
class Devnet:
    """A running local network, with its processes, endpoints and development keys."""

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

    @property
    def portal_url(self) -> str:
        """The URL of the portal."""
        return self._find_url("portal")

    @property
    def drop_box_url(self) -> str:
        """The URL of the upload service, for contributors without an IPFS node."""
        return self._find_url("dropbox")

    @property
    def network_without_node(self) -> Network:
        """The network as seen by a contributor without an IPFS node, who can read the store but not write to it."""
        return replace(self.network, ipfs_api_url="", ipfs_gateway_urls=(self.network.ipfs_api_url,))

    def _find_url(self, service: str) -> str:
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
async def run_devnet(
    directory: Path,
    progress: Progress,
    *,
    operator_count: int = 3,
    chain_name: str = DEFAULT_CHAIN,
    block_time_s: int = BLOCK_TIME_S,
    period_s: int = PERIOD_SECONDS,
    choose_specs: Callable[[Devnet], Sequence[ProcessSpec]] | None = None,
) -> AsyncIterator[Devnet]:
    """Start a network in the existing, empty `directory`, yield it once it is ready, and stop it on exit.

    `choose_specs` returns the services to run, by default `build_specs`. In a competition, `period_s` is the number of
    seconds in which entrants can claim the prize, and also the time that each claimant gets to reveal a model.
    """
    async with AsyncExitStack() as stack:
        with progress.step(f"Chain ({chain_name}), Apache Kafka and content store; contracts, operators"):
            chain = await stack.enter_async_context(build_chain(chain_name, directory / "logs", block_time_s))
            broker = KafkaBroker(directory / "kafka", extra_properties=PATIENT_BROKER)
            stack.push_async_callback(broker.kill)  # its data is deleted, so it needs no clean shutdown
            starting = asyncio.create_task(broker.start())
            stack.callback(starting.cancel)
            # Entered after chain and broker, so that the services stop before them.
            supervisor = await stack.enter_async_context(Supervisor(directory / "logs"))
            ipfs_url = start_store(supervisor, directory)
            rpc = await stack.enter_async_context(HttpRpc([chain.url]))
            treasury = compute_address(EcdsaSecretKey.generate())
            operators = [
                create_operator_keys(number, directory / f"operator-{number}")
                for number in range(1, operator_count + 1)
            ]
            administrator = create_administrator_key(directory / "administrator")
            async with in_a_hurry(chain, rpc):
                record = await deploy_contracts(chain, rpc, administrator, treasury, operator_count, period_s=period_s)
                file = _build_network_file(chain.url, ipfs_url, record)
                network = file.network
                await supervisor.wait_until_ready(["store"], timeout_s=READY_SECONDS)
                (token, usdc), _ = await asyncio.gather(
                    offer_tokens(chain, rpc, file, administrator), register_operators(chain, rpc, network, operators)
                )
            file = replace(file, tokens={USDC: usdc.address})
            await chain.end_setup(rpc)
            await starting
            await create_all_topics(broker.bootstrap_servers, network.deployment, operators)
            network_file = directory / "network.json"
            save_network(file, network_file)
            (directory / "deployment.json").write_text(dump_record(record))

        devnet = Devnet(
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
            broker=broker,
        )
        with progress.step("Services of the network and of its operators"):
            specs = (choose_specs or build_specs)(devnet)
            for spec in specs:
                supervisor.start(spec)
            await supervisor.wait_until_ready([spec.name for spec in specs], timeout_s=READY_SECONDS)
        yield devnet


def _build_network_file(rpc_url: str, ipfs_url: str, record: DeploymentRecord) -> NetworkFile:
    """Build the network file, which tells clients how to connect. Also picks the upload service's address."""
    return NetworkFile(
        (rpc_url,),
        ipfs_url,
        record,
        engines=(*PROCESSOR_ENGINES, FLOAT32_LARGE, LARGE),
        formats=OPT_IN_FORMATS,
        upload_url=f"http://127.0.0.1:{find_free_port()}",
    )


# ---- services


def start_store(supervisor: Supervisor, directory: Path) -> str:
    """Start the embedded content store and return its address."""
    listen = f"127.0.0.1:{find_free_port()}"
    settings = {"DATA_DIR": str(directory / "store"), "HTTP_LISTEN": listen}
    supervisor.start(ProcessSpec("store", python_service("services.store"), settings, f"http://{listen}/readyz"))
    return f"http://{listen}"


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
        build.service("dropbox", "services.dropbox"),
        build.portal(),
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
        self._listens = {  # fixed in advance, because other services connect to them
            "evaluator": f"127.0.0.1:{find_free_port()}",
            "dropbox": devnet.network.upload_url.removeprefix("http://"),
        }
        self._shared = {  # each service gets only the settings that it declares
            "KAFKA_BOOTSTRAP_SERVERS": devnet.broker.bootstrap_servers,
            "ETH_RPC_URLS": ",".join(devnet.network.rpc_urls),
            "DEPLOYMENT_FILE": str(devnet.directory / "deployment.json"),
            "IPFS_API_URL": devnet.network.ipfs_api_url,
            "EVALUATOR_URL": f"tcp:{self._listens['evaluator']}",
            "FORMATS": ",".join(devnet.network.formats),
            "NODE_API_LISTEN": "127.0.0.1:0",  # a free port, which the service logs
            "LOG_LEVEL": "INFO",
        }

    def service(self, name: str, module: str, **environment: str) -> ProcessSpec:
        listen = self._listens.get(name) or f"127.0.0.1:{find_free_port()}"
        known = list_variables(SETTINGS[name.partition("-")[0]])
        shared = {name: text for name, text in self._shared.items() if name in known}
        settings = {**shared, "HTTP_LISTEN": listen, **environment}
        prefixed = {PREFIX + name: text for name, text in settings.items()}  # services reject unknown prefixed settings
        return ProcessSpec(name, python_service(module), prefixed, f"http://{listen}/readyz")

    def indexer(self) -> ProcessSpec:
        return self.service("indexer", "services.indexer", CONFIRMATIONS="0", POLL_INTERVAL_MS="200")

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
            PUBLIC_GATEWAY_URLS=network.ipfs_api_url,
            PUBLIC_UPLOAD_URL=network.upload_url,
            PUBLIC_FORMATS=",".join(network.formats),
            PUBLIC_TOKENS=",".join(f"{symbol}=0x{address.hex()}" for symbol, address in network.tokens.items()),
        )

    def performer(self, keys: OperatorKeys, lie_submission: int | None = None) -> ProcessSpec:
        lie = {} if lie_submission is None else {"LIE_SUBMISSION": str(lie_submission)}
        return self.service(
            f"performer-{keys.number}",
            "services.performer" if lie_submission is None else "devnet.liars.performer",
            **self._operator_settings(keys),
            KEEPER_KEY_FILE=str(keys.keeper_file),
            KEEPER_KEY_PASSWORD_FILE=str(keys.password_file),
            SWEEP_SECONDS="5",
            KEEPER_SWEEP_BLOCKS="5",
            **lie,
        )

    def validator(self, keys: OperatorKeys, *, is_lying: bool = False) -> ProcessSpec:
        return self.service(
            f"validator-{keys.number}",
            "devnet.liars.validator" if is_lying else "services.validator",
            **self._operator_settings(keys),
            **_voting_key_settings(keys),
        )

    def signer(self, keys: OperatorKeys, listen: str) -> ProcessSpec:
        return self.service(
            f"signer-{keys.number}",
            "services.signer",
            **_signing_key_settings(keys),
            **_voting_key_settings(keys),
            SIGNER_LISTEN=listen,
        )

    def aggregator(self, keys: OperatorKeys, collect_blocks: int = 0) -> ProcessSpec:
        return self.service(
            f"aggregator-{keys.number}",
            "services.aggregator",
            **self._operator_settings(keys),
            DATA_DIR=str(keys.directory / "aggregator"),
            TAKEOVER_BLOCKS="0",  # the network has no other aggregator to wait for
            COLLECT_BLOCKS=str(collect_blocks),
        )

    def _operator_settings(self, keys: OperatorKeys) -> dict[str, str]:
        return {**_signing_key_settings(keys), "POLL_SECONDS": "0.2", "RETRY_DELAY_MS": "200"}


def _signing_key_settings(keys: OperatorKeys) -> dict[str, str]:
    return {"OPERATOR_KEY_FILE": str(keys.signing_file), "OPERATOR_KEY_PASSWORD_FILE": str(keys.password_file)}


def _voting_key_settings(keys: OperatorKeys) -> dict[str, str]:
    return {
        "BLS_KEY_FILE": str(keys.voting_file),
        "BLS_KEY_PASSWORD_FILE": str(keys.password_file),
        "VOTE_LOG_FILE": str(keys.directory / "votes.sqlite"),
    }
