"""Tests for the settings of the changelog topic that stores the aggregator's state."""

from services.aggregator.changelog import changelog_catalogue, changelog_topic
from zarathustra.bus.topics import Cleanup, Profile, load_catalogue
from zarathustra.core.types import OperatorId

OPERATOR = OperatorId(b"\x0a" * 20)


def test_changelog_has_the_source_topic_layout_and_unlimited_retention() -> None:
    layout = load_catalogue().profiles[Profile.TEST]
    catalogue = changelog_catalogue(OPERATOR, layout)
    (topic,) = catalogue.topics
    assert catalogue.profiles == {Profile.PRODUCTION: layout}
    assert (topic.name, topic.cleanup, topic.retention_ms) == (changelog_topic(OPERATOR), Cleanup.COMPACT, -1)
