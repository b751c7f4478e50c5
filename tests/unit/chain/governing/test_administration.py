"""Tests for routing an administrative call directly or through the timelock, and for describing calls."""

import pytest

from tests.kit.chain.deployment import RESOLVER, build_parameters, build_record
from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.chain.role_node import ADMINISTRATION, TIMELOCK, build_role_node
from zarathustra.chain import abi
from zarathustra.chain.abi import encode_call, load_abi
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.releases import FIRST
from zarathustra.chain.deployments.roles import ANYONE, Role
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.governing.administration import (
    AdminCall,
    Authority,
    Permission,
    Route,
    admit,
    choose_route,
    describe_call,
    eject,
    expel,
    fetch_permission,
    pause,
    resolve,
    set_center_parameters,
    set_registration_open,
    set_token,
    simulate_from,
    unpause,
    validate_holder,
)
from zarathustra.chain.governing.timelock import TimelockCall
from zarathustra.chain.nodes.answers import CallReverted
from zarathustra.chain.reader import CenterParameters
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Bps, OperatorId, TaskId, Wei

ACCOUNT = Address(b"\xac" * 20)
RECORD = build_record()
ADDRESSES = RECORD.addresses
TEXT = "0x" + "ac" * 20
RENAMED = ("setMetadata", 1, "\x1b[2J")
CENTER = CenterParameters(3, 5, Bps(100), Bps(1_000), Bps(1_000))


@pytest.mark.parametrize(
    "permission, expected",
    [
        (Permission(account_may=True, timelock_may=False, account_proposes=False), Route.DIRECT),
        (Permission(account_may=True, timelock_may=True, account_proposes=True), Route.DIRECT),
        (Permission(account_may=False, timelock_may=True, account_proposes=True), Route.TIMELOCK),
    ],
)
def test_route_is_direct_if_permitted_and_otherwise_through_the_timelock(
    permission: Permission, expected: Route
) -> None:
    assert choose_route(permission, authority=Authority.ADMISSION, account=ACCOUNT) is expected


@pytest.mark.parametrize(
    "permission, authority, missing",
    [
        (Permission(False, timelock_may=True, account_proposes=False), Authority.ADMISSION, "PROPOSER"),
        (Permission(False, timelock_may=False, account_proposes=True), Authority.PAUSE, "GUARDIAN"),
        (Permission(False, timelock_may=False, account_proposes=False), Authority.UNPAUSE, "GUARDIAN or DEFAULT_ADMIN"),
        (Permission(False, timelock_may=False, account_proposes=True), Authority.RESOLVER, "RESOLVER"),
    ],
)
def test_route_error_names_the_missing_role(permission: Permission, authority: Authority, missing: str) -> None:
    with pytest.raises(Invalid) as caught:
        choose_route(permission, authority=authority, account=ACCOUNT)
    assert caught.value.reason is Reason.MISSING_ROLE
    assert caught.value.details["role"] == missing


@pytest.mark.parametrize(
    "call, expected",
    [
        (admit(ACCOUNT), f"AvsGovernance.admit({TEXT})"),
        (expel(ACCOUNT), f"AvsGovernance.expel({TEXT})"),
        (eject(OperatorId(ACCOUNT)), f"AvsGovernance.eject({TEXT})"),
        (set_registration_open(True), "AvsGovernance.setRegistrationOpen(True)"),
        (set_center_parameters(CENTER), "AttestationCenter.setParameters((3, 5, 100, 1000, 1000))"),
        (set_token(ZERO_ADDRESS, Wei(7)), f"ModelSubmission.setToken(0x{'00' * 20}, 7)"),
        (pause(), "Administration.pause()"),
        (unpause(), "Administration.unpause()"),
        (resolve(TaskId(b"\x01" * 32), is_overturned=True), f"AttestationCenter.resolve(0x{'01' * 32}, True)"),
    ],
)
def test_call_description_shows_the_function_name_and_arguments(call: AdminCall, expected: str) -> None:
    assert describe_call(RECORD, call.to_timelock_call(RECORD)) == expected


def test_call_description_escapes_control_codes_and_shows_nested_bytes_as_hex() -> None:
    market = TimelockCall(ADDRESSES[abi.MODEL_SUBMISSION], encode_call(load_abi(abi.MODEL_SUBMISSION), *RENAMED))
    assert describe_call(RECORD, market) == "ModelSubmission.setMetadata(1, '\\x1b[2J')"
    batch = encode_call(load_abi(abi.TIMELOCK), "executeBatch", [], [], [b"\xac"], bytes(32), bytes(32))
    assert "executeBatch((), (), (0xac), 0x00" in describe_call(RECORD, TimelockCall(ADDRESSES[abi.TIMELOCK], batch))


