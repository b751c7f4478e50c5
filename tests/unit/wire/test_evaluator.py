"""Tests for encoding evaluator requests and results. Both sides must reject impossible values."""

from dataclasses import replace
from typing import Any

import pytest
from google.protobuf.message import DecodeError

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import MAX_ALPHA_PPM, MAX_K, Gain
from zarathustra.core.reasons import LaterReason, Reason
from zarathustra.core.types import MAX_SCORE_MICRO, Micro, Ppm, Seed
from zarathustra.v1 import evaluator_pb2
from zarathustra.wire.evaluator import (
    MAX_DETAIL_LENGTH,
    EvaluateRequest,
    EvaluateResult,
    decode_request,
    decode_result,
    encode_request_pieces,
    encode_result,
)

REQUEST = EvaluateRequest(
    input_hash=b"\x1f" * 32,
    architecture=b"architecture",
    evaluator=b"evaluator",
    champion=b"champion",
    challenger=b"",
    seed=Seed(b"\x05" * 32),
    rounds=16,
    k=0,
    alpha_ppm=Ppm(1),
)
GAIN = Gain(Micro(-3), Micro(4), is_approximate=True)
BEST, WORST = Micro(MAX_SCORE_MICRO), Micro(-MAX_SCORE_MICRO)
VALID = EvaluateResult(Code.VALID, None, (WORST, Micro(0)), (BEST, Micro(1)), GAIN, "engine")
FAILED = EvaluateResult(Code.INVALID, Reason.BAD_HEADER, (Micro(1),), (), detail="x" * MAX_DETAIL_LENGTH)


def test_request_round_trips() -> None:
    assert decode_request(b"".join(encode_request_pieces(REQUEST))) == REQUEST


@pytest.mark.parametrize(
    "suffix",
    [b"\x22\x01a", b"\x22\x00", b"\xfd\x01abcd", b"\xf8\x01\x01" * 300, b"\x22\x02a", b"\x22", b"\xff" * 11],
    ids=["repeated", "emptied", "unknown float", "many fields", "cut off", "no length", "endless tag"],
)
def test_unusual_request_is_read_as_protobuf_reads_it(suffix: bytes) -> None:
    body = b"".join(encode_request_pieces(replace(REQUEST, data=bytes(200), base=b"base"))) + suffix
    try:
        message = evaluator_pb2.EvaluateRequest.FromString(body)
    except DecodeError:
        with pytest.raises(Invalid, match="unparsable"):
            decode_request(body)
    else:
        expected = replace(REQUEST, champion=message.champion, data=message.data, base=message.base)
        assert decode_request(bytearray(body)) == expected


@pytest.mark.parametrize("result", [VALID, FAILED], ids=["valid", "failed"])
def test_result_round_trips(result: EvaluateResult) -> None:
    assert decode_result(encode_result(result)) == result


@pytest.mark.parametrize(
    "change",
    [
        {"input_hash": bytes(31)},
        {"seed": bytes(33)},
        {"rounds": 0},
        {"k": MAX_K + 1},
        {"alpha_ppm": MAX_ALPHA_PPM + 1},
    ],
    ids="".join,
)
def test_request_with_an_out_of_range_field_is_rejected(change: dict[str, Any]) -> None:
    with pytest.raises(Invalid, match="unparsable"):
        replace(REQUEST, **change)


@pytest.mark.parametrize(
    ("result", "change"),
    [
        (VALID, {"reason": Reason.BAD_HEADER}),
        (VALID, {"gain": None}),
        (VALID, {"challenger_rounds": (Micro(1),)}),
        (VALID, {"champion_rounds": (Micro(WORST - 1), Micro(0))}),
        (VALID, {"challenger_rounds": (Micro(BEST + 1), Micro(0))}),
        (FAILED, {"reason": None}),
        (FAILED, {"gain": GAIN}),
        (FAILED, {"code": Code.NONE}),
        (FAILED, {"detail": "x" * (MAX_DETAIL_LENGTH + 1)}),
    ],
)
def test_inconsistent_or_out_of_range_result_is_rejected(result: EvaluateResult, change: dict[str, Any]) -> None:
    with pytest.raises(Invalid, match="unparsable"):
        replace(result, **change)


@pytest.mark.parametrize("data", [b"\xff\xff", b"", b"\x08\x63", b"\x08\x01\x12\x05crash", b"\x08\x02"])
def test_invalid_protobuf_or_missing_result_is_rejected(data: bytes) -> None:
    for decode in (decode_request, decode_result):
        with pytest.raises(Invalid, match=r"^unparsable:"):
            decode(data)


def test_reason_from_a_newer_release_round_trips_as_text() -> None:
    message = evaluator_pb2.EvaluateResult(code=Code.INVALID, reason="a_reason_of_the_next_release")
    result = decode_result(message.SerializeToString())
    assert result.reason == LaterReason("a_reason_of_the_next_release")
    assert encode_result(result) == message.SerializeToString()


@pytest.mark.parametrize("text", ["Two words", "\x1b[31mred", "x" * 65])
def test_result_with_a_malformed_reason_code_is_rejected(text: str) -> None:
    with pytest.raises(Invalid):
        decode_result(evaluator_pb2.EvaluateResult(code=Code.INVALID, reason=text).SerializeToString())
