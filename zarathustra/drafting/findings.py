"""Which findings stop the creation of a competition, and which wait for `check` and `publish`."""

from collections.abc import Iterable
from typing import Final

from zarathustra.core.findings import Finding, Level, Rule, decide
from zarathustra.drafting.options import Options

# Creation goes on, because the host needs the public rows to train a better baseline, and nothing is public yet.
DEFERRED: Final = frozenset({Rule.WEAK_BASELINE, Rule.PERFECT_BASELINE, Rule.LOCAL_TIMES, Rule.SECRET_IN_DATA})


def review_findings(findings: Iterable[Finding], options: Options) -> tuple[Finding, ...]:
    """Raise Refusal with all findings that stop creation. Otherwise return those to show and to save.

    A class pays nothing, so no objection stops it. The folder keeps them, in case the host adds a prize later.
    """
    deferred = {rule for rule in Rule if rule.level is Level.OBJECTION} if options.is_class else DEFERRED
    return decide(findings, options.accepted | deferred)
