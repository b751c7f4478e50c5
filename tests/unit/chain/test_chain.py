"""Offline tests for the chain package: hex parsing, ABI decoding, log ranges and contract addresses."""

import subprocess
import sys
from dataclasses import dataclass
from typing import Any

import pytest
from eth_abi.abi import encode

from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.chain.ledger import build_bloom
from tests.kit.paths import ROOT
from zarathustra.chain import abi
from zarathustra.chain.abi import (
    ContractError,
    Entry,
    Parameter,
    decode_fact,
    describe_revert,
    get_plain_hints,
    load_abi,
    parse_abi,
)
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.events.logs import (
    FEW_LOGS,
    FIRST_SPAN,
    FORGET_AFTER,
    MAX_SPAN,
    MAX_TIMEOUTS,
    LogFilter,
    Pace,
    Span,
    fetch_logs_between,
    fetch_logs_of_block,
    scan_spans,
)
from zarathustra.chain.events.receipts import fetch_logs_in_receipts
from zarathustra.chain.nodes.quantities import parse_data, parse_field, parse_items, parse_quantity
from zarathustra.core.errors import Retry
from zarathustra.core.events import OperatorExited, SubmissionRevealed, SubmissionSettled
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockHash, BlockNumber, Wei

CONTRACT = Address(b"\xc0" * 20)
STRANGER = Address(b"\xee" * 20)
TOPIC = b"\x70" * 32
FILTER = LogFilter((CONTRACT,), (TOPIC,))


# ---- imports


def test_importing_the_sdk_evaluator_or_worker_does_not_load_web3() -> None:
    """web3.py takes a second to import, so it is loaded only when a connection to a node is opened."""
    modules = "zarathustra.sdk.network.client, zarathustra.scoring.worker, services.evaluator.wiring"
    program = f"import sys, {modules}; sys.exit({{'web3', 'eth_utils'}} & sys.modules.keys() != set())"
    ended = subprocess.run([sys.executable, "-c", program], check=False, cwd=ROOT)  # noqa: S603  our own interpreter
    assert ended.returncode == 0


# ---- hex


@pytest.mark.parametrize(
    "text", ["0x", "1", "0xg", "", None, 5, "0x" + "1" * 65, "0x" + "0" * 65, "-0x1", "0x1\n", "0x\u0661"]
)
def test_invalid_quantity_raises_retry(text: Any) -> None:
    with pytest.raises(Retry):
        parse_quantity(text)


@pytest.mark.parametrize("text", ["0x1", "01", "0xzz", None, "0x01\n"])
def test_invalid_hex_data_raises_retry(text: Any) -> None:
    with pytest.raises(Retry):
        parse_data(text)


def test_data_of_the_wrong_length_raises_retry() -> None:
    assert parse_data("0x0102", length=2) == b"\x01\x02"
    with pytest.raises(Retry):
        parse_data("0x0102", length=3)


def test_value_that_is_not_the_expected_object_or_list_raises_retry() -> None:
    with pytest.raises(Retry):
        parse_field(None, "hash")
    with pytest.raises(Retry):
        parse_items({"logs": "0x"}, "logs")


# ---- ABI


def test_indexed_and_unindexed_event_fields_are_decoded() -> None:
    entry = load_abi(abi.MODEL_SUBMISSION).get_event("SubmissionSettled")
    topics = [entry.hash, _word(3), _word(9), b"\x44" * 32]
    data = encode(["uint8", "int64", "int64", "int64"], [int(Outcome.WORSE), -5, 6, -7])
    fact = decode_fact(entry, topics, data)
    assert fact == SubmissionSettled(3, 9, b"\x44" * 32, Outcome.WORSE, -5, 6, -7)  # type: ignore[arg-type]
    assert isinstance(fact, SubmissionSettled)
    assert isinstance(fact.outcome, Outcome)


def test_event_with_an_unknown_outcome_raises_retry() -> None:
    entry = load_abi(abi.MODEL_SUBMISSION).get_event("SubmissionSettled")
    data = encode(["uint8", "int64", "int64", "int64"], [200, 0, 0, 0])
    with pytest.raises(Retry, match="unknown enum value"):
        decode_fact(entry, [entry.hash, _word(3), _word(9), b"\x44" * 32], data)


