"""The rules that differ between today's competitions and those of version 1, which run as in release 0.3.0.

Today's markets can have both kinds; `chain.contract_releases` has the rules that depend on the market. VERSION_1
is here because the core reads it, and imports no other package. Its client code is in `legacy.competitions`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

from zarathustra.core.competition.phases import Phase, Stage

_TIMED_PHASES: Final = (Phase.AWAITING_TEST_SET, Phase.CLAIMS, Phase.TURN)


@dataclass(frozen=True)
class Ruleset:
    """The rules of one version of competitions. The defaults are today's."""

    allows_relayers: bool = True
    ends_if_empty: bool = True  # at the deadline, if nobody has registered
    has_owner_deadlines: bool = True  # to cancel, and to release the test set
    skippable: tuple[Phase, ...] = _TIMED_PHASES
    prolongable: tuple[Phase, ...] = _TIMED_PHASES
    # These replace texts of `core.formatting.competitions`.
    phase_texts: Mapping[Phase, str] = field(default_factory=dict)
    stage_texts: Mapping[Stage, str] = field(default_factory=dict)


CURRENT: Final = Ruleset()
VERSION_1: Final = Ruleset(
    allows_relayers=False,
    ends_if_empty=False,
    has_owner_deadlines=False,
    skippable=(Phase.TURN,),
    prolongable=(),
    phase_texts={
        Phase.AWAITING_TEST_SET: "registration is closed; the host can release the test set from {release_from}",
    },
    stage_texts={
        Stage.REGISTERED: (
            "Your entry is registered in project {project} and stays on this machine. The host can release the test "
            "set from {release_from}. Run `zarathustra submission resume --wait` (`project.resume(wait=True)` in "
            "Python) by then: claims are only open for a limited time."
        ),
        Stage.YOUR_TURN: (
            "Yours is the best claim in project {project}. `zarathustra submission resume --wait` "
            "(`project.resume(wait=True)` in Python) must enter it by {turn_until}, or you lose the bond."
        ),
        Stage.VERIFYING: (
            "Operators are verifying submission {index} of project {project}. If they do not finish, you get another "
            "turn, and lose the bond if you miss it. Keep `zarathustra submission resume --wait` "
            "(`project.resume(wait=True)` in Python) running."
        ),
    },
)


class _Competition(Protocol):
    """A competition as the chain or the portal describes it."""

    @property
    def has_check(self) -> bool: ...


def get_ruleset(competition: _Competition) -> Ruleset:
    """Return a competition's rules. Until it is opened, it has no version, and gets the weaker rules of version 1."""
    return CURRENT if competition.has_check else VERSION_1
