"""Identify the release of deployed contracts from their code, so that no file has to record it."""

from collections.abc import Mapping
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.contract_releases import (
    ADD_ON_FOLDERS,
    FIRST,
    MARKET_CONTRACTS,
    NEWEST,
    RELEASES,
    SECOND,
    THIRD,
    Release,
)
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.chain.deployments.immutables import Immutables, fill_template, list_immutables
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address

__all__ = ["FIRST", "MARKET_CONTRACTS", "NEWEST", "RELEASES", "SECOND", "THIRD", "Release"]

# Each delegatecall target, with the contract that runs its code and the immutable in which that has its address.
DESKS: Final = {
    abi.PROJECT_DESK: (abi.MODEL_SUBMISSION, "_desk"),
    abi.OFFER_DESK: (abi.MODEL_SUBMISSION, "_offerDesk"),
    abi.HOLDOUT_DESK: (abi.HOLDOUT, "_desk"),
}


def find_release(
    chain_id: int,
    addresses: Mapping[str, Address],
    code_hashes: Mapping[str, bytes],
    parameters: DeploymentParameters,
) -> Release:
    """Return the release whose code matches `code_hashes`. Raises Invalid(WRONG_DEPLOYMENT) if none does."""
    for release in reversed(RELEASES):  # the newest wins if two releases have the same contracts
        if any((name in release.contracts) != (name in code_hashes) for name in (abi.HOLDOUT, *DESKS)):
            continue
        codes = compute_codes(release, chain_id, addresses, parameters)
        if all(keccak(codes[name]) == code_hash for name, code_hash in code_hashes.items()):
            return release
    known = ", ".join(release.name for release in RELEASES)
    raise Invalid(Reason.WRONG_DEPLOYMENT, "the contracts match no release that this version knows", known=known)


def compute_codes(
    release: Release, chain_id: int, addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> dict[str, bytes]:
    """Return the runtime code that each contract would have in this release."""
    values = _list_immutables(release, chain_id, addresses, parameters)
    names = [name for name in addresses if name in release.contracts]
    return {name: fill_template(release.load_abi(name).template, values[name]) for name in names}


def compute_add_on_hashes(contract: str, immutables: Immutables) -> set[bytes]:
    """Return the code hashes that Gateways or OperatorKeys can have, one for each compiler that has built them."""
    return {keccak(fill_template(abi.load_abi(contract, folder).template, immutables)) for folder in ADD_ON_FOLDERS}


def find_desk(
    release: Release,
    chain_id: int,
    addresses: Mapping[str, Address],
    parameters: DeploymentParameters,
    desk: str = abi.PROJECT_DESK,
) -> tuple[Address, bytes] | None:
    """Return the address and expected code of one of the DESKS, or None if this release does not have it.

    The deployment file does not list a desk that its caller creates: HoldoutDesk in 0.5.0, and ProjectDesk before
    0.4.0. Such a desk must be verified separately, because the caller's code hash covers only its address.
    """
    caller, immutable = DESKS[desk]
    values = _list_immutables(release, chain_id, addresses, parameters)
    if caller not in release.contracts or immutable not in release.load_abi(caller).template.immutables:
        return None
    return Address(bytes(values[caller][immutable])), fill_template(release.load_abi(desk).template, values[desk])


def _list_immutables(
    release: Release, chain_id: int, addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> Mapping[str, Immutables]:
    """Return a release's immutables. `addresses` may include the desks of another market's release."""
    own = {name: address for name, address in addresses.items() if name in release.contracts}
    return list_immutables(chain_id, own, parameters)
