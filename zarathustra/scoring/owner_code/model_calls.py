"""The evaluator's side of a model call: encodes the inputs, sends them to the model and decodes the outputs."""

from collections.abc import Callable

import numpy as np

from zarathustra.core.reasons import Reason
from zarathustra.scoring.owner_code.arrays import Array, encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import CALL_PREFIX, OUTPUT_PREFIX, RoundJob

CALL_HEADERS = {False: CALL_PREFIX + b"\0", True: CALL_PREFIX + b"\1"}  # by whether the model adds noise

Exchange = Callable[[bytes], bytes]  # CALL in, OUTPUT or REFUSAL out


class ModelRefusedError(BaseException):
    """A model call failed. Derives from BaseException so that the owner's code does not catch it by accident."""


def call_model(exchange: Exchange, job: RoundJob, is_noisy: bool, *inputs: object) -> Array | tuple[Array, ...]:
    """Call the model in the worker with one batch per input. Returns float64 of shape samples × output shape.

    If there are several outputs, returns a tuple in the architecture's order.
    """
    arrays = [_to_array(values, job) for values in inputs]
    answer = exchange(encode_arrays(CALL_HEADERS[is_noisy], arrays))
    if not answer.startswith(OUTPUT_PREFIX):
        raise ModelRefusedError(Reason.from_code(answer[1:].decode()).short)
    outputs = parse_arrays(answer, 1)
    if job.is_extended:
        outputs = [output.copy() for output in outputs]  # writable
    return outputs[0] if len(outputs) == 1 else tuple(outputs)


@np.errstate(over="ignore")  # a value beyond float32 becomes infinite
def round_values(values: object) -> object:
    """Round model inputs to float32, so that last-bit differences in the owner's code do not affect the score."""
    array = np.asarray(values)
    return array.astype(np.float32) if array.dtype.kind == "f" else array


def _to_array(values: object, job: RoundJob) -> Array:
    array = np.asarray(values)
    if array.dtype == np.float32:  # most simulators' observations, which need no rounding
        return array.astype(np.float64)
    if job.deal:
        array = np.asarray(round_values(array))
    if array.dtype.kind not in ("fiub" if job.is_extended else "fiu"):
        raise TypeError(f"the model takes numbers, not {array.dtype}")
    return array.astype(np.float64 if array.dtype.kind == "f" else np.int64)
