"""Tests for a Python evaluator's return values and error messages, run here without the sandbox."""

import random
import socket
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import build_squares
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.frames import read_answer, write_answer
from zarathustra.scoring.jobs import encode_error_response
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import (
    Deal,
    Kind,
    RoundJob,
    encode_result,
    encode_round_job,
    parse_result,
    parse_round_job,
)
from zarathustra.scoring.owner_code.program import encode_failure, measure, run, run_noisy, serve
from zarathustra.scoring.owner_code.randomness import build_philox

KEY = bytes(range(16))
SCORE = RoundJob(KEY, samples=3, loss_range=None, source=b"")
LOSSES = replace(SCORE, loss_range=2.0)


@pytest.mark.parametrize(
    ("returned", "micro"),
    [(0.5, 500_000), (np.float32(0.25), 250_000), (2, 2_000_000), (-1e9, -(10**9)), (np.array(1.5), 1_500_000)],
)
def test_returned_number_is_used_as_the_score(returned: object, micro: int) -> None:
    assert measure(returned, SCORE).score == micro


def test_returned_losses_are_clipped_and_averaged() -> None:
    measured = measure(np.array([-1, 0.5, 9]), LOSSES)
    assert (measured.score, measured.losses.tolist()) == (-833_333, [0, 500_000_000, 2_000_000_000])
    assert parse_result(encode_result(measured, measured.score), LOSSES)[0].score == measured.score


@pytest.mark.parametrize(
    ("job", "returned"),
    [
        *((SCORE, one) for one in (None, "1", True, 1j, float("nan"), [1.0, 2.0, 3.0], {})),
        *((LOSSES, one) for one in (1.0, [1.0, 2.0], [[1.0, 2.0, 3.0]], [1.0, 2.0, float("inf")])),
    ],
)
def test_result_must_be_a_score_or_one_loss_per_sample(job: RoundJob, returned: object) -> None:
    with pytest.raises(Invalid, match=r"^bad_score:"):
        measure(returned, job)


def test_same_key_generates_the_same_random_numbers() -> None:
    source = b"import numpy as np\ndef evaluate(model, rng): return rng.random() + np.random.random()"
    scores = [run(replace(SCORE, key=key, source=source), np.exp).score for key in (KEY, KEY, bytes(16))]
    assert scores[0] == scores[1] != scores[2]


def test_data_set_is_passed_as_the_third_argument() -> None:
    source = b"def evaluate(model, rng, data): return data['y'][2]"
    assert run(replace(SCORE, source=source, data=build_squares(5, y=np.arange(5))), np.exp).score == 2_000_000


def test_rows_are_partitioned_among_the_rounds_of_a_task() -> None:
    source = b"def evaluate(model, rng, data): return data['y'][data.rows]"
    given = replace(LOSSES, loss_range=9.0, source=source, data=build_squares(9, y=np.arange(9)))
    drawn = [run(replace(given, deal=Deal(KEY, number, 3)), np.exp).losses for number in range(3)]
    assert sorted(loss for losses in drawn if losses is not None for loss in losses.tolist()) == [
        n * 10**9 for n in range(9)
    ]
    for deal, cause in ((Deal(KEY, 0, 4), "4 rounds of 3 samples need more than the 9 rows"), (None, "engine")):
        with pytest.raises(ValueError, match=cause):
            run(replace(given, deal=deal), np.exp)


def test_philox_generator_matches_numpy_for_any_key() -> None:
    ours, theirs = build_philox(KEY), np.random.Philox(key=int.from_bytes(KEY, "big"))
    assert ours.random_raw(9).tolist() == theirs.random_raw(9).tolist()


def test_error_in_a_nested_call_reports_the_evaluator_line() -> None:
    source = b"import numpy as np\ndef evaluate(model, rng):\n    return np.linalg.inv(np.zeros((2, 2)))"
    with pytest.raises(np.linalg.LinAlgError) as caught:
        run(replace(SCORE, source=source), np.exp)
    assert encode_failure(caught.value)[1:] == b"evaluator_error\nline 3: LinAlgError: Singular matrix"


def test_unusable_result_or_memory_error_is_explained() -> None:
    error = Invalid(Reason.BAD_SCORE, "evaluate must return finite numbers", got=5)
    assert encode_failure(error)[1:] == b"bad_score\nline 0: evaluate must return finite numbers"
    assert encode_failure(MemoryError())[1:] == b"memory\nline 0: MemoryError: "


def test_evaluator_that_fails_only_on_the_noisy_model_is_unstable() -> None:
    source = b"def evaluate(model, rng): return 1 // int(model(0))"
    with pytest.raises(Invalid, match=r"^unstable:"):
        run_noisy(replace(SCORE, source=source), np.asarray)


@pytest.fixture
def link() -> Iterator[socket.socket]:
    """Serve the child's protocol in a thread, and yield the parent's end of the socket."""
    ours, theirs = socket.socketpair()
    serving = threading.Thread(target=serve, args=(theirs.fileno(),))
    with ours, theirs:
        serving.start()
        yield ours
        serving.join()


