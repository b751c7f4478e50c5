"""Describes who may enter a competition, and which gain wins."""

from zarathustra.core.types import Micro
from zarathustra.formats.measures import Measure
from zarathustra.starter_kit.prize import ANY_GAIN


def describe_entry_rules(measure: Measure, *, margin: Micro, invited_entries: int) -> dict[str, str]:
    """Describe a competition's margin and invitations by topic, if it has them."""
    rules = {}
    if measure.is_plain_gain and margin > ANY_GAIN:
        gain = f"{measure.format_gain(margin)} in {measure.name}"
        rules["margin"] = f"{gain}: a smaller gain can be luck, and wins nothing"
    if invited_entries:
        counted = "one entry counts" if invited_entries == 1 else f"{invited_entries} entries count"
        rules["entrants"] = f"by invitation; {counted} for each join code"
    return rules
