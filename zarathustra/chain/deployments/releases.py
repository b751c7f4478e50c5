"""The releases of the contracts that this version works with.

A deployment is of one release for ever. Its code tells which, so nobody has to write it down. This is the only place
that knows releases: everything else asks a deployment's release for an ABI or for a rule, and never for a version.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Abi, load_abi
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.chain.deployments.immutables import fill_template, list_immutables
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address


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


def find_release(
    chain_id: int,
    addresses: Mapping[str, Address],
    code_hashes: Mapping[str, bytes],
    parameters: DeploymentParameters,
) -> Release:
    """Return the release whose code contracts have: those of `code_hashes`. Raises Invalid(WRONG_DEPLOYMENT)."""
    for release in RELEASES:
        if release.has_holdout != (abi.HOLDOUT in code_hashes):
            continue
        codes = compute_codes(release, chain_id, addresses, parameters)
        if all(keccak(codes[name]) == code_hash for name, code_hash in code_hashes.items()):
            return release
    known = ", ".join(release.name for release in RELEASES)
    raise Invalid(Reason.WRONG_DEPLOYMENT, "contracts are of no release that this version knows", known=known)


def compute_codes(
    release: Release, chain_id: int, addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> dict[str, bytes]:
    """Return the code that each contract has if it is of this release."""
    values = list_immutables(chain_id, addresses, parameters)
    names = [name for name in addresses if name in release.contracts]
    return {name: fill_template(release.load_abi(name).template, values[name]) for name in names}


def find_desk(
    release: Release, chain_id: int, addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> tuple[Address, bytes] | None:
    """Return where ProjectDesk is and its code; None if the release has none.

    ModelSubmission's constructor creates it, and ModelSubmission runs its code as its own. So no file names it, and the
    hash of ModelSubmission's code does not prove it.
    """
    values = list_immutables(chain_id, addresses, parameters)
    if "_desk" not in release.load_abi(abi.MODEL_SUBMISSION).template.immutables:
        return None
    address = Address(bytes(values[abi.MODEL_SUBMISSION]["_desk"]))
    return address, fill_template(release.load_abi(abi.PROJECT_DESK).template, values[abi.PROJECT_DESK])
