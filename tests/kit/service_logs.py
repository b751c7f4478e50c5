"""pytest plugin that adds the end of each service's log to a failed e2e test's report, because CI keeps no files."""

from collections import deque
from collections.abc import Generator
from pathlib import Path

import pytest

MAX_LINES, MAX_LINE_LENGTH = 15, 2_000  # a traceback is one JSON line, and its end names the error


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    factory = getattr(item, "funcargs", {}).get("tmp_path_factory")
    if report.failed and factory and item.nodeid.startswith("tests/e2e/"):
        report.sections += read_latest_logs(factory.getbasetemp())
    return report


def read_latest_logs(folder: Path) -> list[tuple[str, str]]:
    """Return the path and the last lines of each log of the network that has run last below `folder`."""
    logs = sorted(folder.glob("**/logs/*.log"))
    if not logs:
        return []
    latest = max(logs, key=lambda log: log.stat().st_mtime)
    return [(str(log), _read_end(log)) for log in logs if log.parent == latest.parent]


def _read_end(log: Path) -> str:
    with log.open(errors="replace") as lines:
        return "".join(line[-MAX_LINE_LENGTH:] for line in deque(lines, MAX_LINES))
