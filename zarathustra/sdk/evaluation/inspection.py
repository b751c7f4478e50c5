"""Observes a Python evaluator in the sandbox: the inputs that it gives the model, and its losses before clipping.

The sandbox returns only clipped losses. So a wrapper is appended to the evaluator, which reports a round in the text of
an exception. That also ends the evaluation, so the other rounds cost nothing. Hostile code can forge the report.
"""

import re
from dataclasses import dataclass, replace
from enum import Enum
from math import inf
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.scoring.evaluation import Score
from zarathustra.scoring.jobs import ScoringJob

# This avoids built-in names such as `sum` and `hash`, which the owner's code may have redefined.
WRAPPER: Final = """

def evaluate(model, *others, _evaluate=evaluate):
    import numpy as np

    digests, noise = [0], np.random.default_rng(0)

    def digest(batch):
        return np.array([row.tobytes().__hash__() for row in np.atleast_1d(batch)], np.int64).sum()

    def scramble(output):
        return noise.normal(0.5, 2, output.shape).astype(output.dtype) if output.dtype != "bool" else ~output

    def overflow(output):
        return np.full_like(output, np.inf) if output.dtype.kind == "f" else output

    class conceal:
        __eq__ = __ne__ = None  # a comparison fails, like any other use

        def __init__(self, output):
            self.shape, self.ndim, self.dtype = output.shape, output.ndim, output.dtype

        def __len__(self):
            return self.shape[0]

    def keep(output):
        return output

    def observe(*inputs):
        digests.extend(digest(one) for one in inputs)
        outputs = model(*inputs)
        return {change}(outputs) if outputs.__class__ is np.ndarray else (*({change}(one) for one in outputs),)

    result = _evaluate(observe, *others)
    losses = np.asarray(result, np.float64)
    if losses.min() < np.float64("{below}") or losses.max() > np.float64("{above}"):
        raise ValueError("inspected %d %d %.9e" % (np.sum(digests), digest(losses), losses.min()))
    return result
"""
REPORT: Final = re.compile(r"ValueError: inspected (-?\d+) (-?\d+) (-?\d\.\d+e[+-]\d\d)$")


class Change(Enum):
    """What the evaluator gets instead of the model's outputs. Each value names a function of the wrapper."""

    NONE = "keep"
    NOISE = "scramble"
    INFINITY = "overflow"
    ONLY_SHAPE = "conceal"


@dataclass(frozen=True)
class Inspection:
    """One round of an evaluator. `inputs` and `losses` are hashes that ignore the order of the samples."""

    inputs: int
    losses: int
    lowest_loss: float


async def inspect_round(
    score: Score, job: ScoringJob, *, below: float = inf, above: float = inf, change: Change = Change.NONE
) -> Inspection | None:
    """Report the first round with a loss `below` or `above` these limits, which by default is the very first round.

    Returns None if there is no such round, or if the evaluation fails.
    """
    wrapper = WRAPPER.format(below=below, above=above, change=change.value).encode()
    try:
        await score(replace(job, evaluator=job.evaluator + wrapper, skips_failed_rounds=False))
    except (Invalid, Retry) as error:
        if found := REPORT.search(str(error.details.get("detail"))):
            return Inspection(int(found[1]), int(found[2]), float(found[3]))
    return None
