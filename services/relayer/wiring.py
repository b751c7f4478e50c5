"""Builds and starts the relayer: its key, database, and RPC, gateway, evaluator and mail clients."""

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_network
from typing import Final
from urllib.parse import quote

from services.relayer.bookings import FetchNames
from services.relayer.competitions import Competitions
from services.relayer.context import Context
from services.relayer.database import Database
from services.relayer.duties import Upload
from services.relayer.handlers import Api, build_middleware
from services.relayer.policy import Terms, TokenLimits
from services.relayer.relayer import Relayer
from services.relayer.releases import UploadTestSet
from services.relayer.rounds import Rounds
from services.relayer.settings import Settings
from services.relayer.subscriptions import SendMail
from services.relayer.wallet import Wallet
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.public_chains import get_known_tokens
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.amounts import Token, parse_amount
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, Wei
from zarathustra.gateways.downloads import GatewayFetcher
from zarathustra.gateways.pool import GatewayPool, open_pool
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.gateways.upload_service import UploadService
from zarathustra.operator.assessment import Evaluate
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.runtime.lifecycle import Runtime, serve
from zarathustra.runtime.notifications.apprise_process import run_apprise
from zarathustra.runtime.notifications.webhook import build_webhook_client
from zarathustra.runtime.probes import Probe, run_probe_loop
from zarathustra.runtime.rate_limits.connections import compute_max_connections
from zarathustra.runtime.rpc_nodes import open_nodes
from zarathustra.runtime.settings import Secret
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_ecdsa_keystore
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher
from zarathustra.store.port import ArtefactReader
from zarathustra.system.http_client import AddressGuard, HttpClient

MAX_SENDER_POLL_SECONDS: Final = 1.0


