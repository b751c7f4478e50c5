"""The topics of a cluster, and who may use them: create them, and see what is there."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Sequence, Set
from contextlib import asynccontextmanager
from typing import Any, Final

from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import IncompatibleBrokerVersion, TopicAlreadyExistsError, for_code
from aiokafka.protocol.admin import CreateAclsRequest

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.connection import build_options, kafka_errors
from zarathustra.bus.kafka.grants import Grant
from zarathustra.bus.kafka.topic_settings import PACKING, describe_wrong_settings, format_mending, is_packed_by_brokers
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
ALLOW: Final = 3  # Kafka's number
KNOWN_SECONDS: Final = 30.0  # for new topics to be known everywhere; a busy cluster takes a second or two
LOOK_SECONDS: Final = 0.05


async def create_topics(
    access: BusAccess,
    *,
    profile: Profile,
    groups: Iterable[str] = (),
    catalogue: TopicCatalogue | None = None,
) -> list[str]:
    """Create the topics of `proto/topics.yaml`, and those that each of `groups` has for itself.

    Idempotent; several processes may run it at the same time. Returns the names that it created. Raises
    Invalid(BAD_SETTING) with the name of every topic that exists with another number of partitions (keys would move
    to other partitions), and Retry(BUS_UNREACHABLE).

    Then raises Invalid(BAD_SETTING) too if topics that existed have other settings than the table, and says what mends
    them. Not so for a `catalogue` of the caller's own: a service that creates its topic must also start on an old one.
    """
    plans = plan_topics(catalogue or load_catalogue(), profile=profile, groups=groups)
    async with _administer(access) as admin:
        missing = find_missing_topics(plans, await _fetch_partitions(admin))
        created = await _create(admin, missing) if missing else []
        if catalogue is None:
            await _check_settings(admin, [plan for plan in plans if plan.name not in created])
        return created


async def fetch_missing_topics(access: BusAccess, names: Iterable[str]) -> list[str]:
    """Return which topics do not exist, or may not be seen by this user. Raises Retry(BUS_UNREACHABLE)."""
    async with _administer(access) as admin:
        existing = await _fetch_partitions(admin)
    return [name for name in names if name not in existing]


async def allow(access: BusAccess, user: str, grants: Iterable[Grant]) -> None:
    """Allow `user` what `grants` say. Idempotent. The client that `access` names must be allowed to alter the cluster.

    Raises Invalid(BAD_SETTING) when the brokers refuse, Retry(BUS_UNREACHABLE).
    """
    async with _administer(access) as admin:
        for grant in grants:
            request = CreateAclsRequest(
                grant.resource, grant.name, grant.pattern, f"User:{user}", ANY_HOST, grant.operation, ALLOW
            )
            response = await admin._send_to_controller(request)  # aiokafka 0.14 has the request, but no call for it
            for code, message in response.creation_responses:
                _validate_answer(code, message, "allow a user", user=user)


async def fetch_broker_count(access: BusAccess) -> int:
    """Return how many running brokers the cluster reports. Raises Retry(BUS_UNREACHABLE)."""
    async with _administer(access) as admin:
        return len((await admin.describe_cluster())["brokers"])


async def check_topics(access: BusAccess, names: Sequence[str]) -> None:
    """Raise Invalid(BAD_SETTING) unless a consumer can read all of them, and Retry(BUS_UNREACHABLE).

    They must exist, and their brokers must not pack what honest producers send: see `kafka_batches`.
    """
    async with _administer(access) as admin:
        existing = await _fetch_partitions(admin)
        if missing := [name for name in names if name not in existing]:
            raise unknown_topics(missing)
        settings = await _fetch_settings(admin, names)
    if packed := [name for name in names if is_packed_by_brokers(settings[name])]:
        mending = [format_mending(name, {PACKING: "producer"}) for name in packed]
        raise Invalid(
            Reason.BAD_SETTING, "brokers pack these topics, and no service reads packed records", mend=mending
        )


async def fetch_layout(access: BusAccess, topic: str) -> ProfileSpec:
    """Return the partitions and the replication of an existing topic, so that another topic can get the same.

    `min_insync_replicas` is not read: it is the replication minus one, at least 1.
    Raises Invalid(BAD_SETTING) when the topic does not exist, Retry(BUS_UNREACHABLE).
    """
    async with _administer(access) as admin:
        partitions = [part for found in await admin.describe_topics([topic]) for part in found["partitions"]]
    if not partitions:
        raise unknown_topics([topic])

    replication = len(partitions[0]["replicas"])
    return ProfileSpec(len(partitions), replication, min_insync_replicas=max(1, replication - 1))


async def _create(admin: Any, missing: Sequence[TopicPlan]) -> list[str]:
    response = await admin.create_topics([_build_new_topic(plan) for plan in missing])
    created = _list_created(response.topic_errors)
    await _wait_until_known(admin, {plan.name for plan in missing})
    return created


async def _check_settings(admin: Any, plans: Sequence[TopicPlan]) -> None:
    """Raise Invalid(BAD_SETTING) with all that differs from the plans, and what mends it."""
    settings = await _fetch_settings(admin, [plan.name for plan in plans])
    wrong = [text for plan in plans if (text := describe_wrong_settings(plan, settings[plan.name]))]
    if wrong:
        raise Invalid(Reason.BAD_SETTING, "topics are set otherwise than their table", drift="; ".join(wrong))


async def _fetch_settings(admin: Any, names: Sequence[str]) -> dict[str, dict[str, str]]:
    """Return the settings of each topic that can be changed; none where this user may not see them."""
    found: dict[str, dict[str, str]] = {name: {} for name in names}
    if not names:
        return found
    try:
        answers = await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, name) for name in names])
    except IncompatibleBrokerVersion:  # not every platform that speaks Kafka's protocol has this request
        return found
    for answer in answers:
        for _code, _message, _kind, topic, entries in answer.resources:  # no entries where there is an error
            found[topic] = {name: value for name, value, is_read_only, *_ in entries if not is_read_only}
    return found


async def _wait_until_known(admin: Any, names: Set[str]) -> None:
    """Wait until the broker that answers us knows the topics: it learns of them a moment after the controller."""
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
    """Return the topics that no other process created first. Raises Invalid when the broker refuses one."""
    new = [answer for answer in answers if for_code(answer[1]) is not TopicAlreadyExistsError]
    for name, code, message in new:
        _validate_answer(code, message, "create topic", topic=name)
    return [name for name, _code, _message in new]


def _validate_answer(code: int, message: str | None, action: str, **details: str) -> None:
    """Raise Invalid(BAD_SETTING) when a broker refused the action, and Retry if that is temporary."""
    if code != 0:
        if for_code(code).retriable or "currently fenced" in (message or ""):  # has the code of too many replicas
            raise Retry(Reason.BUS_UNREACHABLE, action, **details, error=for_code(code).__name__)
        raise Invalid(Reason.BAD_SETTING, action, **details, error=for_code(code).__name__, detail=message)


@asynccontextmanager
async def _administer(access: BusAccess) -> AsyncIterator[Any]:
    admin = AIOKafkaAdminClient(**build_options(access))
    try:
        with kafka_errors("administer topics"):
            await admin.start()
            yield admin
    finally:
        await admin.close()
