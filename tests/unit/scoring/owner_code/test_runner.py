"""Tests for how the parent interprets the exit of a Python evaluator's process and limits its model calls."""

import signal

import pytest

from tests.kit.scoring.artefacts import SEED
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.formats.python_evaluator import MAX_CALLS, PythonEvaluator
from zarathustra.sandbox.frames import encode_greeting
from zarathustra.sandbox.process import Link
from zarathustra.scoring.jobs import ScoringJob, encode_error_response
from zarathustra.scoring.owner_code.conversation import CallModel, Conversation, clean_detail
from zarathustra.scoring.owner_code.messages import Kind, RoundJob
from zarathustra.scoring.owner_code.runner import build_round_job

JOB = RoundJob(bytes(16), 256, None, b"")
CALL, NOISY_CALL, OUTPUT = bytes([Kind.CALL, 0]), bytes([Kind.CALL, 1]), bytes([Kind.OUTPUT])


class FakeLink(Link):
    """Fake child process that sends the given messages and then disconnects."""

    def __init__(self, *said: bytes) -> None:
        self.said = [encode_greeting({}), *said]
        self.heard: list[bytes] = []

    async def read_answer(self, *, max_bytes: int) -> bytes:
        if not self.said:
            raise ConnectionResetError
        return self.said.pop(0)

    async def answer(self, body: bytes, more: bytes = b"") -> None:
        self.heard.append(body + more)


async def talk(conversation: Conversation, model: CallModel, link: Link) -> None:
    await conversation.begin(link)
    await conversation.hold(link, model)


async def compute(_: bytes) -> bytes:
    return OUTPUT


async def refuse(_: bytes) -> bytes:
    return encode_error_response(Reason.NOT_FINITE)


@pytest.mark.parametrize(
    ("signal_number", "error", "reason"),
    [
        (signal.SIGKILL, Retry, Reason.MEMORY),
        (signal.SIGXCPU, Retry, Reason.TIMEOUT),
        (signal.SIGSEGV, Retry, Reason.CRASH),
        (0, Invalid, Reason.CRASH),
    ],
)
async def test_missing_result_is_classified_by_how_the_child_exited(
    signal_number: int, error: type[Exception], reason: Reason
) -> None:
    conversation = Conversation(JOB)
    await talk(conversation, compute, FakeLink())
    with pytest.raises(error) as caught:
        conversation.conclude(signal_number)
    assert getattr(caught.value, "reason", None) is reason


@pytest.mark.parametrize(("call", "reason"), [(CALL, Reason.NOT_FINITE), (NOISY_CALL, Reason.UNSTABLE)])
async def test_model_error_is_reported_if_the_child_then_exits_normally(call: bytes, reason: Reason) -> None:
    conversation = Conversation(JOB)
    await talk(conversation, refuse, FakeLink(call))
    with pytest.raises(Invalid, match=f"^{reason.code}:"):
        conversation.conclude(0)


async def test_model_calls_are_served_up_to_the_limit_for_both_runs() -> None:
    link = FakeLink(*[CALL] * (2 * MAX_CALLS + 1))
    await talk(Conversation(JOB), compute, link)
    _, *answers = link.heard
    assert answers == [OUTPUT] * (2 * MAX_CALLS) + [encode_error_response(Reason.TOO_EXPENSIVE)]


async def test_result_sent_after_a_model_error_adds_no_detail() -> None:
    conversation = Conversation(JOB)
    await talk(conversation, refuse, FakeLink(CALL, bytes([Kind.RESULT]) + b"\n" + b"a" * 15))
    with pytest.raises(Invalid) as caught:
        conversation.conclude(0)
    assert (caught.value.reason, caught.value.details) == (Reason.NOT_FINITE, {"detail": ""})


async def test_first_error_is_reported_if_calls_continue_after_it() -> None:
    conversation = Conversation(JOB)
    await talk(conversation, refuse, FakeLink(*[CALL] * (2 * MAX_CALLS + 1)))
    with pytest.raises(Invalid, match=r"^not_finite:"):
        conversation.conclude(0)


async def test_child_without_a_sandbox_gets_no_job() -> None:
    link = FakeLink()
    link.said = [encode_greeting({"message": "no Landlock"})]
    with pytest.raises(Retry) as caught:
        await talk(Conversation(JOB), compute, link)
    assert (caught.value.reason, link.heard) == (Reason.SANDBOX_UNAVAILABLE, [])


def test_untrusted_error_detail_is_reduced_to_printable_ascii() -> None:
    assert clean_detail("a ~\x7f\x1fé".encode() + b"\xff") == "a ~????"


@pytest.mark.parametrize(("has_data", "data"), [(True, b"rows"), (False, b"")])
def test_round_job_has_a_per_round_key_and_the_declared_data(has_data: bool, data: bytes) -> None:
    scoring = ScoringJob(b"", b"code", b"", 16, SEED, b"rows")
    built = build_round_job(scoring, PythonEvaluator(3, 2.0, has_data), 5)
    assert built == RoundJob(sub_seed(SEED, 5)[:16], 3, 2.0, b"code", data)
