"""Runs shell commands against `devnet up`, as a reader of the tutorial does."""

import asyncio
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psutil

from tests.kit.chain.time_travel import skip_to_the_first_turn
from tests.kit.demo import wait_until_gone
from zarathustra import Zarathustra

STEP_SECONDS = 600
INTERRUPTED = 130


def run_command(command: str) -> str:
    ended = subprocess.run(  # noqa: S603
        ["/bin/bash", "-c", command],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=STEP_SECONDS,
        check=False,
    )
    assert ended.returncode == 0, f"{command}\n{ended.stdout}"
    return ended.stdout


@contextmanager
def skip_waiting(project_id: int, *, claims: int = 1) -> Iterator[None]:
    """Move the chain's clock past a competition's deadline, and past its claim period after that many claims."""
    host = Zarathustra.from_profile("host")
    host.project(project_id).wait_until_open(timeout=STEP_SECONDS)
    # If the block fails, the thread ends with the network.
    pool = ThreadPoolExecutor(1)
    skipping = pool.submit(host.read, lambda reader: skip_to_the_first_turn(reader, project_id, claims=claims))
    pool.shutdown(wait=False)
    yield
    skipping.result(STEP_SECONDS)


@contextmanager
def run_network(command: str) -> Iterator[str]:
    """Run `devnet up` in the background, and yield what it prints until it is ready. Ctrl-C must leave no process."""
    with subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True) as network:  # noqa: S603
        try:
            printed = ""
            while "\nlogs: " not in printed:
                line = network.stdout.readline()
                assert line, printed
                printed += line
            yield printed
            family = psutil.Process(network.pid).children(recursive=True)
        finally:
            network.send_signal(signal.SIGINT)
            network.communicate()
    assert network.returncode == INTERRUPTED
    assert len(family) >= 14
    assert asyncio.run(wait_until_gone(family)) == []
