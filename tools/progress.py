"""On-disk record of the checks that have passed, so that a nightly run can resume where it stopped."""

import json
from collections.abc import Sequence
from pathlib import Path

from tools.schedule import Check, Result
from zarathustra.system.atomic_files import replace_file


class Progress:
    """The time and the number of skipped tests of each check that passed in its latest run."""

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
            self._write(self._read() | {result.check.name: (result.seconds, result.skipped)})

    def _read(self) -> dict[str, tuple[float, int]]:
        return json.loads(self._file.read_text(encoding="utf-8")) if self._file.exists() else {}

    def _write(self, passed: dict[str, tuple[float, int]]) -> None:
        replace_file(self._file, json.dumps(passed, indent=1).encode(), mode=0o644)
