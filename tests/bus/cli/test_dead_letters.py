"""Tests of `zarathustra dead-letters` on a real broker."""

import asyncio
import json
from typing import Any

import pytest

from tests.kit.bus.buses import KafkaBus, unique_name
from zarathustra.bus.dead_letters import build_dead_letter, parse_retry_record
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import create_topics
from zarathustra.bus.kafka.reading import read_topic
from zarathustra.bus.records import Delivery, Record
from zarathustra.bus.topics import Profile, group_topics
from zarathustra.cli.main import main
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

pytest_plugins = ["tests.kit.bus.kafka_fixture"]

GIVEN_UP = Delivery(Record("chain-events.v1", b"project", b"event", {"id": b"\x01"}), 2, 17, 1_700_000_000_000)


async def give_up(access: BusAccess, group: str) -> None:
    await create_topics(access, profile=Profile.TEST, groups=[group])
    error = Invalid(Reason.UNPARSABLE, "read event \x1b[2J")
    async with KafkaBus(access.bootstrap_servers).producer() as producer:
        await producer.send([build_dead_letter(GIVEN_UP, error, topic=group_topics(group).dead_letters)])


async def read_all(access: BusAccess, topic: str) -> list[Delivery]:
    return await read_topic(access, topic)


def test_dead_letters_can_be_listed_shown_and_reprocessed(
    kafka_bootstrap: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    group, access = unique_name("performer"), BusAccess(kafka_bootstrap)
    monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", kafka_bootstrap)
    asyncio.run(give_up(access, group))

    def run(*arguments: str, status: int = 0) -> str:
        with pytest.raises(SystemExit) as ended:
            main(["dead-letters", *arguments])
        assert (ended.value.code or 0) == status
        return capsys.readouterr().out

    (letter,) = json.loads(run("list", group, "--json"))
    assert (letter["reason"], letter["source"]) == ("unparsable", "chain-events.v1 2/17")
    assert "\x1b" not in run("show", group, letter["name"])
    shown: dict[str, Any] = json.loads(run("show", group, letter["name"], "--json"))
    assert bytes.fromhex(shown["value"]) == GIVEN_UP.record.value

    run("replay", group, "0/99", status=1)
    run("replay", group, letter["name"])
    (back,) = asyncio.run(read_all(access, group_topics(group).retry))
    assert parse_retry_record(back).delivery.record == GIVEN_UP.record
    assert parse_retry_record(back).attempt == 1