@dataclass(frozen=True)
class Clients:
    """The relayer's connections other than its RPC nodes."""

    artefacts: ArtefactReader
    evaluate: Evaluate
    upload: Upload
    send_mail: SendMail | None = None
    upload_test_set: UploadTestSet | None = None
    fetch_engines: FetchNames | None = None
    fetch_bases: FetchNames | None = None


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the relayer until it is stopped."""
    record = load_record(settings.deployment_file)
    key = load_ecdsa_keystore(settings.relayer_key_file, settings.relayer_key_password.reveal())
    networks = [ip_network(one) for one in settings.peer_networks]
    internal_urls = settings.parse_internal_gateways()
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        rpc = await enter(open_nodes(settings.eth_rpc_urls, record, runtime.metrics))
        pool = await enter(open_pool(rpc, record.deployment, networks=networks, internal_urls=internal_urls))
        evaluator = await enter(EvaluatorClient(settings.evaluator_address))
        ipfs = await enter(Fetcher(list_endpoints(settings.ipfs_api_url))) if settings.ipfs_api_url else None
        artefacts = GatewayFetcher(pool, ipfs, settings.data_dir / "downloads")
        send_mail = await open_mail(settings.mail_url) if settings.mail_url else None
        clients = Clients(
            artefacts,
            evaluator.evaluate,
            partial(upload_model, pool, settings),
            send_mail,
            partial(upload_test_set, pool, settings),
            evaluator.fetch_engines,
            evaluator.fetch_bases,
        )
        relayer = await enter(open_relayer(settings, runtime, rpc, record.deployment, key, clients))
        # Without the evaluator, the relayer can still register entries and keep its leaderboards.
        runtime.health.tolerate(Reason.EVALUATOR_UNREACHABLE.code)
        probes = {
            "chain": Probe(relayer.context.rounds.clock.probe, Reason.RPC_UNREACHABLE),
            "evaluator": Probe(evaluator.probe, Reason.EVALUATOR_UNREACHABLE),
        }
        jobs = {**relayer.build_jobs(), "probes": lambda: run_probe_loop(probes, runtime)}
        routes, limit = Api(relayer).build_routes(), compute_max_connections()
        await serve(
            runtime, settings.http_listen, jobs, routes, middlewares=[build_middleware(relayer)], max_connections=limit
        )


@asynccontextmanager
async def open_relayer(
    settings: Settings,
    runtime: Runtime,
    rpc: Rpc,
    deployment: Deployment,
    key: EcdsaSecretKey,
    clients: Clients,
) -> AsyncIterator[Relayer]:
    """Open the database, and build the relayer on open clients. Raises Invalid(BAD_SETTING)."""
    chain = Competitions(rpc, deployment, clients.artefacts, await fetch_terms(rpc, settings, deployment.chain_id))
    identity = f"{deployment.chain_id} {deployment.model_submission.hex()} {compute_address(key).hex()}".encode()
    with closing(Database(settings.data_dir, identity, max_stored_bytes=settings.max_stored_bytes)) as database:
        wallet = Wallet(
            rpc,
            key,
            database,
            runtime,
            chain_id=deployment.chain_id,
            budget=parse_amount(settings.daily_gas_budget),
            max_price=parse_amount(settings.max_gas_price),
            poll_seconds=min(settings.poll_seconds, MAX_SENDER_POLL_SECONDS),
        )
        async with open_webhook_session(settings.webhook_networks) as webhooks:
            rounds = Rounds(chain, database, runtime, poll_seconds=settings.poll_seconds)
            context = Context(settings, runtime, database, chain, wallet, rounds)
            yield Relayer(
                context,
                evaluate=clients.evaluate,
                upload=clients.upload,
                upload_test_set=clients.upload_test_set,
                webhooks=webhooks,
                send_mail=clients.send_mail,
                fetch_engines=clients.fetch_engines,
                fetch_bases=clients.fetch_bases,
            )


async def fetch_terms(rpc: Rpc, settings: Settings, chain_id: int) -> Terms:
    """Read the tokens that the settings name. Raises Invalid(BAD_SETTING) if an item is malformed."""
    tokens = TokenReader(rpc, get_known_tokens(chain_id))
    bonds = dict([await _parse_limit(tokens, "MAX_BONDS", item) for item in settings.max_bonds])
    prizes = dict([await _parse_limit(tokens, "MIN_PRIZES", item) for item in settings.min_prizes])
    if unserved := prizes.keys() - bonds.keys():
        raise Invalid(
            Reason.BAD_SETTING, f"MIN_PRIZES names {min(one.symbol for one in unserved)}, but MAX_BONDS does not"
        )
    limits = {token.address: TokenLimits(token, amount, prizes.get(token, Wei(0))) for token, amount in bonds.items()}
    return Terms(limits, settings.owners)


async def _parse_limit(tokens: TokenReader, setting: str, item: str) -> tuple[Token, Wei]:
    name, _, amount = item.partition("=")
    try:
        token = await tokens.find(name.strip())
        if not token.symbol:
            raise Invalid(Reason.BAD_SETTING, "the token does not report its symbol and decimals")
        return token, token.parse(f"{amount.strip()} {token.symbol}")
    except Invalid as error:
        hint = "write ETH=1, or a token's address and a number of whole tokens"
        raise Invalid(Reason.BAD_SETTING, f"{setting} cannot use {item!r}: {hint}", cause=error.message) from error


async def upload_model(
    pool: GatewayPool, settings: Settings, project_id: ProjectId, model: bytes, salt: bytes, is_repeat: bool
) -> None:
    """Give a claimed model to the operators' gateways, and to the upload service if there is one."""
    uploads = _build_uploads(pool, settings, project_id)
    await (uploads.restore_model if is_repeat else uploads.put_model)(model, salt=salt)


async def upload_test_set(pool: GatewayPool, settings: Settings, project_id: ProjectId, test_set: bytes) -> None:
    await _build_uploads(pool, settings, project_id).put_test_set(test_set)


def _build_uploads(pool: GatewayPool, settings: Settings, project_id: ProjectId) -> ProjectUploads:
    networks = tuple(map(ip_network, settings.peer_networks))
    url = settings.upload_url
    return ProjectUploads(pool, project_id, UploadService(url, project_id, False, networks=networks) if url else None)


def open_webhook_session(networks: Sequence[str]) -> HttpClient:
    """Open a session that reaches only public addresses and `networks`, whatever a host name resolves to."""
    return build_webhook_client(AddressGuard(networks=[*map(ip_network, networks)]))


async def open_mail(server: Secret) -> SendMail:
    """Return the function that sends e-mail through a server. Raises Invalid(BAD_SETTING) if its URL is unusable."""

    async def run(address: str, subject: str, text: str) -> int:
        url = server.reveal()
        url += f"{'&' if '?' in url else '?'}to={quote(address, safe='')}"
        return await run_apprise(
            url, text, title=subject, may_be_private=True
        )  # the server is the relayer's own choice

    async def send_mail(address: str, subject: str, text: str) -> None:
        with suppress(TimeoutError):
            if await run(address, subject, text) == 0:
                return
        raise Retry(Reason.WEBHOOK_FAILED, "the mail server did not take the message")

    if await run("nobody@example.org", "", "") != 0:  # without a text, this only validates the URL
        raise Invalid(Reason.BAD_SETTING, "MAIL_URL is not an Apprise URL, or the extra `notifier` is not installed")
    return send_mail