def test_decoded_event_address_has_twenty_bytes() -> None:
    entry = load_abi(abi.GOVERNANCE).get_event("OperatorExited")
    operator, to = b"\x0a" * 20, b"\x0b" * 20
    fact = decode_fact(entry, [entry.hash, bytes(12) + operator], encode(["address", "uint96"], [to, 7]))
    assert fact == OperatorExited(operator, to, 7)  # type: ignore[arg-type]


def test_event_with_invalid_utf8_still_decodes() -> None:
    """The text is untrusted input and must not stop the indexer."""
    entry = load_abi(abi.MODEL_SUBMISSION).get_event("SubmissionRevealed")
    fact = decode_fact(entry, [entry.hash, _word(1), _word(2)], encode(["bytes"], [b"bafk\xff\xfe"]))
    assert fact == SubmissionRevealed(1, 2, "bafk\ufffd\ufffd")  # type: ignore[arg-type]


@pytest.mark.parametrize("data", [b"", b"\x00" * 31, encode(["uint256"], [2**200])])
def test_event_data_of_the_wrong_shape_raises_retry(data: bytes) -> None:
    entry = load_abi(abi.MODEL_SUBMISSION).get_event("SubmissionRevealed")
    with pytest.raises(Retry):
        decode_fact(entry, [entry.hash, _word(1), _word(2)], data)


@pytest.mark.parametrize("count", [1, 3])
def test_event_with_a_missing_or_extra_topic_raises_retry(count: int) -> None:
    entry = load_abi(abi.MODEL_SUBMISSION).get_event("SubmissionRevealed")
    with pytest.raises(Retry):
        decode_fact(entry, [entry.hash, *map(_word, range(count))], encode(["string"], ["bafk"]))


def test_parsed_abi_groups_entries_by_type() -> None:
    number, flag = {"name": "theNumber", "type": "uint8"}, {"name": "isGood", "type": "bool", "indexed": True}
    entries = [
        {"type": "constructor", "inputs": [flag]},
        {"type": "function", "name": "read", "inputs": [], "outputs": [number]},
        {"type": "event", "name": "Read", "inputs": [number, flag]},
        {"type": "error", "name": "Unread", "inputs": [number]},
    ]
    parsed = parse_abi("Reader", {"abi": entries, "bytecode": "0x60"})
    of_number, of_flag = Parameter("theNumber", "uint8"), Parameter("isGood", "bool", is_indexed=True)
    assert parsed.functions == {"read": Entry("read", (), (of_number,))}
    assert list(parsed.events.values()) == [Entry("Read", (of_number, of_flag))]
    assert list(parsed.errors.values()) == [Entry("Unread", (of_number,))]
    assert (parsed.constructor_inputs, parsed.bytecode) == ((of_flag,), b"\x60")
    assert parse_abi("Reader", {"abi": entries[1:]}).constructor_inputs == ()


def test_id_and_unit_type_hints_resolve_to_their_base_types() -> None:
    @dataclass
    class Paid:
        to: Address
        amount: Wei

    assert get_plain_hints(Paid) == {"to": bytes, "amount": int}


def test_contract_and_solidity_errors_are_described_by_name() -> None:
    wrong_value = next(e for e in load_abi(abi.MODEL_SUBMISSION).errors.values() if e.name == "WrongValue")
    described = describe_revert(wrong_value.selector + encode(["uint256", "uint256"], [1, 2]))
    assert (described.name, described.arguments) == ("WrongValue", "(1, 2)")
    assert describe_revert(wrong_value.selector).name == "WrongValue"  # truncated
    assert describe_revert(bytes.fromhex("08c379a0") + encode(["string"], ["no"])).arguments == "(no)"
    assert describe_revert(bytes.fromhex("4e487b71") + encode(["uint256"], [17])).name == "Panic"


