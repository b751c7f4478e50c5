"""The releases of the contracts that this version supports, and how their rules differ.

This is the only place that lists releases. Other code asks a deployment's `Release` for an ABI or a rule, and never
compares version numbers.
"""

from dataclasses import dataclass, replace
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Abi, load_abi


@dataclass(frozen=True)
class Release:
    """One release of the contracts: their ABI and bytecode, and the rules that differ from those of other releases."""

    name: str
    folder: str  # of its ABI and bytecode, below `zarathustra/chain/abi`
    has_resolver_role: bool  # the timelock can replace who rules on disputes
    reveals_in_turn: bool  # a model is revealed by the call that opens its task, and not before
    takes_unfinished: bool  # operators can certify that nobody finished a task
    has_exact_operators: bool = True  # every operator that can serve it has the engine `exact`
    has_holdout: bool = False  # each market has a Holdout, for competitions on a hidden test set
    protects_contributors: bool = False  # overtaken submissions risk one fee; its market has `forfeit` and `extend`

    @property
    def contracts(self) -> tuple[str, ...]:
        """The names of its contracts."""
        return tuple(name for name in abi.CONTRACTS if self.has_holdout or name != abi.HOLDOUT)

    def load_abi(self, contract: str) -> Abi:
        """Load the ABI of one of its contracts; cached."""
        return load_abi(contract, self.folder)


FIRST: Final = Release(
    "0.1.0",
    folder="0.1.0",
    has_resolver_role=False,
    reveals_in_turn=False,
    takes_unfinished=False,
    has_exact_operators=False,
)
SECOND: Final = Release(
    "0.2.0",
    folder="0.2.0",
    has_resolver_role=True,
    reveals_in_turn=True,
    takes_unfinished=True,
)
# What `deploy` deploys.
NEWEST: Final = replace(SECOND, name="0.3.0", folder=abi.NEWEST, has_holdout=True, protects_contributors=True)

RELEASES: Final = (FIRST, SECOND, NEWEST)
# Each market has its own; all else is shared. In the order of deployment.
MARKET_CONTRACTS: Final = (abi.AVS_LOGIC, abi.HOLDOUT, abi.MODEL_SUBMISSION)
