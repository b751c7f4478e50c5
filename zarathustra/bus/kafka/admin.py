"""Kafka administration: creates and checks topics, and grants ACLs."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence, Set
from contextlib import asynccontextmanager
from typing import Any, Final

from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import IncompatibleBrokerVersion, TopicAlreadyExistsError, for_code
from aiokafka.protocol.admin import CreateAclsRequest

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.connection import CANNOT_CONNECT, build_options, kafka_errors
from zarathustra.bus.kafka.grants import Grant
from zarathustra.bus.kafka.topic_settings import (
    PACKING,
    describe_wrong_settings,
    format_fix_command,
    is_compressed_by_brokers,
)
from zarathustra.bus.topics import (
    Profile,
    ProfileSpec,
    TopicCatalogue,
    TopicPlan,
    find_missing_topics,
    load_catalogue,
    plan_topics,
    unknown_topics,
)
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason

ANY_HOST: Final = "*"
ALLOW: Final = 3  # Kafka's ACL permission type
KNOWN_SECONDS: Final = 30.0  # timeout for new topics to reach all brokers; a busy cluster takes 1-2 s
LOOK_SECONDS: Final = 0.05


async def create_topics(
    access: BusAccess,
    *,
    profile: Profile,
    groups: Iterable[str] = (),
    catalogue: TopicCatalogue | None = None,
) -> list[str]:
    """Create the topics of `proto/topics.yaml` and the per-group topics of `groups`, and return the new names.

    This is idempotent and safe to run concurrently. Raises Retry(BUS_UNREACHABLE), and Invalid(BAD_SETTING) listing
    every existing topic with a different partition count, since keys would map to other partitions.

    After creating the topics, it also raises Invalid(BAD_SETTING), with the command to fix it, if an existing topic is
    misconfigured. That check is skipped for a custom `catalogue`, so that a service can start on an older topic.
    """
    plans = plan_topics(catalogue or load_catalogue(), profile=profile, groups=groups)
    async with _open_admin_client(access) as admin:
        missing = find_missing_topics(plans, await _fetch_partitions(admin))
        created = await _create_and_wait(admin, missing) if missing else []
        if catalogue is None:
            await _check_settings(admin, [plan for plan in plans if plan.name not in created])
        return created


async def fetch_missing_topics(access: BusAccess, names: Iterable[str]) -> list[str]:
    """Return the topics that do not exist or are not visible to this user. Raises Retry(BUS_UNREACHABLE)."""
    async with _open_admin_client(access) as admin:
        existing = await _fetch_partitions(admin)
    return [name for name in names if name not in existing]


async def allow(access: BusAccess, user: str, grants: Iterable[Grant]) -> None:
    """Create the ACLs in `grants` for `user`. Idempotent. `access` needs permission to alter the cluster.

    Raises Invalid(BAD_SETTING) if the brokers reject the request, and Retry(BUS_UNREACHABLE).
    """
    async with _open_admin_client(access) as admin:
        for grant in grants:
            request = CreateAclsRequest(
                grant.resource, grant.name, grant.pattern, f"User:{user}", ANY_HOST, grant.operation, ALLOW
            )
            response = await admin._send_to_controller(request)  # aiokafka 0.14 has no public method for this
            for code, message in response.creation_responses:
                _check_response(code, message, "allow a user", user=user)


async def fetch_broker_count(access: BusAccess) -> int:
    """Return how many running brokers the cluster reports. Raises Retry(BUS_UNREACHABLE)."""
    async with _open_admin_client(access) as admin:
        return len((await admin.describe_cluster())["brokers"])


async def check_topics(access: BusAccess, names: Sequence[str]) -> None:
    """Check that the topics exist and that the brokers do not compress them (see `batches`).

    Raises Invalid(BAD_SETTING) otherwise, and Retry(BUS_UNREACHABLE).
    """
    async with _open_admin_client(access) as admin:
        existing = await _fetch_partitions(admin)
        if missing := [name for name in names if name not in existing]:
            raise unknown_topics(missing)
        settings = await _fetch_settings(admin, names)
    if packed := [name for name in names if is_compressed_by_brokers(settings[name])]:
        commands = [format_fix_command(name, {PACKING: "producer"}) for name in packed]
        raise Invalid(
            Reason.BAD_SETTING, "brokers compress these topics, and services skip compressed records", fix=commands
        )


async def fetch_layout(access: BusAccess, topic: str) -> ProfileSpec:
    """Return the partition count and replication of an existing topic, to copy for a new topic.

    `min_insync_replicas` is not read, but set to the replication minus one, and at least 1. Raises Invalid(BAD_SETTING)
    if the topic does not exist, and Retry(BUS_UNREACHABLE).
    """
    async with _open_admin_client(access) as admin:
        partitions = [part for found in await admin.describe_topics([topic]) for part in found["partitions"]]
    if not partitions:
        raise unknown_topics([topic])

    replication = len(partitions[0]["replicas"])
    return ProfileSpec(len(partitions), replication, min_insync_replicas=max(1, replication - 1))


async def _create_and_wait(admin: Any, missing: Sequence[TopicPlan]) -> list[str]:
    response = await admin.create_topics([_build_new_topic(plan) for plan in missing])
    created = _list_created(response.topic_errors)
    await _wait_until_known(admin, {plan.name for plan in missing})
    return created


async def _check_settings(admin: Any, plans: Sequence[TopicPlan]) -> None:
    """Raise Invalid(BAD_SETTING) listing each misconfigured topic setting, and the command that fixes it."""
    settings = await _fetch_settings(admin, [plan.name for plan in plans])
    wrong = [text for plan in plans if (text := describe_wrong_settings(plan, settings[plan.name]))]
    if wrong:
        raise Invalid(Reason.BAD_SETTING, "topic settings differ from topics.yaml", drift="; ".join(wrong))


async def _fetch_settings(admin: Any, names: Sequence[str]) -> dict[str, dict[str, str]]:
    """Return each topic's writable settings. They are empty if this user may not read them."""
    found: dict[str, dict[str, str]] = {name: {} for name in names}
    if not names:
        return found
    try:
        answers = await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, name) for name in names])
    except IncompatibleBrokerVersion:  # some Kafka-compatible platforms lack this request
        return found
    for answer in answers:
        for _code, _message, _kind, topic, entries in answer.resources:  # no entries where there is an error
            found[topic] = {name: value for name, value, is_read_only, *_ in entries if not is_read_only}
    return found


