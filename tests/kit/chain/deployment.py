"""Fake contract addresses and deployment records, for tests that deploy no contracts."""

from collections.abc import Mapping
from typing import Any, Final

from tests.kit.derived import derive_bytes
from zarathustra.chain import abi
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters
from zarathustra.chain.deployments.deployment import DeployedContract, DeploymentRecord
from zarathustra.chain.deployments.releases import NEWEST, Release, compute_codes
from zarathustra.chain.port import Deployment
from zarathustra.core.digests import Domain
from zarathustra.core.keccak import keccak
from zarathustra.core.types import Address, BlockNumber

DEPLOYMENT: Final = Deployment(
    chain_id=31_337,
    administration=Address(b"\x05" * 20),
    governance=Address(b"\x01" * 20),
    attestation_center=Address(b"\x02" * 20),
    avs_logic=Address(b"\x03" * 20),
    model_submission=Address(b"\x04" * 20),
    deployed_at=BlockNumber(0),
    operator_keys=Address(b"\x06" * 20),
)
DOMAIN: Final = Domain(DEPLOYMENT.chain_id, DEPLOYMENT.attestation_center)

PROPOSER, EXECUTOR, GUARDIAN, RESOLVER, TREASURY = (Address(bytes([0xA0 + number]) * 20) for number in range(5))
TIMELOCK: Final = TimelockParameters((PROPOSER,), (EXECUTOR,), 3_600)


def build_parameters(admin: Address | TimelockParameters = TIMELOCK, **changes: Any) -> DeploymentParameters:
    """Build deployment parameters with this module's accounts. `changes` overrides the defaults."""
    return DeploymentParameters(admin=admin, guardian=GUARDIAN, resolver=RESOLVER, treasury=TREASURY, **changes)


def build_record(
    parameters: DeploymentParameters | None = None,
    *,
    addresses: Mapping[str, Address] | None = None,
    release: Release = NEWEST,
) -> DeploymentRecord:
    """Build a record of a fake deployment. Contracts that are not in `addresses` get a generated address."""
    chosen = parameters or build_parameters()
    has_timelock = isinstance(chosen.admin, TimelockParameters)
    names = [name for name in release.contracts if has_timelock or name != abi.TIMELOCK]
    known = {name: Address(derive_bytes(20, "contract", name)) for name in names} | dict(addresses or {})
    codes = compute_codes(release, DEPLOYMENT.chain_id, known, chosen)
    return DeploymentRecord(
        chain_id=DEPLOYMENT.chain_id,
        deployer=Address(b"\xde" * 20),
        deployed_at=BlockNumber(12),
        contracts={name: DeployedContract(known[name], keccak(codes[name])) for name in names},
        parameters=chosen,
    )
