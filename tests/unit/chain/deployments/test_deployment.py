"""Tests for the deployment file and for planning a deployment."""

import asyncio
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.kit.chain.deployment import EXECUTOR, GUARDIAN, PROPOSER, RESOLVER, build_parameters, build_record
from tests.kit.simulated_time import simulate
from zarathustra.chain import abi
from zarathustra.chain.contract_releases import FIFTH, SEVENTH, SIXTH
from zarathustra.chain.deployments.addresses import compute_contract_address, format_address
from zarathustra.chain.deployments.deploy import plan_deployment
from zarathustra.chain.deployments.deploy_parameters import GUARANTEE_FIELDS, HOLDOUT_FIELDS
from zarathustra.chain.deployments.deployment import (
    DeployedContract,
    DeploymentRecord,
    MarketRecord,
    dump_record,
    load_deployment,
    load_record,
    parse_record,
    to_document,
)
from zarathustra.chain.deployments.factory import (
    READ_ATTEMPTS,
    READ_PAUSE_S,
    build_creation_code,
    insist,
)
from zarathustra.chain.deployments.releases import (
    MARKET_CONTRACTS,
    NEWEST,
    THIRD,
    Release,
    compute_codes,
)
from zarathustra.chain.deployments.roles import Role
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, ProjectId
from zarathustra.sdk.accounts.profiles import add_network
from zarathustra.sdk.network.config import NetworkFile, dump_network

ACCOUNT = Address(b"\xac" * 20)


def test_record_with_a_timelock_round_trips() -> None:
    record = build_record()
    assert parse_record(dump_record(record)) == record
    assert record.roles[Role.ADMISSION] == (record.addresses[abi.TIMELOCK],)
    assert record.roles[Role.CANCELLER] == record.roles[Role.PROPOSER] == (PROPOSER,)
    assert (record.roles[Role.EXECUTOR], record.roles[Role.GUARDIAN]) == ((EXECUTOR,), (GUARDIAN,))


def test_record_with_an_admin_account_round_trips() -> None:
    record = build_record(build_parameters(ACCOUNT))
    assert parse_record(dump_record(record)) == record
    assert abi.TIMELOCK not in record.addresses
    assert record.roles == {
        Role.DEFAULT_ADMIN: (ACCOUNT,),
        Role.ADMISSION: (ACCOUNT,),
        Role.PARAMETERS: (ACCOUNT,),
        Role.GUARDIAN: (GUARDIAN,),
        Role.RESOLVER: (RESOLVER,),
    }


def test_loaded_deployment_has_the_fields_that_programs_need(tmp_path: Path) -> None:
    path, record = tmp_path / "deployment.json", build_record()
    path.write_text(dump_record(record))
    deployment = load_deployment(path)
    assert deployment.model_submission == record.addresses[abi.MODEL_SUBMISSION]
    assert (deployment.chain_id, deployment.deployed_at) == (record.chain_id, record.deployed_at)


@pytest.mark.parametrize("content", [None, b"", b"[]", b"\xff", b'{"a": 1, "a": 1}'])
def test_invalid_deployment_file_is_named_in_the_error(tmp_path: Path, content: bytes | None) -> None:
    path = tmp_path / "deployment.json"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(Invalid) as caught:
        load_record(path)
    assert caught.value.reason is Reason.BAD_SETTING
    assert caught.value.details["path"] == path


@pytest.mark.parametrize("depth", [33, 1_000_000])
@pytest.mark.parametrize("start", ["", '{"format": "deployment/1", "chain_id": '])
def test_deeply_nested_file_is_a_bad_setting_at_any_depth(tmp_path: Path, start: str, depth: int) -> None:
    """If a library had raised Python's recursion limit, parsing this file would crash the interpreter."""
    path = tmp_path / "deployment.json"
    path.write_text(start + "[" * depth + "]" * depth)
    with pytest.raises(Invalid) as caught:
        load_record(path)
    assert caught.value.reason is Reason.BAD_SETTING
    assert "more than 32 levels of brackets" in str(caught.value.details["cause"])


