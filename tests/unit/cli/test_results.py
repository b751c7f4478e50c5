"""Tests for how CLI commands print results and errors, and how they validate options."""

import re

import pytest
from click.testing import CliRunner

from tests.kit.chain.deployment import GUARDIAN, PROPOSER, build_record
from tests.kit.paths import ROOT
from zarathustra.chain import abi
from zarathustra.chain.deployments.releases import RELEASES
from zarathustra.chain.deployments.roles import ANYONE, Role
from zarathustra.chain.governing.timelock import Operation, OperationState, ScheduledOperation, TimelockCall
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Receipt
from zarathustra.cli.administrator.results import echo_result, format_holders, format_ready
from zarathustra.cli.administrator.roles import describe_roles
from zarathustra.cli.errors import FAILED, TRY_LATER, find_status
from zarathustra.cli.main import cli
from zarathustra.cli.reverts import MEANINGS, explain_revert
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber

ID = b"\x1d" * 32


def build_scheduled(state: OperationState, *, ready_at: int = 86_400, seconds_left: int = 90) -> ScheduledOperation:
    operation = Operation((TimelockCall(Address(b"\x01" * 20), b""),))
    return ScheduledOperation(operation, ID, state, ready_at, seconds_left)


# ---- results


def test_receipt_output_shows_the_transaction_and_block(capsys: pytest.CaptureFixture[str]) -> None:
    echo_result(Receipt(b"\x7a" * 32, BlockNumber(5), 21_000), "Administration.pause()", as_json=False)
    assert (
        capsys.readouterr().out == f"done         Administration.pause()\ntransaction  0x{'7a' * 32}\nblock        5\n"
    )


def test_scheduled_operation_output_says_what_to_run_and_when(capsys: pytest.CaptureFixture[str]) -> None:
    echo_result(build_scheduled(OperationState.WAITING), "AvsGovernance.admit(0x01)", as_json=False)
    out = capsys.readouterr().out
    assert "possible   from 1970-01-02 00:00:00 UTC, in 0:01:30" in out
    assert f"then run   zarathustra admin execute {format_data(ID)}" in out


def test_absurdly_long_delay_is_shown_as_never() -> None:
    """Otherwise one operation with a huge delay would break the whole listing."""
    found = build_scheduled(OperationState.WAITING, ready_at=2**256 - 1, seconds_left=2**255)
    assert format_ready(found) == "never"


def test_role_holders_are_shown_as_none_anyone_or_an_address() -> None:
    assert format_holders(()) == "none"
    assert format_holders((ANYONE, GUARDIAN)) == f"anyone {format_data(GUARDIAN)}"


def test_changed_role_shows_both_original_and_current_holders() -> None:
    record = build_record()
    shown = describe_roles(record, {**record.roles, Role.PROPOSER: (GUARDIAN,)})
    assert shown["PROPOSER"] == f"{format_data(GUARDIAN)}  (at deployment: {format_data(PROPOSER)})"
    assert shown["GUARDIAN"] == format_data(GUARDIAN)


# ---- errors


def test_every_explained_error_exists_in_a_contract() -> None:
    contracts = [release.load_abi(name) for release in RELEASES for name in release.contracts]
    contracts += map(abi.load_abi, (abi.EIGENLAYER_ADAPTER, abi.GATEWAYS, abi.OPERATOR_KEYS, abi.DEPLOYMENT_FACTORY))
    names = {entry.name for contract in contracts for entry in contract.errors.values()}
    assert MEANINGS.keys() - names == {"NotAdapter"}  # FeeVault has no ABI file, because only the adapter calls it


def test_every_contract_error_has_an_explanation() -> None:
    sources = (ROOT / "contracts" / "src").rglob("*.sol")
    declared = {name for path in sources for name in re.findall(r"^ *error (\w+)\(", path.read_text(), re.MULTILINE)}
    assert "WrongValue" in declared
    assert declared <= MEANINGS.keys()


def test_only_known_reverts_get_an_explanation() -> None:
    assert explain_revert(Invalid(Reason.REVERTED, "call", error="NotResolver")) == MEANINGS["NotResolver"]
    assert explain_revert(Invalid(Reason.REVERTED, "call", error="SomethingElse")) == ""
    assert explain_revert(Retry(Reason.RPC_UNREACHABLE, "ask node")) == ""


def test_exit_status_is_three_for_retry_and_one_for_refusal() -> None:
    assert find_status(Retry(Reason.RPC_UNREACHABLE, "ask node")) == TRY_LATER
    assert find_status(Invalid(Reason.TOO_EARLY, "execute operation")) == FAILED
    assert find_status(Retry(Reason.LOW_BALANCE, "insufficient funds")) == FAILED  # retrying does not add funds


# ---- options


@pytest.mark.parametrize(
    "arguments, message",
    [
        (("admit", "0x12"), "is not an address"),
        (("execute", "0x12"), "is not 0x and 64 hex digits"),
        (("execute", "0x" + "1 " * 32), "is not 0x and 64 hex digits"),
        (("params", "set", "--min-operators", "0"), "--min-operators"),
        (("params", "set", "--guilty-slash-bps", "10001"), "--guilty-slash-bps"),
    ],
)
def test_invalid_admin_argument_is_a_usage_error(arguments: tuple[str, ...], message: str) -> None:
    with CliRunner().isolated_filesystem():
        ended = CliRunner().invoke(cli, ["admin", *arguments])
    assert ended.exit_code == 2
    assert message in ended.output
