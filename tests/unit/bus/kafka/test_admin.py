"""Tests for how the Kafka admin code interprets a broker's responses about topics."""

from typing import Any

import pytest
from aiokafka.errors import InvalidTopicError, TopicAlreadyExistsError

from tests.kit.simulated_time import simulate
from zarathustra.bus.kafka.admin import KNOWN_SECONDS, LOOK_SECONDS, _list_created, _wait_until_known
from zarathustra.core.errors import Invalid, Retry


def test_topic_already_created_by_another_process_is_not_an_error() -> None:
    answers = [("ours", 0, None), ("theirs", TopicAlreadyExistsError.errno, "exists")]
    assert _list_created(answers) == ["ours"]
    with pytest.raises(Invalid, match="InvalidTopicError"):
        _list_created([*answers, ("?", InvalidTopicError.errno, "no name")])


class Admin:
    """Fake admin client whose broker knows one more topic on each request."""

    looks = 0

    async def describe_topics(self) -> list[dict[str, Any]]:
        self.looks += 1
        return [{"topic": str(number), "partitions": [0]} for number in range(self.looks)]


def test_wait_until_known_waits_for_the_last_topic() -> None:
    admin = Admin()
    simulate(_wait_until_known(admin, {"0", "1", "2", "3"}))
    assert admin.looks == 4


def test_wait_until_known_times_out_if_a_topic_never_appears() -> None:
    admin = Admin()
    with pytest.raises(Retry, match="do not appear"):
        simulate(_wait_until_known(admin, {"no such topic"}))
    assert admin.looks == pytest.approx(KNOWN_SECONDS / LOOK_SECONDS, abs=2)
