"""A process without a sandbox that runs rounds of an evaluator with packages, one after another.

`trusted` starts it, with the format as its first argument. It speaks the protocol of `messages` on its standard input
and output, and follows each result with an `ImportReport`.
"""

import json
import os
import sys
from dataclasses import asdict, dataclass, field
from importlib import import_module
from traceback import walk_tb
from types import CodeType
from typing import Final

from zarathustra.formats.packages.archive import Member
from zarathustra.formats.packages.contents import open_packages
from zarathustra.sandbox.frames import encode_greeting, read_answer, write_answer
from zarathustra.scoring.owner_code import program
from zarathustra.scoring.owner_code.bytecode import FILE_NAME
from zarathustra.scoring.owner_code.messages import RoundJob, parse_round_job
from zarathustra.scoring.owner_code.model_calls import Exchange
from zarathustra.scoring.owner_code.packed import rounds
from zarathustra.scoring.owner_code.packed.files import ROOT, replace_native_path_functions
from zarathustra.scoring.owner_code.packed.importer import PackedImporter
from zarathustra.scoring.owner_code.packed.rules import RULES
from zarathustra.scoring.owner_code.packed.stubs import StubUsedError
from zarathustra.system.lazy_imports import complete_lazy_imports

WITH_SCIPY: Final = "--scipy"
_MAX_CAUSES: Final = 100  # exceptions can cause each other in a circle


@dataclass(frozen=True)
class ImportReport:
    """The packed files that this process has imported, and the module for whose lack the last round failed, if any.

    `stack` leads to the use of a stub. It has the path, line and function of each frame in the project's files.
    """

    imported: list[str]
    missing_module: str = ""
    used_stub: str = ""
    stack: list[tuple[str, int, str]] = field(default_factory=list)


def main() -> None:
    requests, responses = 0, os.dup(1)
    os.dup2(2, 1)  # the owner's code may print
    if WITH_SCIPY in sys.argv:
        import_module("zarathustra.scoring.owner_code.solver_zygote").warm_up()
    program.warm_up()
    rounds.warm_up(sys.argv[1])
    complete_lazy_imports()
    replace_native_path_functions()

    def exchange(call: bytes) -> bytes:
        write_answer(responses, call)
        return read_answer(requests)

    compiled: dict[Member, CodeType] = {}
    while True:  # until `read_answer` finds the input closed
        write_answer(responses, encode_greeting({}))
        response, report = _run_round(parse_round_job(read_answer(requests)), exchange, compiled)
        write_answer(responses, response)
        write_answer(responses, json.dumps(asdict(report)).encode())


def _run_round(job: RoundJob, exchange: Exchange, compiled: dict[Member, CodeType]) -> tuple[bytes, ImportReport]:
    """Run a round on newly imported modules. `compiled` keeps their code for later rounds, by the packed file."""
    packages = open_packages(job.data)
    known = {path: compiled[member] for path, member in packages.files.items() if member in compiled}
    importer = PackedImporter(packages, known, RULES[job.package_format])
    missing_module, used_stub, stack = "", "", []
    try:
        with program.restoring_process():
            response = rounds.run_round(job, exchange, importer)
    except BaseException as error:  # noqa: BLE001  (the owner's code may raise anything)
        response, missing_module = program.encode_failure(error), _find_missing_module(error)
        if isinstance(error, StubUsedError):
            used_stub, stack = error.module, _list_frames(error)
    compiled.update({packages.files[path]: code for path, code in importer.compiled.items()})
    return response, ImportReport(sorted(importer.compiled), missing_module, used_stub, stack)


def _list_frames(error: BaseException) -> list[tuple[str, int, str]]:
    return [
        (frame.f_code.co_filename.removeprefix(f"{ROOT}/"), line, frame.f_code.co_name)
        for frame, line in walk_tb(error.__traceback__)
        if frame.f_code.co_filename.startswith((f"{ROOT}/", FILE_NAME))
    ]


def _find_missing_module(error: BaseException | None) -> str:
    """Return the module whose import has caused an error. Libraries often raise their own error in its place."""
    for _ in range(_MAX_CAUSES):
        if isinstance(error, ModuleNotFoundError) and error.name:
            return error.name
        error = error and (error.__cause__ or error.__context__)
    return ""


if __name__ == "__main__":
    main()
