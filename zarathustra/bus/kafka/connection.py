"""What all clients of Kafka have in common: their login, and the translation of errors.

Only the modules `kafka*` import aiokafka. A temporary error becomes Retry(BUS_UNREACHABLE), a record that is too large
Invalid(OVERSIZE), and what a later producer with the same fence causes Retry(LEASE_LOST). Every other error (no
permission) propagates, because a retry does not help.
"""

import asyncio
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from copy import copy
from functools import partial
from pathlib import Path
from typing import Any, Final

from aiokafka import client, conn
from aiokafka.abc import AbstractTokenProvider
from aiokafka.admin import client as admin_client
from aiokafka.errors import (
    BrokerResponseError,
    CommitFailedError,
    IllegalStateError,
    InvalidProducerIdMapping,
    KafkaError,
    KafkaTimeoutError,
    MessageSizeTooLargeError,
    NodeNotReadyError,
    ProducerFenced,
    RecordTooLargeError,
)
from aiokafka.protocol.metadata import MetadataRequest

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

REQUEST_TIMEOUT_MS: Final = 10_000
IDLE_MS: Final = 180_000  # Azure forgets connections after 240 s, and the next vote would wait 20 s
_ask_known_brokers = client.AIOKafkaClient._metadata_update
_ask_for_coordinator = client.AIOKafkaClient.coordinator_lookup


class TokenFile(AbstractTokenProvider):  # type: ignore[misc]  # aiokafka has no types
    """Gives the token that stands in a file now. Another program renews it: a sidecar, or Kubernetes.

    Lines after the first are extensions of the login, `name=value`: Confluent Cloud asks for `logicalCluster`.
    """

    def __init__(self, path: Path) -> None:
        conn.OAuthAuthenticator = _TokenLogin
        self._path = path
        self._extensions: dict[str, str] = {}

    async def token(self) -> str:
        token, *lines = (await asyncio.to_thread(self._path.read_text, encoding="utf-8")).split() or [""]
        self._extensions = {name: value for name, _, value in (line.partition("=") for line in lines)}
        return token

    def extensions(self) -> dict[str, str]:
        """Return those that came with the last token; aiokafka asks after it."""
        return self._extensions


class _TokenLogin(conn.OAuthAuthenticator):  # type: ignore[misc]
    """Lets the broker refuse a token. aiokafka takes its answer for a yes, so that later requests fail as bugs do."""

    async def step(self, answer: bytes | None) -> tuple[bytes, bool] | None:
        step: tuple[bytes, bool] | None = (b"\x01", True) if answer else await super().step(answer)
        return step


class _RenewedContext(ssl.SSLContext):
    """Gives each connection the certificates as they are then. While they do not fit each other, it gives the last."""

    read: Callable[[], ssl.SSLContext]
    last: ssl.SSLContext

    def wrap_bio(self, *args: Any, **options: Any) -> ssl.SSLObject:
        with suppress(OSError):
            self.last = self.read()
        return self.last.wrap_bio(*args, **options)


def build_ssl_context(access: BusAccess) -> ssl.SSLContext | None:
    """Return the client's side of TLS, which follows renewed files; None for a plain connection.

    The broker's certificate is always checked, with its name. Raises Invalid(BAD_SETTING) for a file that is no
    certificate or key.
    """
    if not access.is_encrypted:
        return None
    context = _RenewedContext(ssl.PROTOCOL_TLS_CLIENT)
    context.read = partial(_read_certificates, access)
    try:
        context.last = context.read()
    except OSError as error:  # also ssl.SSLError
        raise Invalid(Reason.BAD_SETTING, "read the certificates for Kafka", cause=error) from error
    return context if access.ca_file or access.cert_file else context.last  # the system's take 40 ms to read


def _read_certificates(access: BusAccess) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=access.ca_file)
    if access.cert_file is not None:
        context.load_cert_chain(access.cert_file, access.key_file)
    return context


def create_no_topics() -> None:
    """Let no client of this process create a topic by asking after it. Idempotent; call it before one is opened.

    Brokers with Kafka's defaults do that, with settings and partitions of their own: nothing could mend such a topic.
    """
    client.MetadataRequest = admin_client.MetadataRequest = partial(MetadataRequest, allow_auto_topic_creation=False)


