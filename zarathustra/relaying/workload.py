"""The cost of scoring one entry of a fixed architecture, from which relayers quote and book their evaluator's time."""

from dataclasses import dataclass
from typing import Final, Self

from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.parameters import compute_max_base_bytes
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import compute_holdout_work

# The evaluator receives and loads the base and the test set again for every entry.
BASE_BYTES_PER_SECOND: Final = 32 << 20
SLOW_SECONDS: Final = 4.0


@dataclass(frozen=True)
class Workload:
    """An entry's engine, its work on the whole test set, and upper bounds of the files that it needs.

    `test_set_bytes` is 0 up to 64 MiB. `base_model` is the name of a pinned base, which the evaluator must hold.
    """

    engine: str
    work: int
    base_bytes: int = 0
    test_set_bytes: int = 0
    base_model: str = ""

    @classmethod
    def of(cls, spec: ProjectSpec) -> Self | None:
        """Return a competition's workload, or None if each entry brings its own graph. Raises Invalid."""
        if spec.has_open_architecture or not spec.is_competition:
            return None
        architecture = spec.fixed_architecture
        base_bytes = compute_max_base_bytes(architecture) if spec.has_own_module else 0
        holdout = spec.holdout
        test_set_bytes = holdout.max_bytes if holdout and holdout.is_large else 0
        work, base_model = compute_holdout_work(architecture, spec.evaluator), spec.pinned_base
        return cls(architecture.engine, work, base_bytes, test_set_bytes, base_model.name if base_model else "")

    @property
    def is_slow(self) -> bool:
        """Whether the baseline is scored only once. A fast one runs beside every entry, as a check of the evaluator."""
        return self._run_seconds > SLOW_SECONDS

    @property
    def seconds(self) -> float:
        """The evaluator's time for each entry."""
        return self._run_seconds if self.is_slow else 2 * self._run_seconds

    @property
    def _run_seconds(self) -> float:
        return self.work / WORK_PER_SECOND + (self.base_bytes + self.test_set_bytes) / BASE_BYTES_PER_SECOND
