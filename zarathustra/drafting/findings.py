"""What creation does about a flaw that would let an entry win without being better."""

from collections.abc import Sequence

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options


class Flaw(str):
    """A warning for which `check` and `publish` refuse a competition with a prize, unless they are forced."""

    __slots__ = ()


class BaselineWarning(str):
    """A warning that ends when the host replaces the baseline's file."""

    __slots__ = ()


class WeakBaseline(BaselineWarning, Flaw):
    """A flaw of the baseline. Creation goes on, because the host needs the public rows to train a better one."""

    __slots__ = ()


def refuse_unless_class(findings: Sequence[str], options: Options) -> list[str]:
    """Raise Invalid(BAD_DATA) with any findings, which are whole sentences. A class pays nothing, and gets warnings."""
    if findings and not options.is_class:
        raise Invalid(Reason.BAD_DATA, " ".join(findings).removesuffix(".")).with_own_remedy()
    return list(map(Flaw, findings))  # the host could still add a prize to the terms