def wait_for_fenced_brokers() -> None:
    """Let every client of this process retry while the cluster lists no broker. Idempotent.

    The controller fences a broker that misses its heartbeats. That broker still answers, but leaves itself out of the
    list. If it is the only one, aiokafka fails an assertion.
    """
    client.AIOKafkaClient.coordinator_lookup = _find_coordinator


async def _find_coordinator(self: Any, *key: Any) -> Any:
    if not self.cluster.brokers():
        raise NodeNotReadyError("the cluster lists no broker")
    return await _ask_for_coordinator(self, *key)


def build_options(access: BusAccess) -> dict[str, Any]:
    """Return the options of every aiokafka client that say where the brokers are and who the client is."""
    create_no_topics()
    wait_for_fenced_brokers()
    client.create_conn = _connect
    client.AIOKafkaClient._metadata_update = _find_brokers
    options: dict[str, Any] = {
        "bootstrap_servers": access.bootstrap_servers,
        "request_timeout_ms": REQUEST_TIMEOUT_MS,
        "connections_max_idle_ms": IDLE_MS,
        "security_protocol": access.protocol.value,
        "ssl_context": build_ssl_context(access),
    }
    if access.mechanism is not None:
        options |= {
            "sasl_mechanism": access.mechanism.value,
            "sasl_plain_username": access.username,
            "sasl_plain_password": access.password,
            "sasl_oauth_token_provider": TokenFile(access.token_file) if access.token_file else None,
        }
    return options


async def _connect(*address: Any, **options: Any) -> Any:
    """Connect as aiokafka does, but say at a client's start why a broker refused it. Later the client tries again."""
    try:
        return await conn.create_conn(*address, **options)
    except BrokerResponseError as error:
        if "on_close" in options:  # not at the start
            raise
        raise Retry(Reason.BUS_UNREACHABLE, "log in", error=error) from error


async def _find_brokers(self: Any, cluster: Any, topics: Any) -> bool:
    """Ask those that are known, then the addresses of the settings, as Java's client does: all may have moved."""
    if not (is_known := await _ask_known_brokers(self, cluster, topics)):
        search = copy(self)  # a client forgets its partitions when it asks them, and a producer its numbers
        search.cluster, search._conns = type(self.cluster)(), {}
        with suppress(KafkaError, Retry):
            await search.bootstrap()
            for connection in search._conns.values():  # kept open only if the answer lists no broker
                connection.close()
            self.cluster._brokers = search.cluster._brokers or self.cluster._brokers
            is_known = await _ask_known_brokers(self, cluster, topics)
    return bool(is_known)


async def start_client(client: Any) -> None:
    """Start a consumer or producer. If that fails, stop it, or its asyncio tasks would leak."""
    try:
        with kafka_errors("connect"):
            await client.start()
    except BaseException:
        await client.stop()
        raise


async def stop_client(client: Any, timeout_s: float) -> None:
    """Stop within `timeout_s`, even when no broker answers: what still waits for a broker is abandoned."""
    try:
        async with asyncio.timeout(timeout_s):
            await client.stop()
    except TimeoutError as error:
        raise Retry(Reason.BUS_UNREACHABLE, "close connection") from error
    except asyncio.CancelledError:
        # Without a broker, aiokafka's consumer passes on the cancellation of its own requests.
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise


@contextmanager
def kafka_errors(action: str) -> Iterator[None]:
    """Translate aiokafka's errors, as the module docstring says."""
    try:
        yield
    except (MessageSizeTooLargeError, RecordTooLargeError) as error:
        raise Invalid(Reason.OVERSIZE, action) from error
    except ProducerFenced as error:
        raise Retry(Reason.LEASE_LOST, action) from error
    except (CommitFailedError, IllegalStateError, KafkaTimeoutError, TimeoutError, OSError) as error:
        raise Retry(Reason.BUS_UNREACHABLE, action, error=type(error).__name__) from error
    except KafkaError as error:
        if not _is_temporary(error):
            raise
        raise Retry(Reason.BUS_UNREACHABLE, action, error=type(error).__name__) from error


def _is_temporary(error: BaseException | None) -> bool:
    """Look at the causes too: a fenced producer that loses its broker raises a plain KafkaError."""
    while isinstance(error, KafkaError):
        # After 7 idle days (`transactional.id.expiration.ms`) brokers forget a fence. A new producer gets it again.
        if error.retriable or isinstance(error, InvalidProducerIdMapping):
            return True
        error = error.__cause__
    return False
