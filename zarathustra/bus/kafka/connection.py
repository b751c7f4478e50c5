"""Connection setup shared by all Kafka clients: TLS, SASL, aiokafka workarounds and error translation.

Only this package imports aiokafka. A temporary error becomes Retry(BUS_UNREACHABLE), an oversized record
Invalid(OVERSIZE), and a fenced producer Retry(LEASE_LOST). Other errors, such as a missing permission, propagate
because retrying would not help.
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
IDLE_MS: Final = 180_000  # Azure drops idle connections after 240 s, which would delay the next vote by 20 s
CANNOT_CONNECT: Final = "cannot connect to Kafka"
_ask_known_brokers = client.AIOKafkaClient._metadata_update
_ask_for_coordinator = client.AIOKafkaClient.coordinator_lookup


class TokenFile(AbstractTokenProvider):  # type: ignore[misc]  # aiokafka has no types
    """OAuth token provider that rereads a file, which a sidecar or Kubernetes keeps up to date.

    Lines after the first are SASL extensions as `name=value`, such as Confluent Cloud's `logicalCluster`.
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
        """Return the SASL extensions that were read with the last token."""
        return self._extensions


class _TokenLogin(conn.OAuthAuthenticator):  # type: ignore[misc]
    """OAUTHBEARER authenticator that notices a rejected token, which aiokafka would mistake for a success."""

    async def step(self, answer: bytes | None) -> tuple[bytes, bool] | None:
        step: tuple[bytes, bool] | None = (b"\x01", True) if answer else await super().step(answer)
        return step


class _RenewedContext(ssl.SSLContext):
    """SSL context that reloads its certificates for each connection, or keeps the last good ones if that fails."""

    read: Callable[[], ssl.SSLContext]
    last: ssl.SSLContext

    def wrap_bio(self, *args: Any, **options: Any) -> ssl.SSLObject:
        with suppress(OSError):
            self.last = self.read()
        return self.last.wrap_bio(*args, **options)


def build_ssl_context(access: BusAccess) -> ssl.SSLContext | None:
    """Return a client TLS context that picks up renewed certificate files, or None for a plaintext connection.

    The broker's certificate and host name are always verified. Raises Invalid(BAD_SETTING) if a file is not a valid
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
    # Loading the system's certificates takes 40 ms, so they are not reloaded.
    return context if access.ca_file or access.cert_file else context.last


def _read_certificates(access: BusAccess) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=access.ca_file)
    if access.cert_file is not None:
        context.load_cert_chain(access.cert_file, access.key_file)
    return context


def disable_topic_auto_creation() -> None:
    """Disable topic auto-creation for all clients in this process. Idempotent. Call it before opening a client.

    Brokers with default settings would create the topic with their own partition count, which could not be fixed later.
    """
    client.MetadataRequest = admin_client.MetadataRequest = partial(MetadataRequest, allow_auto_topic_creation=False)


def wait_for_fenced_brokers() -> None:
    """Make all clients in this process retry while the cluster lists no broker. Idempotent.

    The controller fences a broker that misses its heartbeats. That broker still responds, but omits itself from the
    list. If it is the only broker, aiokafka fails an assertion.
    """
    client.AIOKafkaClient.coordinator_lookup = _find_coordinator


async def _find_coordinator(self: Any, *key: Any) -> Any:
    if not self.cluster.brokers():
        raise NodeNotReadyError("the cluster lists no broker")
    return await _ask_for_coordinator(self, *key)


def build_options(access: BusAccess) -> dict[str, Any]:
    """Patch aiokafka, and return the connection and authentication options that all its clients share."""
    disable_topic_auto_creation()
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
    """Connect to a Kafka broker. If it rejects the login during startup, raise Retry with the broker's error.

    After startup, errors are passed on unchanged to aiokafka, which retries.
    """
    try:
        return await conn.create_conn(*address, **options)
    except BrokerResponseError as error:
        if "on_close" in options:  # not at the start
            raise
        raise Retry(Reason.BUS_UNREACHABLE, "log in", error=error) from error


async def _find_brokers(self: Any, cluster: Any, topics: Any) -> bool:
    """Refresh the metadata from the known brokers, or from the bootstrap servers if all brokers have moved."""
    if not (is_known := await _ask_known_brokers(self, cluster, topics)):
        search = copy(self)  # bootstrapping resets a client's partitions and a producer's sequence numbers
        search.cluster, search._conns = type(self.cluster)(), {}
        with suppress(KafkaError, Retry):
            await search.bootstrap()
            for connection in search._conns.values():  # kept open only if the answer lists no broker
                connection.close()
            self.cluster._brokers = search.cluster._brokers or self.cluster._brokers
            is_known = await _ask_known_brokers(self, cluster, topics)
    return bool(is_known)


async def start_client(client: Any, access: BusAccess) -> None:
    """Start a consumer or producer. If that fails, stop it, or its asyncio tasks would leak."""
    try:
        with kafka_errors(CANNOT_CONNECT, brokers=access.bootstrap_servers):
            await client.start()
    except BaseException:
        await client.stop()
        raise


async def stop_client(client: Any, timeout_s: float) -> None:
    """Stop a client within `timeout_s`, abandoning pending requests if no broker responds."""
    try:
        async with asyncio.timeout(timeout_s):
            await client.stop()
    except TimeoutError as error:
        raise Retry(Reason.BUS_UNREACHABLE, "close connection") from error
    except asyncio.CancelledError:
        # With no broker, aiokafka's consumer leaks the cancellation of its own requests.
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise


@contextmanager
def kafka_errors(action: str, **details: object) -> Iterator[None]:
    """Context manager that translates aiokafka's errors into Retry and Invalid. An outage gets the `details`."""
    try:
        yield
    except (MessageSizeTooLargeError, RecordTooLargeError) as error:
        raise Invalid(Reason.OVERSIZE, action) from error
    except ProducerFenced as error:
        raise Retry(Reason.LEASE_LOST, action) from error
    except (CommitFailedError, IllegalStateError, KafkaTimeoutError, TimeoutError, OSError) as error:
        raise Retry(Reason.BUS_UNREACHABLE, action, **details, error=type(error).__name__) from error
    except KafkaError as error:
        if not _is_temporary(error):
            raise
        raise Retry(Reason.BUS_UNREACHABLE, action, **details, error=type(error).__name__) from error


def _is_temporary(error: BaseException | None) -> bool:
    """Return whether a Kafka error or any of its causes is retriable.

    The causes matter because a transactional producer that loses its broker raises a plain KafkaError.
    """
    while isinstance(error, KafkaError):
        # Brokers forget a transactional id after 7 idle days (`transactional.id.expiration.ms`). A new producer
        # registers it again.
        if error.retriable or isinstance(error, InvalidProducerIdMapping):
            return True
        error = error.__cause__
    return False
