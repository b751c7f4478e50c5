"""Tests for reconstructing role holders from events and checking them against the contracts."""

import pytest

from tests.kit.chain.role_node import ADMINISTRATION, HEAD, TIMELOCK, build_role_node, place_of
from tests.kit.derived import derive_bytes
from zarathustra.chain import abi
from zarathustra.chain.abi import load_abi
from zarathustra.chain.deployments.roles import Role, fetch_role_holders, fold_role_logs
from zarathustra.chain.events.logs import Log
from zarathustra.core.errors import Retry
from zarathustra.core.types import Address, BlockHash, BlockNumber

CONTRACTS = {ADMINISTRATION: abi.ADMINISTRATION, TIMELOCK: abi.TIMELOCK}
ALICE, BOB = Address(b"\x0a" * 20), Address(b"\x0b" * 20)


def build_log(event: str, role: bytes, account: Address, *, address: Address = ADMINISTRATION) -> Log:
    topics = (load_abi(abi.ADMINISTRATION).get_event(event).hash, role, bytes(12) + account, bytes(12) + ALICE)
    block = BlockHash(derive_bytes(32, "block"))
    return Log(address, topics, b"", BlockNumber(HEAD), block, derive_bytes(32, "transaction"), 0)


def grant(role: Role, account: Address) -> Log:
    return build_log("RoleGranted", role.role_id, account, address=place_of(role))


def revoke(role: Role, account: Address) -> Log:
    return build_log("RoleRevoked", role.role_id, account, address=place_of(role))


def test_one_revocation_removes_a_role_that_was_granted_twice() -> None:
    logs = [
        grant(Role.GUARDIAN, ALICE),
        grant(Role.GUARDIAN, BOB),
        grant(Role.GUARDIAN, ALICE),
        revoke(Role.GUARDIAN, ALICE),
        grant(Role.PROPOSER, ALICE),
    ]
    holders = fold_role_logs(logs, CONTRACTS)
    assert holders[Role.GUARDIAN] == (BOB,)
    assert holders[Role.PROPOSER] == (ALICE,)
    assert holders[Role.ADMISSION] == ()


def test_role_with_id_zero_is_resolved_per_contract() -> None:
    """Both contracts have a role whose ID is zero."""
    holders = fold_role_logs([grant(Role.DEFAULT_ADMIN, ALICE), grant(Role.TIMELOCK_ADMIN, BOB)], CONTRACTS)
    assert (holders[Role.DEFAULT_ADMIN], holders[Role.TIMELOCK_ADMIN]) == ((ALICE,), (BOB,))


def test_unknown_roles_and_revocations_of_unheld_roles_are_ignored() -> None:
    logs = [build_log("RoleGranted", b"\x99" * 32, ALICE), revoke(Role.GUARDIAN, ALICE)]
    assert not any(fold_role_logs(logs, CONTRACTS).values())


def test_deployment_without_a_timelock_has_no_timelock_roles() -> None:
    holders = fold_role_logs([], {ADMINISTRATION: abi.ADMINISTRATION})
    assert set(holders) == {role for role in Role if role.contract == abi.ADMINISTRATION}


ADDRESSES = {name: address for address, name in CONTRACTS.items()}


@pytest.mark.parametrize("addresses", [ADDRESSES, {abi.ADMINISTRATION: ADMINISTRATION}], ids=["both", "no timelock"])
async def test_role_holders_are_returned_if_the_contracts_confirm_them(addresses: dict[str, Address]) -> None:
    node = build_role_node((Role.GUARDIAN, ALICE), logs=[grant(Role.GUARDIAN, ALICE)])
    holders = await fetch_role_holders(node, addresses, BlockNumber(0))
    assert (holders[Role.GUARDIAN], Role.PROPOSER in holders) == ((ALICE,), abi.TIMELOCK in addresses)


async def test_revocation_missing_from_the_logs_raises_retry() -> None:
    node = build_role_node((Role.GUARDIAN, BOB), logs=[grant(Role.GUARDIAN, ALICE), grant(Role.GUARDIAN, BOB)])
    with pytest.raises(Retry):
        await fetch_role_holders(node, ADDRESSES, BlockNumber(0))