@pytest.mark.parametrize(
    "path, value, message",
    [
        (("format",), "deployment/9", "this version reads deployment/1, deployment/2, deployment/3"),
        (("format",), ["deployment/1"], "this version reads deployment/1, deployment/2, deployment/3"),
        (("format",), "deployment/2", "deployment lacks markets"),
        (("chain_id",), -1, "chain_id must be a whole number"),
        (("chain_id",), True, "chain_id must be a whole number"),
        (("deployed_at",), 1.5, "deployed_at must be a whole number"),
        (("deployer",), "0x12", "deployer: '0x12' is not an address"),
        (("resolver",), "0x" + "00" * 20, "resolver must not be the zero address"),
        (("contracts",), [], "contracts is not an object"),
        (("contracts", "AvsLogic", "address"), "0x" + "00" * 20, "AvsLogic must not be the zero address"),
        (
            ("contracts", "AvsLogic", "address"),
            format_address(build_record().addresses[abi.TIMELOCK]),
            "the same address",
        ),
        (("contracts", "AvsLogic", "code_hash"), "0x" + "ab" * 31, "AvsLogic: code_hash"),
        (("contracts", "AvsLogic", "code_hash"), 5, "AvsLogic: code_hash"),
        (("contracts", "AvsLogic", "code_hash"), "ab" * 32, "AvsLogic: code_hash"),
        (("contracts", "AvsLogic", "code_hash"), "0x" + "ab " * 31 + "ab", "AvsLogic: code_hash"),
        (("roles",), [], "roles is not an object"),
        (("roles", "GUARDIAN"), [], "GUARDIAN needs one holder"),
        (("roles", "PROPOSER"), [], "without proposers"),
        (("roles", "ADMISSION"), ["0x" + "12" * 20], "roles are not those that the constructors grant"),
        (("roles", "GUARDIAN"), ["0x" + "00" * 20], "GUARDIAN must not be the zero address"),
        (("timelock_delay_s",), None, "timelock_delay_s must be a number if"),
        (("timelock_delay_s",), "60", "timelock_delay_s must be a whole number"),
        (("parameters", "turn_time_s"), "1 day", "turn_time_s must be a whole number"),
        (("makets",), [], "unknown name 'makets': write 'markets'"),
        (("parameters", "min_stake"), 1.5, "min_stake must be a whole number"),
    ],
)
def test_invalid_value_is_explained(path: tuple[str, ...], value: Any, message: str) -> None:
    document: Any = to_document(build_record())
    place = document
    for name in path[:-1]:
        place = place[name]
    place[path[-1]] = value
    with pytest.raises(ValueError, match=message):
        parse_record(json.dumps(document))


def build_with_markets(*numbers: int, first: Release = NEWEST) -> DeploymentRecord:
    """Build a deployment record with additional markets of the newest release that have the given numbers."""
    record = build_record(release=first)
    markets = []
    for number in numbers:
        own = {name: Address(bytes([number, place]) * 10) for place, name in enumerate(MARKET_CONTRACTS, start=1)}
        codes = compute_codes(NEWEST, record.chain_id, record.addresses | own, record.parameters)
        contracts = {name: DeployedContract(address, keccak(codes[name])) for name, address in own.items()}
        markets.append(MarketRecord(number, BlockNumber(90 + number), contracts))
    return replace(record, markets=tuple(markets))


def test_later_markets_round_trip_and_are_found_by_project_id() -> None:
    record = build_with_markets(1, 3)
    parsed = parse_record(dump_record(record))
    assert parsed == record
    deployment = parsed.deployment
    assert (list(deployment.markets), deployment.newest_market) == ([0, 1, 3], 3)
    assert deployment.get_market(ProjectId(3 * 2**32 + 7)).address == record.markets[1].addresses[abi.MODEL_SUBMISSION]
    assert deployment.get_market(ProjectId(2**32 - 1)).address == deployment.model_submission
    with pytest.raises(Invalid, match=r"^not_found:"):
        deployment.get_market(ProjectId(2 * 2**32 + 1))


def test_file_with_an_unknown_market_does_not_replace_a_saved_one(tmp_path: Path) -> None:
    file = NetworkFile(("http://127.0.0.1:8545",), "http://127.0.0.1:5001", build_with_markets(1))
    saved = add_network(tmp_path, "lab", file)
    (market,) = file.record.markets
    unknown = {name: replace(contract, code_hash=bytes(32)) for name, contract in market.contracts.items()}
    later = replace(file.record, markets=(replace(market, contracts=unknown),))
    with pytest.raises(Invalid, match="no release that this version knows"):
        add_network(tmp_path, "lab", replace(file, record=later))
    assert saved.read_text() == dump_network(file)


@pytest.mark.parametrize("release", [THIRD, FIFTH, SIXTH, SEVENTH])
def test_new_market_on_a_network_of_an_earlier_release_round_trips(release: Release) -> None:
    document = to_document(build_with_markets(1, first=release))
    deployment = parse_record(json.dumps(document)).deployment
    assert document["format"] == "deployment/6"
    assert (deployment.release, deployment.later_markets[0].release) == (release, NEWEST)


def test_operator_keys_must_have_the_known_code() -> None:
    code_hash = keccak(abi.load_abi(abi.OPERATOR_KEYS).template.code)
    record = replace(build_record(release=SEVENTH), operator_keys=DeployedContract(b"\x0e" * 20, code_hash))
    assert parse_record(dump_record(record)).deployment.operator_keys == b"\x0e" * 20
    with pytest.raises(Invalid, match="OperatorKeys has unknown code"):
        _ = replace(record, operator_keys=DeployedContract(b"\x0e" * 20, bytes(32))).deployment