def test_evaluator_that_calls_the_model_returns_a_score_for_each_run(link: socket.socket) -> None:
    source = b"import numpy as np\ndef evaluate(model, rng): return model([[1.5]], np.array([2])).item()"
    write_answer(link.fileno(), b"".join(encode_round_job(replace(SCORE, source=source))))
    for is_noisy, output in enumerate((0.25, 0.5)):
        call = read_answer(link.fileno())
        first, second = parse_arrays(call, 2)
        assert (call[:2], first.tolist(), second.tolist()) == (bytes([Kind.CALL, is_noisy]), [[1.5]], [2])
        assert (first.dtype, second.dtype) == (np.float64, np.int64)
        write_answer(link.fileno(), encode_arrays(bytes([Kind.OUTPUT]), [np.array([output])]))
    official, noisy = parse_result(read_answer(link.fileno()), SCORE)
    assert (official.score, official.losses, noisy) == (250_000, None, 500_000)


def test_evaluator_receives_both_outputs_of_a_two_output_model(link: socket.socket) -> None:
    source = b"def evaluate(model, rng):\n first, second = model(1.0)\n return first.item() - second.item()"
    write_answer(link.fileno(), b"".join(encode_round_job(replace(SCORE, source=source))))
    for _ in range(2):
        assert read_answer(link.fileno())[0] == Kind.CALL
        write_answer(link.fileno(), encode_arrays(bytes([Kind.OUTPUT]), [np.array([3.0]), np.array([1.0])]))
    assert parse_result(read_answer(link.fileno()), SCORE)[1] == 2_000_000


@pytest.mark.parametrize(
    ("body", "answer", "failure"),
    [
        (
            "return model(1.0)",
            encode_error_response(Reason.NOT_FINITE),
            b"evaluator_error\nline 1: ModelRefusedError: ",
        ),
        ("return model('a')", b"", b"evaluator_error\nline 1: TypeError: the model takes numbers"),
        ("return model(True)", b"", b"evaluator_error\nline 1: TypeError: the model takes numbers"),
        ("raise SystemExit", b"", b"evaluator_error\nline 1: SystemExit: "),
    ],
)
def test_failing_evaluator_reports_its_line_number(
    link: socket.socket, body: str, answer: bytes, failure: bytes
) -> None:
    job = replace(SCORE, source=f"def evaluate(model, rng): {body}".encode())
    write_answer(link.fileno(), b"".join(encode_round_job(job)))
    if answer:
        assert read_answer(link.fileno())[0] == Kind.CALL
        write_answer(link.fileno(), answer)
    assert read_answer(link.fileno()).startswith(bytes([Kind.FAILURE]) + failure)


def test_round_job_encoding_round_trips() -> None:
    for job in (SCORE, replace(LOSSES, source=b"code", data=b"rows")):
        assert parse_round_job(b"".join(encode_round_job(job))) == job


@pytest.mark.parametrize("body", [b"", b"\3", b"\3" + bytes(16), b"\3" + bytes(41), b"\3" + bytes(48)])
def test_result_of_the_wrong_length_counts_as_a_crash(body: bytes) -> None:
    with pytest.raises(Invalid, match=r"^crash:"):
        parse_result(body, LOSSES)


def test_rounding_to_a_grid_hides_floating_point_differences() -> None:
    """Rounding to a grid keeps a chaotic simulation reproducible when the model's last bits differ."""
    source = b"""import numpy as np
GRID = 1e-6
def evaluate(model, rng):
    x = rng.uniform(0.2, 0.8, 3)
    for _ in range(500):
        x = np.rint(3.9 * x * (1 - x) / GRID) * GRID + 0 * model(x)
    return x.sum() + model(x).sum()
"""
    exact, noisy = (
        run(replace(SCORE, source=source), lambda x, noise=noise: (np.sqrt(x) + noise) * (1 + noise)).score
        for noise in (0.0, 1e-15)
    )
    assert exact == noisy


@pytest.mark.parametrize("result", ["1", "1 / 0"])
def test_run_leaves_the_process_as_it_was(result: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "evaluator", socket)
    source = f"import numpy as np\nnp.seterr(all='raise')\ndef evaluate(model, rng): return {result}".encode()
    errors, samples = np.geterr(), []
    for _ in range(2):
        with suppress(ZeroDivisionError):
            run(replace(SCORE, source=source), np.exp)
        samples += [np.random.random(), np.random.default_rng().random(), random.random()]
    assert (len(set(samples)), sys.modules["evaluator"], np.geterr()) == (6, socket, errors)


def test_extended_evaluator_passes_booleans_and_writes_to_unrounded_outputs(link: socket.socket) -> None:
    source = b"GRID = 64\ndef evaluate(model, rng):\n y = model([True])\n y += 1\n return y[0]"
    job = replace(SCORE, source=source, deal=Deal(KEY, 0, 16), is_extended=True)
    write_answer(link.fileno(), b"".join(encode_round_job(job)))
    assert parse_arrays(read_answer(link.fileno()), 2)[0].tolist() == [1]
    write_answer(link.fileno(), encode_arrays(bytes([Kind.OUTPUT]), [np.array([0.25])]))
    assert parse_result(read_answer(link.fileno()), job)[0].score == 1_250_000
