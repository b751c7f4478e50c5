"""Describes who may enter a competition, and which gain wins."""

from zarathustra.core.statistics.step_test import MAX_ENTRIES, MIN_ENTRIES, estimate_passing_share
from zarathustra.core.types import Micro
from zarathustra.formats.measures import Measure
from zarathustra.starter_kit.prize import ANY_GAIN


def describe_entry_rules(measure: Measure, *, margin: Micro, invited_entries: int) -> dict[str, str]:
    """Describe a competition's rule against luck and its invitations by topic, if it has them."""
    rules = {}
    if measure.has_step_test and measure.test_rows:
        few, many = (estimate_passing_share(measure.test_rows, count) for count in (MIN_ENTRIES, MAX_ENTRIES))
        rules["luck"] = (
            f"a win must pass a test against luck, which usually takes a gain of {_format_share(few)}, or "
            f"{_format_share(many)} among thousands of entries"
        )
    if measure.is_plain_gain and margin > ANY_GAIN:
        gain = f"{measure.format_gain(margin)} in {measure.name}"
        rules["margin"] = f"{gain}: a smaller gain can be luck, and wins nothing"
    if invited_entries:
        counted = "one entry counts" if invited_entries == 1 else f"{invited_entries} entries count"
        rules["entrants"] = f"by invitation; {counted} for each join code"
    return rules


def _format_share(share: float) -> str:
    return f"{100 * share:.2g}%"
