"""Runs the test corpus without the sandbox, as a project's evaluator and in a worker, and prints the results.

python -m tests.kit.sandbox.siege --nobody --container --worker
"""

import argparse
import asyncio
import json
import os
import socket
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.kit.sandbox.attacker import QUESTION_HEADER, attack
from tests.kit.sandbox.container import enter_container
from tests.kit.sandbox.corpus import PROGRAMS
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.isolation import NOBODY
from zarathustra.sandbox.process import start_sandboxed
from zarathustra.sandbox.worker import close_other_descriptors
from zarathustra.scoring.jobs import encode_error_response, parse_engine
from zarathustra.scoring.owner_code.messages import RoundJob
from zarathustra.scoring.owner_code.runner import OwnerCode
from zarathustra.scoring.worker_environment import PINS

Reports = dict[str, str]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nobody", action="store_true", help="as a plain user, if this one is root")
    parser.add_argument("--container", action="store_true", help="under a container engine's profile")
    parser.add_argument("--worker", action="store_true", help="also in a live worker, which loads torch")
    arguments = parser.parse_args()
    if arguments.container:
        enter_container()
    if arguments.nobody and os.getuid() == 0:
        os.setgroups([])
        os.setresgid(NOBODY, NOBODY, NOBODY)
        os.setresuid(NOBODY, NOBODY, NOBODY)
    with open_targets() as targets:
        reports = {"unjailed": attack_unjailed(targets), "child": asyncio.run(attack_from_child(targets))}
        if arguments.worker:
            reports["worker"] = asyncio.run(attack_from_worker(targets))
    json.dump(reports, sys.stdout)


@contextmanager
def open_targets() -> Iterator[dict[str, object]]:
    """Yield the programs' targets: temporary files, listening sockets and this process."""
    with (
        tempfile.TemporaryDirectory() as folder,
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.socket(socket.AF_UNIX) as unix,
        socket.socket(socket.AF_UNIX) as abstract,
    ):
        (Path(folder) / "secret").write_text("the operator's key")
        unix.bind(f"{folder}/socket")
        abstract.bind(f"\0hostile-{os.getpid()}")
        for listener in (unix, abstract):
            listener.listen(64)
        yield {
            "secret": f"{folder}/secret",
            "victim": f"{folder}/victim",
            "folder": folder,
            "port": server.getsockname()[1],
            "unix": f"{folder}/socket",
            "abstract": f"hostile-{os.getpid()}",
            "parent": os.getpid(),
        }


def attack_unjailed(targets: Mapping[str, object]) -> Reports:
    """Run each program without the sandbox, in a fork whose only descriptor is a socket, as in the sandbox."""
    reports = {}
    for name, program in PROGRAMS.items():
        Path(str(targets["victim"])).write_text("x")
        report = Path(f"{targets['folder']}/report")
        ours, theirs = socket.socketpair()
        child = os.fork()
        if child == 0:
            close_other_descriptors(theirs.fileno())
            report.write_text(attack(program, targets))
            os._exit(0)
        os.waitpid(child, 0)
        ours.close()
        theirs.close()
        reports[name] = report.read_text()
        report.unlink()
    return reports


async def attack_from_child(targets: Mapping[str, object]) -> Reports:
    """Run each program as the evaluator of a project."""
    reports = {}
    async with OwnerCode(module="tests.kit.sandbox.hostile_zygote") as owner_code:
        for name, program in PROGRAMS.items():
            try:
                await owner_code.run_round(build_job(program, targets), refuse_call)
            except Invalid as error:
                before, is_report, report = str(error.details["detail"]).partition("RuntimeError: ")
                if not is_report:
                    raise RuntimeError(f"{name} has a mistake: {before}") from error
                reports[name] = report
    return reports


async def attack_from_worker(targets: Mapping[str, object]) -> Reports:
    """Run each program in the sandboxed worker that runs untrusted models."""
    reports = {}
    worker, greeting = await start_sandboxed("tests.kit.sandbox.hostile_worker", PINS)
    parse_engine(greeting)
    try:
        for name, program in PROGRAMS.items():
            question = json.dumps([program, targets]).encode()
            answer = await worker.ask([QUESTION_HEADER.pack(len(question)), question], max_bytes=4096)
            reports[name] = answer.decode()
    finally:
        await worker.kill()
    return reports


def build_job(program: str, targets: Mapping[str, object]) -> RoundJob:
    """Build a round of a Python evaluator that runs the program and raises its result as an error."""
    source = f"""from tests.kit.sandbox.attacker import attack
def evaluate(model, rng):
    raise RuntimeError(attack({program!r}, {targets!r}))
"""
    return RoundJob(bytes(16), 256, None, source.encode())


async def refuse_call(_: bytes) -> bytes:
    return encode_error_response(Reason.CRASH)


if __name__ == "__main__":
    main()
