"""Tests for validating the block header that provides a task's seed, as returned by an RPC node."""

from typing import Any

import pytest
import rlp
from eth_hash.auto import keccak

from tests.kit.chain.fake_rpc import FakeRpc
from tests.kit.chain.headers import build_answer
from zarathustra.chain.nodes.headers import FIELDS, FRONTIER_FIELDS, encode_header, fetch_seed_header
from zarathustra.chain.port import SeedHeader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber

NUMBER = BlockNumber(20)
RANDAO_PLACE = 13  # where the contract's library looks for PREVRANDAO


async def fetch(answer: Any, number: BlockNumber = NUMBER) -> SeedHeader:
    return await fetch_seed_header(FakeRpc({"eth_getBlockByNumber": lambda _number, _full: answer}), number)


# ---- accepted headers


@pytest.mark.parametrize("field_count", range(FRONTIER_FIELDS, len(FIELDS) + 1))
async def test_header_of_every_fork_hashes_to_the_block_hash(field_count: int) -> None:
    answer = build_answer(field_count, number=NUMBER)
    header = await fetch(answer)
    assert "0x" + keccak(header.encoded).hex() == answer["hash"]
    assert "0x" + header.prev_randao.hex() == answer["mixHash"]
    assert len(rlp.decode(header.encoded)) == field_count


async def test_randomness_is_at_the_position_that_the_contract_reads() -> None:
    header = await fetch(build_answer(number=NUMBER))
    assert rlp.decode(header.encoded)[RANDAO_PLACE] == header.prev_randao


async def test_seed_block_is_requested_without_its_transactions() -> None:
    rpc = FakeRpc({"eth_getBlockByNumber": lambda _number, _full: build_answer(number=NUMBER)})
    await fetch_seed_header(rpc, NUMBER)
    assert [call.params for call in rpc.calls] == [("0x14", False)]


@pytest.mark.parametrize(
    "extra", [{"size": "0x220"}, {"totalDifficulty": "0x0"}, {"withdrawals": []}, {"uncles": None}]
)
async def test_non_header_fields_are_omitted(extra: dict[str, Any]) -> None:
    answer = build_answer(number=NUMBER)
    assert await fetch({**answer, **extra}) == await fetch(answer)


async def test_null_field_of_a_later_fork_is_not_encoded() -> None:
    """Some nodes return null for the fields of forks that are not active yet."""
    answer = build_answer(len(FIELDS) - 1, number=NUMBER)
    assert await fetch({**answer, FIELDS[-1]: None}) == await fetch(answer)


# ---- rejected headers


async def test_missing_block_gives_no_seed() -> None:
    with pytest.raises(Retry, match=r"^no_seed:"):
        await fetch(None)


@pytest.mark.parametrize("name", FIELDS)
async def test_header_with_an_altered_field_is_rejected(name: str) -> None:
    answer = build_answer(number=NUMBER)
    changed = answer[name][:-1] + ("1" if answer[name][-1] != "1" else "2")
    with pytest.raises(Retry, match=r"^rpc_error:"):
        await fetch({**answer, name: changed}, BlockNumber(int(changed, 16)) if name == "number" else NUMBER)


@pytest.mark.parametrize("name", [*FIELDS, "hash"])
async def test_header_with_a_missing_field_is_rejected(name: str) -> None:
    answer = build_answer(number=NUMBER)
    del answer[name]
    with pytest.raises(Retry, match=r"^rpc_error:"):
        await fetch(answer)


async def test_header_with_an_unknown_fork_field_is_rejected() -> None:
    answer = build_answer(number=NUMBER)
    later = keccak(rlp.encode([*rlp.decode(encode_header(answer)), b"\x01" * 32]))
    with pytest.raises(Retry, match=r"^rpc_error:"):
        await fetch({**answer, "laterRoot": "0x" + "01" * 32, "hash": "0x" + later.hex()})


@pytest.mark.parametrize(
    "answer",
    [
        *("0x", [], 5, {}, {"number": "0x14"}, {"number": 20}),
        build_answer(number=NUMBER + 1),
        *({**build_answer(number=NUMBER), "gasUsed": value} for value in (5, "20", "0x", "0xzz", None)),
    ],
)
async def test_wrong_block_or_invalid_hex_is_rejected(answer: Any) -> None:
    with pytest.raises(Retry, match=r"^rpc_error:"):
        await fetch(answer)


@pytest.mark.parametrize("number", [0, 20])
async def test_block_without_randomness_is_rejected_as_in_the_contract(number: int) -> None:
    with pytest.raises(Invalid) as caught:
        await fetch(build_answer(number=number, mix_hash=bytes(32)), BlockNumber(number))
    assert caught.value.reason is Reason.NO_RANDOMNESS
    assert caught.value.details["number"] == number