@pytest.mark.parametrize(
    ("data", "name", "arguments"),
    [(b"", "EmptyRevert", ""), (b"\x01\x02\x03\x04", "UnknownError", "0x01020304"), (b"\x01", "UnknownError", "0x01")],
)
def test_unreadable_revert_data_still_gets_a_description(data: bytes, name: str, arguments: str) -> None:
    assert describe_revert(data) == ContractError(name, arguments)


def test_bytes_argument_of_a_revert_is_shown_as_hex() -> None:
    selector = next(e for e in load_abi(abi.ATTESTATION_CENTER).errors.values() if e.name == "TaskNotOpen").selector
    assert describe_revert(selector + b"\x0a" * 32).arguments == f"(0x{'0a' * 32})"


# ---- logs


class LogNode:
    """Fake node with a log in every tenth block, which rejects ranges of more than `limit` blocks."""

    def __init__(self, limit: int) -> None:
        self.limit = limit

    def get_logs(self, query: dict[str, Any]) -> list[dict[str, Any]]:
        first, last = int(query["fromBlock"], 16), int(query["toBlock"], 16)
        if last - first + 1 > self.limit:
            raise Retry(Reason.RPC_ERROR, "range is too long")
        return [make_log(number) for number in range(last, first - 1, -1) if number % 10 == 0]


def make_log(number: int, address: Address = CONTRACT) -> dict[str, Any]:
    return {
        "address": "0x" + address.hex(),
        "topics": ["0x" + TOPIC.hex()],
        "data": "0x",
        "blockNumber": hex(number),
        "blockHash": "0x" + number.to_bytes(32, "big").hex(),
        "transactionHash": "0x" + "00" * 32,
        "logIndex": "0x0",
    }


async def scan(limit: int, first: int, last: int) -> list[Span]:
    rpc = FakeRpc({"eth_getLogs": LogNode(limit).get_logs, "eth_getBlockByNumber": lambda _number, _full: {}})
    return [span async for span in scan_spans(rpc, FILTER, BlockNumber(first), BlockNumber(last))]


@pytest.mark.parametrize("limit", [1, 7, 500, MAX_SPAN])
async def test_scan_returns_every_log_once_under_any_range_limit(limit: int) -> None:
    spans = await scan(limit, 5, 3_000)
    assert [span.first for span in spans] == [5, *(span.last + 1 for span in spans[:-1])]
    assert spans[-1].last == 3_000
    assert [log.block_number for span in spans for log in span.logs] == list(range(10, 3_001, 10))


async def test_scan_range_grows_while_the_node_accepts_it() -> None:
    lengths = [span.last - span.first + 1 for span in await scan(10**9, 0, 40_000)]
    assert lengths[:4] == [FIRST_SPAN, 2 * FIRST_SPAN, 4 * FIRST_SPAN, 8 * FIRST_SPAN]
    assert max(lengths) == MAX_SPAN


async def test_scan_gives_up_if_a_single_block_is_refused() -> None:
    with pytest.raises(Retry):
        await scan(0, 1, 10)


@pytest.mark.parametrize(("reason", "requests"), [(Reason.RPC_UNREACHABLE, 1), (Reason.RPC_TIMEOUT, MAX_TIMEOUTS + 1)])
async def test_scan_gives_up_after_a_few_requests_to_a_dead_or_slow_node(reason: Reason, requests: int) -> None:
    def refuse(*_: object) -> None:
        raise Retry(reason, "ask node")

    rpc = FakeRpc({"eth_getLogs": refuse, "eth_getBlockByNumber": refuse})
    with pytest.raises(Retry):
        async for _ in scan_spans(rpc, FILTER, BlockNumber(0), BlockNumber(1_000_000)):
            pass
    assert len(rpc.calls) == requests


@pytest.mark.parametrize(("log_count", "length"), [(FEW_LOGS - 1, 2 * FIRST_SPAN), (FEW_LOGS, FIRST_SPAN)])
def test_scan_range_does_not_grow_after_many_logs(log_count: int, length: int) -> None:
    pace = Pace()
    pace.note_success(log_count)
    assert pace.length == length


