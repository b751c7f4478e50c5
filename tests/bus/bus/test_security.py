"""Tests of SASL, TLS and ACLs on a real broker: outsiders cannot write to our topics or move our offsets."""

import asyncio
import base64
import json
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
import trustme
from aiokafka.errors import (
    ClusterAuthorizationFailedError,  # for a producer that may not write to any topic
    GroupAuthorizationFailedError,
    TopicAuthorizationFailedError,
    TransactionalIdAuthorizationFailed,
)

from tests.kit.bus.records import read
from tests.kit.bus.secured_broker import SecuredBroker, build_secured_broker
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import allow, create_topics, fetch_missing_topics
from zarathustra.bus.kafka.grants import list_operator_topics, plan_operator_grants, plan_service_grants
from zarathustra.bus.kafka.member import KafkaConsumer, KafkaProducer
from zarathustra.bus.records import Record
from zarathustra.bus.topics import Profile, group_name, group_topics, load_catalogue
from zarathustra.core.errors import Retry
from zarathustra.core.types import OperatorId, Topic

ALICE, BOB = OperatorId(b"\xa1" * 20), OperatorId(b"\xb0" * 20)
INDEXER = "indexer.1"
PASSWORDS = {"alice": "alice-development-password", "bob": "bob-development-password", "indexer": "x" * 12}


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecuredBroker]:
    """A secured broker with accounts for the operators alice and bob, and for the indexer."""
    secured = build_secured_broker(tmp_path_factory.mktemp("secured"), PASSWORDS)
    with asyncio.Runner() as runner:
        runner.run(secured.broker.start())
        runner.run(prepare(secured.administrator))
        yield secured
        runner.run(secured.broker.stop())


async def prepare(administrator: BusAccess) -> None:
    catalogue = load_catalogue()
    groups = [group_name("validator", operator) for operator in (ALICE, BOB)]
    await create_topics(administrator, profile=Profile.TEST, groups=groups)
    for user, operator in (("alice", ALICE), ("bob", BOB), ("carol", BOB), ("dave", BOB)):
        await allow(administrator, user, plan_operator_grants(catalogue, operator))
    await allow(administrator, "indexer", plan_service_grants(catalogue, "indexer", [INDEXER]))


def log_in(secured: SecuredBroker, user: str) -> BusAccess:
    return secured.log_in(user, PASSWORDS[user])


async def send(access: BusAccess, topic: str, *, fence: str | None = None) -> None:
    async with KafkaProducer(access, client_id="test", send_timeout_s=5, fence=fence) as producer:
        await producer.send([Record(topic, b"key", b"value")])


async def test_operator_can_read_and_write_with_its_own_topics_and_group(secured: SecuredBroker) -> None:
    group = group_name("validator", ALICE)
    topics = [Topic.EVALUATIONS, group_topics(group).retry]
    await send(log_in(secured, "alice"), Topic.EVALUATIONS)
    await send(log_in(secured, "alice"), group_topics(group).retry)
    async with KafkaConsumer(log_in(secured, "alice"), group=group, topics=topics) as consumer:
        deliveries = await read(consumer, 2)
        await consumer.commit({delivery.get_partition(): delivery.offset + 1 for delivery in deliveries})


async def test_operator_login_reports_only_uncreated_topics_as_missing(
    secured: SecuredBroker,
) -> None:
    needed = list_operator_topics(load_catalogue(), ALICE)
    missing = await fetch_missing_topics(log_in(secured, "alice"), needed)
    created = {Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES}
    assert set(needed) - set(missing) == created | set(group_topics(group_name("validator", ALICE)))


@pytest.mark.parametrize(
    "topic", [Topic.CHAIN_EVENTS, Topic.INDEXER_CHECKPOINT, group_topics(group_name("validator", BOB)).retry]
)
async def test_operator_cannot_write_to_topics_of_others(secured: SecuredBroker, topic: str) -> None:
    with pytest.raises(TopicAuthorizationFailedError):
        await send(log_in(secured, "alice"), topic)


async def test_operator_cannot_join_another_operators_group(secured: SecuredBroker) -> None:
    consumer = KafkaConsumer(log_in(secured, "alice"), group=group_name("validator", BOB), topics=[Topic.EVALUATIONS])
    with pytest.raises(GroupAuthorizationFailedError):
        async with consumer:
            await read(consumer, 1)


async def test_indexer_can_write_to_its_topics_with_its_transactional_id(secured: SecuredBroker) -> None:
    await send(log_in(secured, "indexer"), Topic.CHAIN_EVENTS, fence=INDEXER)
    await send(log_in(secured, "indexer"), Topic.INDEXER_CHECKPOINT, fence=INDEXER)


async def test_operator_cannot_use_the_indexers_transactional_id(secured: SecuredBroker) -> None:
    with pytest.raises(TransactionalIdAuthorizationFailed):
        await send(log_in(secured, "alice"), Topic.EVALUATIONS, fence=INDEXER)


async def test_rejected_login_gives_the_reason_and_is_retryable(secured: SecuredBroker) -> None:
    with pytest.raises(Retry, match="invalid credentials"):
        await send(secured.log_in("alice", "wrong"), Topic.EVALUATIONS)
    with pytest.raises(Retry, match="invalid_token"):
        await send(secured.show_token(build_token("dave", seconds=-600)), Topic.EVALUATIONS)


async def test_certificate_login_is_identified_by_the_certificate_name(secured: SecuredBroker) -> None:
    await send(secured.show_certificate("carol"), Topic.ATTESTATIONS)
    with pytest.raises(ClusterAuthorizationFailedError):
        await send(secured.show_certificate("mallory"), Topic.ATTESTATIONS)


async def test_token_file_login_is_identified_by_the_token_subject(secured: SecuredBroker) -> None:
    await send(secured.show_token(build_token("dave")), Topic.ATTESTATIONS)
    with pytest.raises(ClusterAuthorizationFailedError):
        await send(secured.show_token(build_token("mallory")), Topic.ATTESTATIONS)


async def test_password_is_not_sent_to_a_broker_with_an_untrusted_ca(secured: SecuredBroker, tmp_path: Path) -> None:
    trustme.CA().cert_pem.write_to_path(tmp_path / "other.pem")
    access = replace(log_in(secured, "alice"), ca_file=tmp_path / "other.pem")
    with pytest.raises(Retry):
        await send(access, Topic.EVALUATIONS)


def build_token(subject: str, *, seconds: int = 600) -> str:
    """Return an unsigned JSON web token, which a broker without a key server accepts."""
    now = int(time.time())
    parts = ({"alg": "none"}, {"sub": subject, "iat": now, "exp": now + seconds, "scope": ""})
    return ".".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in parts) + "."
