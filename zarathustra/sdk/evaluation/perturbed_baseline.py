"""Runs a project's Python evaluator on its baseline with shifted weights, within a fixed amount of work."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import numpy as np
from safetensors.numpy import save

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.parameters import parse_model, parse_trained
from zarathustra.formats.work import Effort, compute_work
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.owner_code.answers import ModelCallHandler
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.local import LocalEvaluator
from zarathustra.sdk.projects.definition import Artefacts

MAX_MODEL_BYTES: Final = 4 * 2**20  # each shift loads the model again
MAX_WORK: Final = 20 * WORK_PER_SECOND
CALL_WORK: Final = WORK_PER_SECOND // 5_000  # for passing one call to the model
BYTE_WORK: Final = 1_000  # for loading a model
TESTS: Final = 2  # the owner's code has no price, so it runs at most as often as for one verdict
ZERO_SCALE: Final = 0.1  # the typical value of a tensor of zeros


def is_small_enough(artefacts: Artefacts) -> bool:
    return _count_model_bytes(artefacts) <= MAX_MODEL_BYTES


def _count_model_bytes(artefacts: Artefacts) -> int:
    return len(artefacts.architecture) + len(artefacts.base) + len(artefacts.parameters)


class PerturbedBaseline:
    """The baseline of a module's project whose test has `rounds` rounds. It has `size` weights. Close it after use."""

    def __init__(self, artefacts: Artefacts, rounds: int) -> None:
        self._artefacts = artefacts
        self._architecture = artefacts.spec.fixed_architecture
        self._weights = parse_trained(self._architecture, artefacts.parameters)
        self._rounds_left, self._work_left, self._largest_call = TESTS * rounds, MAX_WORK, 0
        self.size = sum(values.size for values in self._weights.values())
        self._evaluator = LocalEvaluator(self._architecture, artefacts.evaluator, artefacts.data, is_trusted=True)

    def close(self) -> None:
        self._evaluator.close()

    def count_samples(self) -> int | None:
        """Return the number of samples in one round, or None if that round fails. Call this first."""
        try:
            (losses,) = self._evaluate([bytes(16)], np.zeros(self.size))
        except Exception:  # noqa: BLE001  (trusted code may raise anything)
            return None
        return len(losses) if len(losses) > 1 else self._largest_call  # an evaluator may return only the mean

    def open_attempt(self, attempt: int, *, rounds: int) -> Callable[[Array], Sequence[Array]]:
        """Return a function from a relative shift of each weight to the losses in some rounds of this attempt's own.

        It raises Invalid(TOO_EXPENSIVE) once the work is used up, and passes on any error of the evaluator.
        """
        return partial(self._evaluate, [bytes([attempt, number]) * 8 for number in range(rounds)])

    def _evaluate(self, keys: Sequence[bytes], shift: Array) -> list[Array]:
        self._rounds_left -= len(keys)
        self._spend(BYTE_WORK * _count_model_bytes(self._artefacts))
        model = partial(self._call, self._load(shift))
        return [self._evaluator.compute_losses(key, model) for key in keys]

    def _load(self, shift: Array) -> ModelCallHandler:
        shifted, start = {}, 0
        for name, values in self._weights.items():
            change = (np.abs(values).mean() or ZERO_SCALE) * shift[start : start + values.size]
            shifted[name] = np.asarray(values + change.reshape(values.shape), np.float32)
            start += values.size
        architecture = self._architecture
        graph = Graph(architecture, parse_model(architecture, self._artefacts.base, save(shifted)))

        def compute(samples: dict[str, Array], _is_noisy: bool) -> dict[str, Array]:
            outputs = graph.compute(samples)  # `run` would refuse the infinities that an evaluator may handle
            return {name: outputs[name].astype(np.float64) for name in architecture.outputs}

        return ModelCallHandler(architecture, compute, samples=MAX_WORK)  # `_spend` is the tighter limit

    def _call(self, handler: ModelCallHandler, *inputs: Array) -> Sequence[Array]:
        rows = len(inputs[0])
        self._spend(CALL_WORK + compute_work(self._architecture, Effort(rows, rounds=1)))
        self._largest_call = max(self._largest_call, rows)
        return handler.call(*inputs)

    def _spend(self, work: int) -> None:
        self._work_left -= work
        if self._work_left < 0 or self._rounds_left < 0:
            raise Invalid(Reason.TOO_EXPENSIVE, "the search has used up its work")
