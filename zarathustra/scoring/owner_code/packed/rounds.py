"""The sandboxed process of an evaluator with packages, which either compiles them or runs one round with them.

The process that compiles runs none of the owner's code, so no round can change what a later one gets.
"""

import marshal
import os
import sys
import time
from contextlib import suppress
from importlib import import_module
from typing import Final

from zarathustra.formats.packages.contents import open_packages
from zarathustra.formats.python_imports import is_scipy
from zarathustra.formats.versions import EVALUATOR_13
from zarathustra.scoring.owner_code import program
from zarathustra.scoring.owner_code.bytecode import FILE_NAME
from zarathustra.scoring.owner_code.messages import OTHER_TOKENS, Purpose, RoundJob
from zarathustra.scoring.owner_code.model_calls import Exchange
from zarathustra.scoring.owner_code.packed.files import ROOT
from zarathustra.scoring.owner_code.packed.importer import PackedImporter, compile_file
from zarathustra.scoring.owner_code.packed.rules import RULES

_ENCODINGS: Final = ("cp437", "cp1252", "utf_8_sig", "utf_16", "utf_16_be", "utf_16_le")
# The allowed modules import these inside their functions, on one version of Python or another.
_LAZY_IMPORTS: Final = (
    *(f"encodings.{name}" for name in _ENCODINGS), "_colorize", "_compat_pickle", "_strptime",
    "email.parser", "importlib.metadata._adapters", "importlib.resources._adapters", "linecache",
    "numpy.core.multiarray", "numpy.core.numeric", "shutil", "tempfile",
)  # fmt: skip


def warm_up(package_format: str) -> None:
    """Import all that packed code may use except SciPy, and give it the same environment on every machine."""
    modules = RULES[package_format].modules
    for name in sorted(modules):
        if not is_scipy(name):
            import_module(name)
    for name in _LAZY_IMPORTS:
        with suppress(ModuleNotFoundError):
            import_module(name)
    if package_format == EVALUATOR_13:
        from zarathustra.scoring.language import preloading

        preloading.warm_up()
    if "zoneinfo" in modules:
        import_module("zoneinfo").reset_tzpath(to=())  # the machine's own zones differ between operators
    os.environ.clear()
    os.environ.update(HOME=ROOT, TZ="UTC0")
    if package_format == EVALUATOR_13:
        os.environ["TOKENIZERS_PARALLELISM"] = "false"  # the sandbox has no threads
    if sys.platform != "win32":
        time.tzset()
    sys.argv[:] = [FILE_NAME]


def run_job(job: RoundJob, exchange: Exchange) -> bytes:
    """Run a round, or compile the packages for all rounds."""
    if job.purpose is Purpose.COMPILE_PACKAGES:
        return program.send_compiled(OTHER_TOKENS if _has_other_tokens(job) else _compile_packages(job.data), exchange)
    compiled = marshal.loads(job.package_bytecode)  # noqa: S302  (in the sandbox)
    return run_round(job, exchange, PackedImporter(open_packages(job.data), compiled, RULES[job.package_format]))


def run_round(job: RoundJob, exchange: Exchange, importer: PackedImporter) -> bytes:
    importer.mount()
    names = {"__builtins__": importer.builtins, "__file__": f"{ROOT}/{FILE_NAME}"}
    return program.run_job(job, exchange, names)


def _has_other_tokens(job: RoundJob) -> bool:
    if job.package_format != EVALUATOR_13:
        return False
    from zarathustra.scoring.language import preloading

    return not preloading.reproduces_tokenizer(job.data)


def _compile_packages(data: bytes) -> bytes:
    packages, compiled = open_packages(data), {}
    for path in set(packages.manifest.precompile) & packages.files.keys():
        with suppress(SyntaxError, ValueError, RecursionError):  # a round that imports the file gets this error itself
            compiled[path] = compile_file(packages, path)
    return marshal.dumps(compiled)