def test_call_description_shows_the_value_sent() -> None:
    call = admit(ACCOUNT).to_timelock_call(RECORD)._replace(value=9)
    assert describe_call(RECORD, call) == f"AvsGovernance.admit({TEXT}) with 9 wei"


def test_call_to_an_unknown_contract_or_function_is_shown_as_hex() -> None:
    assert describe_call(RECORD, TimelockCall(ACCOUNT, b"\xff")) == f"unknown contract {TEXT}: 0xff"
    known = TimelockCall(ADDRESSES[abi.GOVERNANCE], b"\xff\xff\xff\xff")
    assert describe_call(RECORD, known).startswith("AvsGovernance 0x")
    malformed = TimelockCall(ADDRESSES[abi.GOVERNANCE], admit(ACCOUNT).to_timelock_call(RECORD).data[:-1])
    assert describe_call(RECORD, malformed).startswith("AvsGovernance 0x")


# ---- permissions, as read from the contracts

TIMED = build_record(addresses={abi.ADMINISTRATION: ADMINISTRATION, abi.TIMELOCK: TIMELOCK})
UNTIMED = build_record(build_parameters(ACCOUNT), addresses={abi.ADMINISTRATION: ADMINISTRATION})


@pytest.mark.parametrize(
    ("record", "holders", "authority", "expected"),
    [
        (TIMED, [(Role.DEFAULT_ADMIN, ACCOUNT)], Authority.UNPAUSE, (True, False, False)),
        (TIMED, [(Role.GUARDIAN, TIMELOCK), (Role.PROPOSER, ACCOUNT)], Authority.PAUSE, (False, True, True)),
        (UNTIMED, [(Role.PARAMETERS, ACCOUNT)], Authority.PARAMETERS, (True, False, False)),
        (UNTIMED, [(Role.GUARDIAN, ACCOUNT)], Authority.RESOLVER, (False, False, False)),
        (UNTIMED, [(Role.RESOLVER, ACCOUNT)], Authority.RESOLVER, (True, False, False)),
    ],
)
async def test_permissions_follow_the_role_holders_on_chain(
    record: DeploymentRecord,
    holders: list[tuple[Role, Address]],
    authority: Authority,
    expected: tuple[bool, bool, bool],
) -> None:
    account_may, timelock_may, account_proposes = expected
    permission = await fetch_permission(build_role_node(*holders), record, ACCOUNT, authority)
    assert permission == Permission(account_may, timelock_may=timelock_may, account_proposes=account_proposes)


async def test_resolver_of_the_first_release_needs_no_role() -> None:
    record = build_record(build_parameters(ACCOUNT), release=FIRST)
    assert (await fetch_permission(build_role_node(), record, RESOLVER, Authority.RESOLVER)).account_may


async def test_only_the_executor_role_can_be_open_to_everyone() -> None:
    node = build_role_node((Role.EXECUTOR, ANYONE), (Role.PROPOSER, ANYONE), (Role.CANCELLER, ACCOUNT))
    await validate_holder(node, TIMED, ACCOUNT, Role.EXECUTOR)
    await validate_holder(node, TIMED, ACCOUNT, Role.CANCELLER)
    with pytest.raises(Invalid) as caught:
        await validate_holder(node, TIMED, ACCOUNT, Role.PROPOSER)
    assert (caught.value.reason, caught.value.details["role"]) == (Reason.MISSING_ROLE, "PROPOSER")


async def test_simulation_reports_the_revert_reason() -> None:
    answers = iter([CallReverted("execution reverted", b""), "0x"])

    def answer(request: dict[str, str], _block: object) -> str:
        assert request["from"].lower() == TEXT
        outcome = next(answers)
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    node, call = FakeRpc({"eth_call": answer}), admit(ACCOUNT).to_timelock_call(RECORD)
    with pytest.raises(Invalid) as caught:
        await simulate_from(node, ACCOUNT, call)
    assert caught.value.details["error"] == "EmptyRevert"
    await simulate_from(node, ACCOUNT, call)


async def test_node_behind_the_deployment_block_raises_retry() -> None:
    """A node that is still syncing has no contract code yet, which does not make the deployment file wrong."""
    record = build_record()
    head = record.deployed_at - 1
    block = {"number": hex(head), "hash": "0x" + "11" * 32, "parentHash": "0x" + "11" * 32, "timestamp": "0x1"}
    node = FakeRpc({"eth_chainId": lambda: hex(record.chain_id), "eth_getBlockByNumber": lambda *_: block})
    with pytest.raises(Retry):
        await validate_deployment(node, record)