async def _wait_until_known(admin: Any, names: Set[str]) -> None:
    """Wait until our broker lists the new topics, which happens shortly after the controller creates them."""
    try:
        async with asyncio.timeout(KNOWN_SECONDS):
            while not names <= (await _fetch_partitions(admin)).keys():
                await asyncio.sleep(LOOK_SECONDS)
    except TimeoutError as error:
        raise Retry(Reason.BUS_UNREACHABLE, "new topics do not appear", seconds=KNOWN_SECONDS) from error


async def _fetch_partitions(admin: Any) -> dict[str, int]:
    """Return how many partitions each existing topic has."""
    return {topic["topic"]: len(topic["partitions"]) for topic in await admin.describe_topics()}


def _build_new_topic(plan: TopicPlan) -> NewTopic:
    return NewTopic(plan.name, plan.partitions, plan.replication, topic_configs=dict(plan.configs))


def _list_created(answers: Iterable[tuple[str, int, str | None]]) -> list[str]:
    """Return the topics that this request created, ignoring those that already existed. Raises on other errors."""
    new = [answer for answer in answers if for_code(answer[1]) is not TopicAlreadyExistsError]
    for name, code, message in new:
        _check_response(code, message, "create topic", topic=name)
    return [name for name, _code, _message in new]


def _check_response(code: int, message: str | None, action: str, **details: str) -> None:
    """Raise for a broker's error code: Retry if the error is temporary, otherwise Invalid(BAD_SETTING)."""
    if code != 0:
        # A fenced broker is reported as an invalid replication factor.
        if for_code(code).retriable or "currently fenced" in (message or ""):
            raise Retry(Reason.BUS_UNREACHABLE, action, **details, error=for_code(code).__name__)
        raise Invalid(Reason.BAD_SETTING, action, **details, error=for_code(code).__name__, detail=message)


@asynccontextmanager
async def _open_admin_client(access: BusAccess) -> AsyncIterator[Any]:
    admin = AIOKafkaAdminClient(**build_options(access))
    try:
        with kafka_errors(CANNOT_CONNECT, brokers=access.bootstrap_servers):
            await admin.start()
        with kafka_errors("administer topics", brokers=access.bootstrap_servers):
            yield admin
    finally:
        await admin.close()
