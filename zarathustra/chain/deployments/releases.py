"""Identify the release of deployed contracts from their code, so that no file has to record it."""

from collections.abc import Mapping

from zarathustra.chain import abi
from zarathustra.chain.contract_releases import FIRST, MARKET_CONTRACTS, NEWEST, RELEASES, SECOND, THIRD, Release
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.chain.deployments.immutables import fill_template, list_immutables
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address

__all__ = ["FIRST", "MARKET_CONTRACTS", "NEWEST", "RELEASES", "SECOND", "THIRD", "Release"]


def find_release(
    chain_id: int,
    addresses: Mapping[str, Address],
    code_hashes: Mapping[str, bytes],
    parameters: DeploymentParameters,
) -> Release:
    """Return the release whose code matches `code_hashes`. Raises Invalid(WRONG_DEPLOYMENT) if none does."""
    for release in reversed(RELEASES):  # the newest wins if two releases have the same contracts
        if release.has_holdout != (abi.HOLDOUT in code_hashes):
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
    values = list_immutables(chain_id, addresses, parameters)
    names = [name for name in addresses if name in release.contracts]
    return {name: fill_template(release.load_abi(name).template, values[name]) for name in names}


def find_desk(
    release: Release, chain_id: int, addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> tuple[Address, bytes] | None:
    """Return the address and expected code of the ProjectDesk contract, or None if this release does not have it.

    The ModelSubmission contract creates ProjectDesk in its constructor and delegatecalls it. ProjectDesk must be
    verified separately, because neither the deployment file nor ModelSubmission's code hash covers its code.
    """
    values = list_immutables(chain_id, addresses, parameters)
    if "_desk" not in release.load_abi(abi.MODEL_SUBMISSION).template.immutables:
        return None
    address = Address(bytes(values[abi.MODEL_SUBMISSION]["_desk"]))
    return address, fill_template(release.load_abi(abi.PROJECT_DESK).template, values[abi.PROJECT_DESK])