def test_each_market_has_its_own_holdout_contract() -> None:
    record = build_with_markets(3)
    found = [record.deployment.find_holdout(ProjectId(number * 2**32 + 1)) for number in (0, 3, 2)]
    expected = [record.addresses[abi.HOLDOUT], record.markets[0].addresses[abi.HOLDOUT], None]
    assert [contract and contract.address for contract in found] == expected


@pytest.mark.parametrize("name", [*HOLDOUT_FIELDS, *GUARANTEE_FIELDS])
def test_file_with_an_altered_period_is_a_wrong_deployment(name: str) -> None:
    document = to_document(build_record())
    document["parameters"][name] += 1
    with pytest.raises(Invalid, match=r"^wrong_deployment:"):
        _ = parse_record(json.dumps(document)).deployment


@pytest.mark.parametrize("name", [abi.HOLDOUT, abi.PROJECT_DESK, abi.HOLDOUT_DESK, abi.OFFER_DESK])
def test_file_with_a_contract_removed_is_a_wrong_deployment(name: str) -> None:
    document = to_document(build_record())
    del document["contracts"][name]
    with pytest.raises(Invalid, match=r"^wrong_deployment:"):
        _ = parse_record(json.dumps(document)).deployment


@pytest.mark.parametrize(
    "numbers, message", [((3, 1), "not in the order"), ((1, 1), "not in the order"), ((), "not a list of markets")]
)
def test_invalid_markets_are_explained(numbers: tuple[int, ...], message: str) -> None:
    document = to_document(build_with_markets(1))
    document["markets"] = [{**document["markets"][0], "number": number} for number in numbers]
    with pytest.raises(ValueError, match=message):
        parse_record(json.dumps(document))


def test_later_market_with_unknown_code_is_a_wrong_deployment() -> None:
    document = to_document(build_with_markets(1))
    document["markets"][0]["contracts"]["AvsLogic"]["code_hash"] = "0x" + "ab" * 32
    with pytest.raises(Invalid, match=r"^wrong_deployment:"):
        _ = parse_record(json.dumps(document)).deployment


def test_record_with_timelock_roles_but_no_timelock_is_rejected() -> None:
    document = to_document(build_record())
    del document["contracts"]["Timelock"]
    document["timelock_delay_s"] = None
    with pytest.raises(ValueError, match="roles are not those"):
        parse_record(json.dumps(document))


def test_duplicate_key_is_rejected() -> None:
    """Another JSON parser might pick the other of the two values."""
    with pytest.raises(ValueError, match="chain_id"):
        parse_record('{"chain_id": 1, "chain_id": 2}')


# ---- planning


def test_timelock_is_deployed_first_and_is_the_admin() -> None:
    plan = plan_deployment(ACCOUNT, 7, build_parameters())
    assert plan.steps[0].contract == abi.TIMELOCK
    assert [step.nonce for step in plan.steps] == list(range(7, 17))
    assert [step.address for step in plan.steps] == [
        compute_contract_address(ACCOUNT, step.nonce) for step in plan.steps
    ]
    administration = next(step for step in plan.steps if step.contract == abi.ADMINISTRATION)
    assert administration.arguments[0] == plan.addresses[abi.TIMELOCK]


def test_plan_has_no_timelock_if_the_admin_is_an_account() -> None:
    plan = plan_deployment(ACCOUNT, 0, build_parameters(ACCOUNT))
    assert abi.TIMELOCK not in plan.addresses
    assert len(plan.steps) == len(NEWEST.contracts) - 1


def test_oversized_constructor_value_is_a_bad_setting() -> None:
    parameters = replace(build_parameters(), turn_blocks=2**32)
    step = next(
        step for step in plan_deployment(ACCOUNT, 0, parameters).steps if step.contract == abi.ATTESTATION_CENTER
    )
    with pytest.raises(Invalid, match=r"^bad_setting:"):
        build_creation_code(step.contract, step.arguments)


async def test_retry_returns_the_response_once_the_node_recovers() -> None:
    answers = [Retry(Reason.RPC_ERROR, "behind"), Retry(Reason.RPC_UNREACHABLE, "restarts"), 5]

    async def read() -> int:
        answer = answers.pop(0)
        if isinstance(answer, Retry):
            raise answer
        return answer

    assert await insist(read, pause_s=0) == 5


def test_retry_gives_up_after_30_seconds_with_a_message() -> None:
    asked: list[float] = []

    async def read() -> None:
        asked.append(asyncio.get_running_loop().time())
        raise Retry(Reason.RPC_ERROR, "behind")

    with pytest.raises(Retry):
        simulate(insist(read))
    assert (len(asked), asked[-1] - asked[0]) == (READ_ATTEMPTS, (READ_ATTEMPTS - 1) * READ_PAUSE_S)


async def test_wrong_deployment_is_raised_without_retrying() -> None:
    calls = []

    async def read() -> None:
        calls.append(1)
        raise Invalid(Reason.WRONG_DEPLOYMENT, "code differs")

    with pytest.raises(Invalid):
        await insist(read, pause_s=0)
    assert len(calls) == 1
