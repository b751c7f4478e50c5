"""Tests for the messages between the scorer and its worker. Malformed responses must be rejected."""

import json
import struct
from io import BytesIO

import numpy as np
import pytest

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.promotion import MAX_LOSSES, ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, Seed
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.scoring.jobs import (
    MAX_ENGINE_LENGTH,
    EngineRequest,
    Join,
    Load,
    ScoringJob,
    encode_error_response,
    encode_evaluator_settings,
    encode_run,
    encode_worker_request,
    max_response_bytes,
    parse_engine,
    parse_evaluator_settings,
    parse_run,
    parse_slices,
    read_request,
)

SCORES = (Micro(1), Micro(-2))


def test_every_request_type_round_trips_in_sequence() -> None:
    job = ScoringJob(b"a", b"ev", b"par", 128, Seed(bytes(range(32))), b"data", b"basis")
    questions = [job, Load(job), range(2, 5), Join(b"rows"), Join(b""), EngineRequest(b"{}")]
    sent = BytesIO(b"".join(part for question in questions for part in encode_worker_request(question)))
    assert [read_request(sent.read) for _ in questions] == questions
    assert not sent.read()


def test_response_size_limit_equals_a_run_with_the_most_losses() -> None:
    longest = ModelRun(SCORES, np.broadcast_to(np.int64(0), MAX_LOSSES), rows=np.empty((0, 0)))
    assert max_response_bytes(len(SCORES)) == len(encode_run(longest))


def test_run_with_losses_round_trips() -> None:
    run = parse_run(encode_run(ModelRun(SCORES, np.array([5, 0, 7, 10**9]), Micro(0), 10**9, 10**8)))
    assert (run.scores, run.quantum, run.largest_loss, run.largest_difference) == (SCORES, 0, 10**9, 10**8)
    assert run.losses.tolist() == [5, 0, 7, 10**9]


def test_run_without_losses_round_trips() -> None:
    run = parse_run(encode_run(ModelRun(SCORES, None, Micro(976))))
    assert (run.scores, run.losses, run.quantum) == (SCORES, None, 976)


def frame(*integers: int, quantum: int = 0, largest_loss: int = 10**12) -> bytes:
    return struct.pack(f"<BQQQ?QH{len(integers)}q", 1, quantum, largest_loss, 0, False, 0, 2, *integers)


@pytest.mark.parametrize(
    "body",
    [
        b"", b"{}", b"\x00", b"\x01", b"\x02" + frame(1, 2)[1:], frame(), frame(1), frame(1, 2)[:-1], b"\x01 0",
        frame(1, 2) + b"0", frame(1, 2, 3), frame(1, 10**9 + 1), frame(1, -(2**63)), frame(1, 2, 3, -1),
        frame(1, 2, 3, 10**12 + 1), frame(1, 2, quantum=2**63), frame(1, 2, largest_loss=10**12 + 1),
        b"\x00timeout", b"\x00unavailable", b"\x00no such", b"\x00crash ", b"\x00\xff",
    ],
)  # fmt: skip
def test_malformed_run_counts_as_a_crash(body: bytes) -> None:
    with pytest.raises(Invalid, match=r"^crash:"):
        parse_run(body)


@pytest.mark.parametrize("sizes", [[(3, 6)], [(2, 4), (2, 6)], [(2, 4), (2, 0)]])
def test_slices_with_mismatched_rounds_or_losses_count_as_a_crash(sizes: list[tuple[int, int]]) -> None:
    runs = [ModelRun((Micro(1),) * rounds, np.zeros(losses, np.int64) if losses else None) for rounds, losses in sizes]
    with pytest.raises(Invalid, match=r"^crash:"):
        parse_slices([encode_run(run) for run in runs], 4)


def test_worker_error_is_raised_with_its_reason() -> None:
    with pytest.raises(Invalid, match=r"^not_finite:"):
        parse_run(encode_error_response(Reason.NOT_FINITE))


def test_engine_name_is_parsed_from_the_handshake() -> None:
    name = "t" * MAX_ENGINE_LENGTH
    assert parse_engine(json.dumps({"engine": name}).encode()) == name


@pytest.mark.parametrize(
    ("greeting", "cause"),
    [
        ({"message": "no Landlock"}, "no Landlock"),
        ({}, "malformed"),
        ([], "parse"),
        ({"engine": 1}, "malformed"),
        ({"engine": "t" * (MAX_ENGINE_LENGTH + 1)}, "malformed"),
    ],
    ids=["message", "empty", "no object", "number", "too long"],
)
def test_handshake_without_a_valid_engine_means_sandbox_unavailable(greeting: object, cause: str) -> None:
    with pytest.raises(Retry, match=cause) as caught:
        parse_engine(json.dumps(greeting).encode())
    assert caught.value.reason is Reason.SANDBOX_UNAVAILABLE


@pytest.mark.parametrize("declared", [PythonEvaluator(256, 0.5), PythonEvaluator(65_536, None, has_data=True)])
def test_python_evaluator_declaration_round_trips(declared: PythonEvaluator) -> None:
    assert parse_evaluator_settings(encode_evaluator_settings(declared)) == declared


@pytest.mark.parametrize("body", [b"", frame(1, 2), encode_error_response(Reason.CRASH), b"\x02", b"\x01" + bytes(13)])
def test_other_responses_are_not_parsed_as_a_declaration(body: bytes) -> None:
    assert parse_evaluator_settings(body) is None
