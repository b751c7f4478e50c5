"""Which findings stop the creation of a competition, and which wait for `check` and `publish`."""

from collections.abc import Iterable
from typing import Final

from zarathustra.core.findings import Accepted, Finding, Level, Rule, decide
from zarathustra.drafting.options import Options

# Creation goes on, because the host needs the public rows to train a better baseline, and nothing is public yet.
DEFERRED: Final = frozenset({Rule.WEAK_BASELINE, Rule.PERFECT_BASELINE, Rule.LOCAL_TIMES, Rule.SECRET_IN_DATA})


def review_findings(findings: Iterable[Finding], options: Options) -> tuple[Finding, ...]:
    """Raise Refusal with all findings that stop creation. Otherwise return those to show and to save.

    A class pays nothing, so no objection stops it. The folder keeps them, in case the host adds a prize later.
    """
    return decide(findings, list_waived(options), deferred=DEFERRED)


def list_waived(options: Options) -> Accepted:
    """Return the rules that the host has accepted, and for a class all objections but that to a secret."""
    harmless = {rule for rule in Rule if options.is_class and rule.level is Level.OBJECTION}
    return options.accepted | (harmless - {Rule.SECRET_IN_DATA})
