"""Runs a user's code from the client wheel, in a Python that lacks what only Unix or a full installation has."""

import asyncio
import io
import sys
from pathlib import Path
from zipfile import ZipFile

from services.portal.client_wheel import build_wheel
from tests.kit.waiting import within

# Libraries choose their code by `sys.platform`, so only our own modules see Windows or macOS.
PRELUDE = """
import asyncio, fcntl, locale, os, signal, socket, sys, types, warnings

PLATFORM, *MISSING = sys.argv[1:]

class EmulatedSys:
    platform = PLATFORM
    def __getattr__(self, name):
        return getattr(sys, name)

def import_as_emulated(name, scope=None, *arguments, load=__import__, **options):
    if name.partition(".")[0] in MISSING and not any(arguments[2:]):
        raise ModuleNotFoundError(name=name)
    if name in STAND_INS and (scope or {}).get("__name__", "").startswith("zarathustra"):
        return STAND_INS[name]
    return load(name, scope, *arguments, **options)

STAND_INS = {"sys": EmulatedSys(), "msvcrt": types.SimpleNamespace(LK_LOCK=fcntl.LOCK_EX, locking=fcntl.lockf)}
__builtins__.__import__ = import_as_emulated
sys.modules.update(dict.fromkeys("aiokafka ipfshttpclient py_arkworks_bls12381 pyblst sha3".split()))
if "torch" not in MISSING:
    import torch, torch._dynamo  # this build needs Linux
del os.fdatasync, os.sched_getaffinity
os.process_cpu_count = os.cpu_count
if PLATFORM == "win32":
    sys.modules.update(dict.fromkeys("fcntl grp pwd resource termios".split()))
    for name in "O_DIRECTORY fchmod fork geteuid getuid killpg pread pwrite statvfs".split():
        delattr(os, name)
    for name in "SIGALRM SIGHUP SIGKILL SIGPIPE SIGXCPU alarm".split():
        delattr(signal, name)
    del asyncio.SelectorEventLoop.add_signal_handler
warnings.filterwarnings("error", category=EncodingWarning, module="zarathustra")
assert "utf" not in locale.getencoding().lower()

import zarathustra
from zarathustra.scoring.float32.native import load_kernels
assert zarathustra.__file__.startswith(os.environ["PYTHONPATH"]) and load_kernels().name == "numpy"
"""


def unpack_client(folder: Path) -> Path:
    """Unpack the client wheel without its kernels, which only Linux can load."""
    with ZipFile(io.BytesIO(build_wheel())) as wheel:
        wheel.extractall(folder, [name for name in wheel.namelist() if not name.endswith(".so")])
    return folder


async def run_portably(client: Path, home: Path, code: str, *, platform: str = "win32", has_torch: bool = False) -> str:
    """Run code with ASCII as the default encoding, and return its output on one line."""
    environment = {"PYTHONPATH": str(client), "HOME": str(home), "LC_ALL": "C", "PYTHONUTF8": "0"}
    command = sys.executable, "-X", "warn_default_encoding", "-W", "ignore::EncodingWarning", "-uc", PRELUDE + code
    command += (platform, "sklearn") if has_torch else (platform, "sklearn", "torch")
    process = await asyncio.create_subprocess_exec(*command, env=environment, stdout=-1, stderr=-2)
    output = ""
    try:
        while line := await within(process.stdout.readline()):
            output += line.decode()
        await within(process.wait())
    finally:
        if process.returncode is None:
            process.kill()
    assert process.returncode == 0, output
    return " ".join(output.split())
