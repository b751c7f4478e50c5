"""Runs shell commands against `devnet up`, as a reader of the tutorial does."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from zarathustra import Zarathustra

STEP_SECONDS = 600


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


def pass_deadline(project_id: int) -> None:
    owner = Zarathustra.from_profile("owner")
    project = owner.project(project_id)
    project.wait_until_open(timeout=STEP_SECONDS)
    release_from = project.competition.release_from
    owner.read(lambda reader: reader.rpc.call("evm_setNextBlockTimestamp", release_from))


@contextmanager
def run_network(command: str) -> Iterator[str]:
    """Run `devnet up` in the background, and yield what it prints until it is ready."""
    with subprocess.Popen(command.split(), stdout=subprocess.PIPE, text=True) as network:  # noqa: S603
        try:
            printed = ""
            while "\nlogs: " not in printed:
                line = network.stdout.readline()
                assert line, printed
                printed += line
            yield printed
        finally:
            network.terminate()
            network.communicate()
