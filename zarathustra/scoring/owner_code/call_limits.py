"""The rules for one round's model calls, and the loop in which a worker serves those calls over pipes.

request    calls u32 | has a goal u8, with the round's pipes attached
response   the REFUSAL of the first call that failed, or nothing
"""

import struct
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from zarathustra.core.reasons import Reason
from zarathustra.sandbox.frames import Pipes
from zarathustra.scoring.jobs import encode_error_response
from zarathustra.scoring.owner_code.messages import CALL_PREFIX, MAX_MESSAGE_BYTES, OUTPUT_PREFIX

SERVE_REQUEST: Final = struct.Struct("<I?")
NOISY_CALL_PREFIX: Final = CALL_PREFIX + b"\1"


class CallLimiter:
    """Counts a round's model calls. Once one has failed or exceeded the limit, all later ones get its `refusal`."""

    def __init__(self, calls: int, has_goal: bool) -> None:
        self._has_goal = has_goal
        self._calls_left = calls if has_goal else 2 * calls  # other formats allow for a run with noise
        self.refusal = b""

    def admit(self, call: bytes) -> bool:
        """Count a call, and return whether the model may answer it."""
        self._calls_left -= 1
        # Only a forged call can ask for noise in a format with a goal, because its engine has none.
        uses_second_budget = self._has_goal and call.startswith(NOISY_CALL_PREFIX)
        if not self.refusal and (self._calls_left < 0 or uses_second_budget):
            self.refusal = encode_error_response(Reason.TOO_EXPENSIVE)
        return not self.refusal

    def check(self, call: bytes, answer: bytes) -> bytes:
        """Return the response to an admitted call, given the model's answer."""
        if answer.startswith(OUTPUT_PREFIX):
            return answer
        is_noisy = call.startswith(NOISY_CALL_PREFIX)
        self.refusal = encode_error_response(Reason.UNSTABLE) if is_noisy else answer
        return self.refusal


def serve_calls(read: Callable[[int], bytes], pipes: Pipes, answer: Callable[[bytes], bytes]) -> bytes:
    """In the worker, answer the calls on `pipes` until the evaluator closes them. Return the response to the parent."""
    limiter = CallLimiter(*SERVE_REQUEST.unpack(read(SERVE_REQUEST.size)))
    with suppress(OSError):  # the call is too long, or the evaluator does not take its answer
        try:
            while (call := pipes.receive(MAX_MESSAGE_BYTES)).startswith(CALL_PREFIX):
                pipes.send(limiter.check(call, answer(call)) if limiter.admit(call) else limiter.refusal)
        except EOFError:
            return limiter.refusal
    return limiter.refusal or encode_error_response(Reason.CRASH)
