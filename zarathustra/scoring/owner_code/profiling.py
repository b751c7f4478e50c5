"""Profiles one round of a Python evaluator inside the sandbox: its time, its calls and its deprecation warnings.

A client appends a wrapper to the evaluator. The profile leaves the sandbox as the text of an exception, which also ends
the evaluation. Hostile code can forge it, so it serves only to advise the owner.
"""

import re
import sys
import time
import warnings
from collections.abc import Callable
from typing import Any, Final, NamedTuple, NoReturn

from numpy.exceptions import VisibleDeprecationWarning

from zarathustra.scoring.owner_code.bytecode import FILE_NAME
from zarathustra.scoring.owner_code.messages import CPU_SECONDS
from zarathustra.scoring.owner_code.program import Model

DEPRECATIONS: Final = (DeprecationWarning, FutureWarning, VisibleDeprecationWarning)
_INITIAL_NAMES: Final = ("__name__", "__file__", "__builtins__")
_REPORT: Final = re.compile(r"ValueError: profile (\d+)" + 4 * r" (\d+\.\d+)" + " (.*)")


class Times(NamedTuple):
    """Seconds of the evaluator's own CPU time, and of wall-clock time, which includes the model's."""

    cpu: float
    wall: float


class Profile(NamedTuple):
    """One round. `loop` lasts from its first call to its last, and `deprecation` is its first such warning, or ""."""

    calls: int
    total: Times
    loop: Times
    deprecation: str

    def extrapolate(self, calls: int) -> Times:
        """Estimate the round's time if its loop went on for this many calls."""
        more_loops = (calls - self.calls) / max(self.calls - 1, 1)
        return Times(self.total.cpu + more_loops * self.loop.cpu, self.total.wall + more_loops * self.loop.wall)


def write_wrapper(*, is_sandboxed: bool) -> bytes:
    """Return the line to append to an evaluator. An import statement would not pass validation."""
    return f'\nevaluate = __import__("{__name__}", fromlist=["wrap"]).wrap(evaluate, {is_sandboxed=})\n'.encode()


def parse_profile(detail: str) -> Profile | None:
    """Find the profile in the detail of an evaluator's failure."""
    if found := _REPORT.search(detail):
        calls, cpu, wall, loop_cpu, loop_wall, deprecation = found.groups()
        total, loop = Times(float(cpu), float(wall)), Times(float(loop_cpu), float(loop_wall))
        return Profile(int(calls), total, loop, deprecation)
    return None


def wrap(evaluate: Callable[..., object], *, is_sandboxed: bool) -> Callable[..., NoReturn]:
    """Return an `evaluate` that raises its round's profile. The evaluator's file must call this at its top level."""
    file = sys._getframe(1)
    import_seconds = time.process_time() if is_sandboxed else 0.0

    def profile(model: Model, *others: object) -> NoReturn:
        deprecations = _record_deprecations()
        calls, total, loop = _time_round(evaluate, model, others)
        if not is_sandboxed:  # the clocks would include the model, and all of this process's earlier work
            total = loop = Times(0.0, 0.0)
        if 2 * import_seconds + total.cpu < CPU_SECONDS:  # the top level first ran while no warnings were recorded
            names = {name: value for name, value in file.f_globals.items() if name in _INITIAL_NAMES}
            exec(file.f_code, names)  # noqa: S102  (in the sandbox)
        seconds = " ".join(f"{value:.5f}" for value in (*total, *loop))
        raise ValueError(f"profile {calls} {seconds} {''.join(deprecations)}")

    return profile


def _record_deprecations() -> list[str]:
    """Return a list that receives this process's next deprecation warning, even if the owner's file ignores those."""
    found: list[str] = []

    def record(message: object, category: type[Warning], filename: str, lineno: int, *_: object) -> None:
        if not found and filename == FILE_NAME and issubclass(category, DEPRECATIONS):
            found.append(f"line {lineno}: {' '.join(str(message).split())}")

    warnings.simplefilter("default")
    vars(warnings)["showwarning"] = record
    return found


def _time_round(evaluate: Callable[..., object], model: Model, others: tuple[object, ...]) -> tuple[int, Times, Times]:
    started = time.monotonic() - time.process_time()  # the file's import counts too
    calls: list[Times] = []

    def read_clocks() -> Times:
        return Times(time.process_time(), time.monotonic() - started)

    def observe(*inputs: object) -> Any:
        outputs = model(*inputs)
        calls.append(read_clocks())  # afterwards, because the first call also plans the model
        return outputs

    evaluate(observe, *others)
    total = read_clocks()
    first, last = (calls[0], calls[-1]) if calls else (total, total)
    return len(calls), total, Times(last.cpu - first.cpu, last.wall - first.wall)
