"""Tests for identifying a deployment's release from its contracts' code hashes."""

from dataclasses import replace

import pytest

from tests.kit.chain.deployment import build_parameters, build_record
from zarathustra.chain import abi
from zarathustra.chain.deployments.deployment import DeployedContract
from zarathustra.chain.deployments.releases import FIRST
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Wei


@pytest.mark.parametrize("admin", [Address(b"\xac" * 20), None])
def test_release_is_recognised_despite_different_immutables(admin: Address | None) -> None:
    parameters = build_parameters(min_stake=Wei(7)) if admin is None else build_parameters(admin, min_stake=Wei(7))
    record = build_record(parameters, release=FIRST)
    assert record.release is record.deployment.release is FIRST
    assert record.deployment.get_contract(abi.GOVERNANCE).abi is FIRST.load_abi(abi.GOVERNANCE)


def test_unknown_contract_code_gives_an_error_with_a_fix() -> None:
    record = build_record()
    changed = DeployedContract(record.addresses[abi.AVS_LOGIC], bytes(32))
    with pytest.raises(Invalid) as caught:
        _ = replace(record, contracts={**record.contracts, abi.AVS_LOGIC: changed}).deployment
    assert caught.value.reason is Reason.WRONG_DEPLOYMENT
    assert "no release that this version knows" in str(caught.value)
    assert FIRST.name in str(caught.value.details["known"])
