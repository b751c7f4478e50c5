"""The project's tests, loaded once and run in forks: which lines each of them runs, and which one fails first."""

import resource
import signal
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, groupby, zip_longest
from pathlib import PurePosixPath
from typing import Any

import coverage
import pytest

from tools.paths import ROOT
from tools.pymutants.forks import Work, run_forks

SLOWER = 10.0  # a test that takes so many times its time, and a grace, does not end
GRACE_S = 1.0  # of processor time
WAITING_GRACE_S = 5.0  # on the clock: most tests that wait in vain would give up after half a minute
PROCESS_S = 60  # of processor time, for each process: one that a test starts can miss its end too

Send = Callable[[Any], None]


@dataclass
class Seen:
    """What tests did without a mutant."""

    seconds: dict[str, float] = field(default_factory=dict)  # of processor time, by test
    runners: dict[tuple[str, int], list[str]] = field(default_factory=lambda: defaultdict(list))  # by file and line
    failed: list[str] = field(default_factory=list)  # they can judge no mutant
    clock_seconds: dict[str, float] = field(default_factory=dict)  # on the clock, by test

    def add(self, other: "Seen") -> None:
        self.seconds |= other.seconds
        self.clock_seconds |= other.clock_seconds
        self.failed += other.failed
        for place, names in other.runners.items():
            self.runners[place] += names

    def tests_of(self, file: str, lines: Iterable[int]) -> list[tuple[str, float]]:
        """The tests that run one of the lines, quickest first, each with what all up to it take together.

        For lines that none runs, the tests named after the module: a process that jails itself is a fork of the test's.
        """
        found = {name for line in lines for name in self.runners.get((file, line), ())}
        found = found or {name for name in self.seconds if _is_named_after(name, file)}
        names = sorted(found, key=lambda name: (self.seconds[name], name))
        return list(zip(names, accumulate(self.seconds[name] for name in names), strict=True))


def _is_named_after(test: str, file: str) -> bool:
    """
    >>> _is_named_after("tests/sandbox/sandbox/test_isolation.py::test_jail__…", "zarathustra/sandbox/isolation.py")
    True
    """
    module = PurePosixPath(file)
    path = PurePosixPath(test.partition("::")[0])
    return path.name == f"test_{module.name}" and path.parent.name == module.parent.name


def watch_all(items: Sequence[pytest.Item], packages: Sequence[str], lanes: int) -> Seen:
    """Run every test, those of one file in one fork."""
    files = [(str(path), list(group)) for path, group in groupby(items, key=lambda item: item.path)]
    everything = Seen()
    for path, seen in run_forks(((path, _watch(group, packages)) for path, group in files), lanes):
        everything.add(seen or Seen(failed=[path]))
    return everything


def _watch(items: Sequence[pytest.Item], packages: Sequence[str]) -> Work:
    def work(send: Send) -> None:
        seen = Seen()
        tracer = coverage.Coverage(data_file=None, config_file=False, include=[f"{ROOT / name}/*" for name in packages])
        tracer.start()
        for item, following in _with_following(items):
            tracer.switch_context(item.nodeid)
            started, clock_started = time.process_time(), time.monotonic()
            if _passes(item, following):
                seen.seconds[item.nodeid] = time.process_time() - started
                seen.clock_seconds[item.nodeid] = time.monotonic() - clock_started
            else:
                seen.failed.append(item.nodeid)
        tracer.stop()
        data = tracer.get_data()
        for path in data.measured_files():
            file = path.removeprefix(f"{ROOT}/")
            for line, names in data.contexts_by_lineno(path).items():
                seen.runners[file, line] = [name for name in names if name in seen.seconds]
        send(seen)

    return work


def judge(items: Sequence[pytest.Item], seen: Seen, prepare: Callable[[], None], *, process_s: int = PROCESS_S) -> Work:
    """Run tests until one fails, and send its name; "" when all passed.

    Each name is sent before its test starts, so that it is the last word of a test that does not end.
    """

    def work(send: Send) -> None:
        resource.setrlimit(resource.RLIMIT_CPU, (process_s, process_s))
        prepare()
        for item, following in _with_following(items):
            send(item.nodeid)
            # The signal of either timer ends the process.
            signal.setitimer(signal.ITIMER_PROF, GRACE_S + SLOWER * seen.seconds[item.nodeid])
            signal.setitimer(signal.ITIMER_REAL, WAITING_GRACE_S + SLOWER * seen.clock_seconds[item.nodeid])
            if not _passes(item, following):
                return
        send("")

    return work


def _passes(item: pytest.Item, following: pytest.Item | None) -> bool:
    failed = item.session.testsfailed
    item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
    return item.session.testsfailed == failed


def _with_following(items: Sequence[pytest.Item]) -> Iterator[tuple[pytest.Item, pytest.Item | None]]:
    """pytest keeps the fixtures that the following test uses too."""
    return zip_longest(items, items[1:])