def test_refused_range_length_is_not_retried_soon() -> None:
    pace = Pace()
    pace.shrink_range(4)
    for _ in range(FORGET_AFTER - 1):
        pace.note_success(0)
    assert pace.length == 2
    pace.shrink_range(2)
    pace.note_success(0)
    assert pace.length == 1


async def test_duplicate_and_removed_logs_are_dropped() -> None:
    orphan = {**make_log(7), "blockHash": "0x" + "ff" * 32, "removed": True}
    answer = [make_log(7), orphan, make_log(8), make_log(7)]
    rpc = FakeRpc({"eth_getLogs": lambda _query: answer, "eth_getBlockByNumber": lambda _number, _full: {}})
    logs = await fetch_logs_between(rpc, FILTER, BlockNumber(7), BlockNumber(8))
    assert [log.block_hash[-1] for log in logs] == [7, 8]


@pytest.mark.parametrize(
    "log",
    [
        make_log(8),
        make_log(7, STRANGER),
        {**make_log(7), "data": "0x1"},
        {**make_log(7), "logIndex": hex(2**32)},
        {},
        None,
    ],
)
async def test_unrequested_log_raises_retry(log: Any) -> None:
    rpc = FakeRpc({"eth_getLogs": lambda _query: [log]})
    with pytest.raises(Retry):
        await fetch_logs_of_block(rpc, FILTER, BlockHash((7).to_bytes(32, "big")))


@pytest.mark.parametrize("topics", [[], [TOPIC], [TOPIC, STRANGER], [STRANGER, CONTRACT]])
async def test_log_with_unrequested_topics_raises_retry(topics: list[bytes]) -> None:
    """The log decoder assumes that the topics match the filter."""
    answer = {**make_log(7), "topics": ["0x" + topic.rjust(32, b"\0").hex() for topic in topics]}
    wanted = LogFilter((CONTRACT,), (TOPIC,), (CONTRACT.rjust(32, b"\0"),))
    with pytest.raises(Retry, match="do not match the query"):
        await fetch_logs_of_block(
            FakeRpc({"eth_getLogs": lambda _query: [answer]}), wanted, BlockHash((7).to_bytes(32, "big"))
        )


@pytest.mark.parametrize("missing", [None, CONTRACT, TOPIC, b"\x71" * 32])
def test_bloom_missing_one_part_rules_out_the_log(missing: bytes | None) -> None:
    """Without the bloom filter check, the logs of every empty block would be requested again."""
    wanted = LogFilter((CONTRACT,), (TOPIC,), (b"\x71" * 32,))
    parts = [part for part in (CONTRACT, TOPIC, b"\x71" * 32) if part != missing]
    assert wanted.may_match(build_bloom(parts)) == (missing is None)


@pytest.mark.parametrize("blocks", [None, [7, 8], [8, 8]])
async def test_missing_receipts_or_those_of_another_block_raise_retry(blocks: list[int] | None) -> None:
    receipts = blocks and [{"blockHash": make_log(number)["blockHash"], "logs": []} for number in blocks]
    rpc = FakeRpc({"eth_getBlockReceipts": lambda _hash: receipts})
    with pytest.raises(Retry):
        await fetch_logs_in_receipts(rpc, FILTER, BlockHash((7).to_bytes(32, "big")), bloom=0)


# ---- deployment


@pytest.mark.parametrize(
    ("nonce", "address"),
    [
        (0, "cd234a471b72ba2f1ccf0a70fcaba648a5eecd8d"),
        (1, "343c43a37d37dff08ae8c4a11544c718abb4fcf8"),
        (2, "f778b86fa74e846c4f0a1fbd1335fe81c00a0c91"),
        (3, "fffd933a0bc612844eaf0c6fe3e5b8e9b6c1d19c"),
    ],
)
def test_contract_addresses_match_known_vectors(nonce: int, address: str) -> None:
    """Uses published test vectors for CREATE address derivation."""
    deployer = Address(bytes.fromhex("6ac7ea33f8831ea9dcc53393aaa88b25a785dbf0"))
    assert compute_contract_address(deployer, nonce).hex() == address


def _word(number: int) -> bytes:
    return number.to_bytes(32, "big")
