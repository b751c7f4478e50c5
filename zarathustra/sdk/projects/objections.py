"""Findings that stop `check` and `publish`, unless the owner states with `force` that the project is meant as it is."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

OVERRIDE: Final = "To go on anyway, pass `force` (--force)"


class Objection(str):
    """A sentence among a check's warnings that reports a measured harm, and so refuses the project by default."""

    __slots__ = ()


@dataclass(frozen=True)
class Objector:
    """Refuses a project for a finding or, with `force`, passes the finding to `warn`."""

    warn: Callable[[str], None]
    force: bool

    def object_to(self, reason: Reason, finding: str) -> None:
        """Raise Invalid with the finding, which is whole sentences, or only warn of it."""
        if not self.force:
            raise Invalid(reason, f"{finding} {OVERRIDE}").with_own_remedy()
        self.warn(finding)
