"""The parent's side of one round: sends an evaluator process its job, connects it to the model and reads its result."""

import asyncio
import signal
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.formats.strict_json import parse_object
from zarathustra.sandbox.frames import MAX_GREETING_BYTES
from zarathustra.sandbox.process import Child, Link, SandboxedProcess
from zarathustra.scoring.metrics import Round
from zarathustra.scoring.owner_code.call_limits import SERVE_REQUEST, CallLimiter
from zarathustra.scoring.owner_code.messages import (
    CALL_PREFIX,
    MAX_MESSAGE_BYTES,
    Kind,
    RoundJob,
    encode_round_job,
    parse_result,
)
from zarathustra.wire.evaluator import MAX_DETAIL_LENGTH

MODEL_REASONS = frozenset(
    {
        Reason.BAD_SHAPE, Reason.NOT_FINITE, Reason.OUT_OF_RANGE, Reason.TOO_EXPENSIVE, Reason.UNSTABLE, Reason.MEMORY,
        Reason.CRASH,
    }
)  # fmt: skip
CODE_REASONS = frozenset(
    {Reason.EVALUATOR_ERROR, Reason.BAD_SCORE, Reason.BAD_SHAPE, Reason.UNSTABLE, Reason.MEMORY, Reason.CRASH}
)

ENDED = (OSError, asyncio.IncompleteReadError)  # raised by a link once its child has exited; see `conclude`

CallModel = Callable[[bytes], Awaitable[bytes]]  # CALL in, OUTPUT or REFUSAL out; raises no OSError


@dataclass(frozen=True)
class PipedModel:
    """A model in a sandboxed worker, which reads a round's calls from the child's pipes.

    `serve` hands the worker the pipes with a request of `call_limits`, and returns its response. It raises no OSError.
    """

    serve: Callable[[Child, bytes], Awaitable[bytes]]


class Conversation:
    """The message exchange with one evaluator process: its job, its calls to the model, then its result."""

    def __init__(self, job: RoundJob) -> None:
        self._job = job
        self._is_sandboxed = False
        self._limiter = CallLimiter(job.calls, job.has_goal)
        self._last = b""

    @property
    def _refusal(self) -> Reason | None:
        """The error of the first failed model call, which overrides whatever the owner's code reports."""
        refusal = self._limiter.refusal
        return _find_reason(refusal[1:], MODEL_REASONS) if refusal else None

    async def begin(self, link: Link) -> None:
        """Check that the child is sandboxed."""
        with suppress(*ENDED):
            _validate_greeting(await link.read_answer(max_bytes=MAX_GREETING_BYTES))
            self._is_sandboxed = True

    async def hold(self, link: Link, call_model: CallModel) -> None:
        """Send the child its job, and serve its model calls until it sends its result or exits."""
        if not self._is_sandboxed:
            return
        with suppress(*ENDED):
            await link.answer(*encode_round_job(self._job))
            while (message := await link.read_answer(max_bytes=MAX_MESSAGE_BYTES))[:1] == CALL_PREFIX:
                await link.answer(await self.forward_model_call(message, call_model))
            self._last = message

    async def delegate(self, child: Child, model: PipedModel) -> None:
        """Like `hold`, but the worker serves the calls. It sees neither the job nor the result."""
        if not self._is_sandboxed:
            return
        with suppress(*ENDED):
            await child.answer(*encode_round_job(replace(self._job, uses_pipes=True)))
            self._limiter.refusal = await model.serve(child, SERVE_REQUEST.pack(self._job.calls, self._job.has_goal))
            self._last = await child.read_answer(max_bytes=MAX_MESSAGE_BYTES)

    async def end_child(self, zygote: SandboxedProcess) -> int:
        """End the sandboxed evaluator process, and return the signal that killed it unexpectedly, or else 0.

        A process that has sent its result is killed at once. Otherwise this method waits for the process to exit.
        """
        if not self._last:
            return await zygote.wait_for_child()
        await zygote.end_child()
        return 0

    async def forward_model_call(self, call: bytes, call_model: CallModel) -> bytes:
        """Forward a call to the model, unless an earlier call failed or the call limit is exceeded."""
        if not self._limiter.admit(call):
            return self._limiter.refusal
        return self._limiter.check(call, await call_model(call))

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
