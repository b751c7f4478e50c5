"""The parent's side of one round: sends an evaluator process its job, forwards its model calls and reads its result."""

import asyncio
import signal
from collections.abc import Awaitable, Callable
from contextlib import suppress

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.strict_json import parse_object
from zarathustra.sandbox.frames import MAX_GREETING_BYTES
from zarathustra.sandbox.process import Link, SandboxedProcess
from zarathustra.scoring.jobs import encode_error_response
from zarathustra.scoring.metrics import Round
from zarathustra.scoring.owner_code.messages import (
    CALL_PREFIX,
    MAX_MESSAGE_BYTES,
    OUTPUT_PREFIX,
    Kind,
    RoundJob,
    encode_round_job,
    parse_result,
)
from zarathustra.wire.evaluator import MAX_DETAIL_LENGTH

MODEL_REASONS = frozenset(
    {Reason.BAD_SHAPE, Reason.NOT_FINITE, Reason.OUT_OF_RANGE, Reason.TOO_EXPENSIVE, Reason.MEMORY, Reason.CRASH}
)
CODE_REASONS = frozenset(
    {Reason.EVALUATOR_ERROR, Reason.BAD_SCORE, Reason.BAD_SHAPE, Reason.UNSTABLE, Reason.MEMORY, Reason.CRASH}
)

ENDED = (OSError, asyncio.IncompleteReadError)  # raised by a link once its child has exited; see `conclude`

CallModel = Callable[[bytes], Awaitable[bytes]]  # CALL in, OUTPUT or REFUSAL out; raises no OSError


class Conversation:
    """The message exchange with one evaluator process: its job, its calls to the model, then its result."""

    def __init__(self, job: RoundJob, call_model: CallModel) -> None:
        self._job = job
        self._call_model = call_model
        self._is_sandboxed = False
        self._calls_left = job.calls if job.has_goal else 2 * job.calls  # other formats allow for a run with noise
        self._refusal: Reason | None = None  # a model error overrides whatever the owner's code reports
        self._last = b""

    async def begin(self, link: Link) -> None:
        """Check that the child is sandboxed."""
        with suppress(*ENDED):
            _validate_greeting(await link.read_answer(max_bytes=MAX_GREETING_BYTES))
            self._is_sandboxed = True

    async def hold(self, link: Link) -> None:
        """Send the child its job, and serve its model calls until it sends its result or exits."""
        if not self._is_sandboxed:
            return
        with suppress(*ENDED):
            await link.answer(*encode_round_job(self._job))
            while (message := await link.read_answer(max_bytes=MAX_MESSAGE_BYTES))[:1] == CALL_PREFIX:
                await link.answer(await self.forward_model_call(message))
            self._last = message

    async def end_child(self, zygote: SandboxedProcess) -> int:
        """End the sandboxed evaluator process, and return the signal that killed it unexpectedly, or else 0.

        A process that has sent its result is killed at once. Otherwise this method waits for the process to exit.
        """
        if not self._last:
            return await zygote.wait_for_child()
        await zygote.end_child()
        return 0

    async def forward_model_call(self, call: bytes) -> bytes:
        """Forward a call to the model, unless an earlier call failed or the call limit is exceeded."""
        self._calls_left -= 1
        is_noisy = call[1:2] == b"\1"
        uses_second_budget = is_noisy and self._job.has_goal  # only forged calls can, as its engine has no noise
        if self._refusal is None and (self._calls_left < 0 or uses_second_budget):
            self._refusal = Reason.TOO_EXPENSIVE
        if self._refusal is None:
            answer = await self._call_model(call)
            if answer[:1] == OUTPUT_PREFIX:
                return answer
            self._refusal = Reason.UNSTABLE if is_noisy else _find_reason(answer[1:], MODEL_REASONS)
        return encode_error_response(self._refusal)

    def conclude(self, signal_number: int) -> tuple[Round, Micro]:
        """Return the child's result. Raises Invalid with the reason if it failed, or Retry if a signal killed it."""
        if not self._last:
            raise self._explain_exit(signal_number)
        return self.read_result(self._last)

    def read_result(self, message: bytes) -> tuple[Round, Micro]:
        """Parse the evaluator's last message. Raises Invalid with the reason if the round failed."""
        if message[0] == Kind.RESULT and self._refusal is None:
            return parse_result(message, self._job)
        reason, _, detail = message[1:].partition(b"\n") if message[0] == Kind.FAILURE else (b"", b"", b"")
        cause = self._refusal or _find_reason(reason, CODE_REASONS)
        raise Invalid(cause, "run the evaluator", detail=clean_detail(detail))

    def _explain_exit(self, signal_number: int) -> Invalid | Retry:
        """Return the error for a child that exited without sending a result."""
        if signal_number == signal.SIGKILL:  # we did not send this: the kernel or an administrator did
            return Retry(Reason.MEMORY, "the evaluator was killed from outside; give it more memory")
        if signal_number == signal.SIGXCPU:
            return Retry(Reason.TIMEOUT, "the evaluator used up its CPU time")
        if signal_number:
            return Retry(Reason.CRASH, "a signal ended the evaluator", signal=signal_number)
        return Invalid(self._refusal or Reason.CRASH, "the evaluator exited without a result")


def clean_detail(text: bytes) -> str:
    """Sanitize untrusted text for reports, logs and terminals: truncate it and keep only printable ASCII."""
    letters = text.decode("utf-8", "replace")[:MAX_DETAIL_LENGTH]
    return "".join(letter if " " <= letter <= "~" else "?" for letter in letters)


def _find_reason(code: bytes, allowed: frozenset[Reason]) -> Reason:
    return next((reason for reason in allowed if reason.code.encode() == code), Reason.CRASH)


def _validate_greeting(greeting: bytes) -> None:
    """Raise Retry if the child process's first message reports that sandboxing failed."""
    cause = parse_object(greeting, max_bytes=MAX_GREETING_BYTES).get("message")
    if cause is not None:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, str(cause)[:MAX_DETAIL_LENGTH])
