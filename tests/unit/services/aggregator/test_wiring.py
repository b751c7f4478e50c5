"""Tests that the aggregator exits when Kafka has lost its changelog topic."""

import asyncio

import pytest

from services.aggregator import wiring
from services.aggregator.changelog import changelog_topic
from services.aggregator.stream import SOURCES
from tests.kit.simulated_time import simulate
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId

OPERATOR = OperatorId(bytes(20))


def test_service_fails_only_when_the_changelog_alone_stays_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    lost = [changelog_topic(OPERATOR)]
    empty_broker, outage = [*SOURCES, *lost], Retry(Reason.BUS_UNREACHABLE, "administer topics")
    responses: list[list[str] | Retry] = [
        [],
        [],
        lost,
        [],
        lost,
        outage,
        outage,
        empty_broker,
        empty_broker,
        lost,
        lost,
    ]
    stop = asyncio.Event()

    async def fetch_missing_topics(*_: object) -> list[str]:
        if not responses:
            stop.set()
            return []
        if isinstance(response := responses.pop(0), Retry):
            raise response
        return response

    monkeypatch.setattr(wiring, "fetch_missing_topics", fetch_missing_topics)
    with pytest.raises(Retry, match="lost the changelog topic"):
        simulate(wiring.watch_changelog(BusAccess("127.0.0.1:9092"), OPERATOR, stop))
    assert responses == []
