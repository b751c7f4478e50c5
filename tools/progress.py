"""On-disk record of the checks that have passed, so that a nightly run can resume where it stopped."""

import json
from collections.abc import Sequence
from pathlib import Path

from tools.schedule import Check, Result
from zarathustra.system.atomic_files import replace_file

Figures = tuple[float, int, float, int]  # the fields of a `Result` from `seconds` to `tests`


class Progress:
    """The times and the test counts of each check that passed in its latest run."""

    def __init__(self, file: Path) -> None:
        self._file = file

    def find_passed(self, checks: Sequence[Check]) -> list[Result]:
        """Return the recorded results of these checks."""
        passed = self._read()
        return [Result(check, True, *passed[check.name]) for check in checks if check.name in passed]

    def forget(self, checks: Sequence[Check]) -> None:
        """Remove the results of checks that are about to run again."""
        names = {check.name for check in checks}
        self._write({name: values for name, values in self._read().items() if name not in names})

    def record(self, result: Result) -> None:
        if result.is_passed:
            figures = (result.seconds, result.skipped, result.cpu_seconds, result.tests)
            self._write(self._read() | {result.check.name: figures})

    def _read(self) -> dict[str, Figures]:
        return json.loads(self._file.read_text(encoding="utf-8")) if self._file.exists() else {}

    def _write(self, passed: dict[str, Figures]) -> None:
        replace_file(self._file, json.dumps(passed, indent=1).encode(), mode=0o644)
