"""Runs a real Kubo node for the store conformance suite.

The variable KUBO names the program. Without it, Kubo is built once from the Go module proxy into `.cache`, which takes
minutes. The node listens on loopback, and joins no network.
"""

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tools.paths import ROOT

VERSION: Final = "0.42.0"  # the one that made `tests/golden/cids.json`
PACKAGE: Final = "github.com/ipfs/kubo/cmd/ipfs"
BINARY_VARIABLE: Final = "KUBO"
BUILT: Final = ROOT / ".cache" / f"kubo-{VERSION}"
START_SECONDS: Final = 60.0  # usually 1
STOP_SECONDS: Final = 10.0
POLL_SECONDS: Final = 0.05

# `go install` refuses a module with replacements, as Kubo's is; a module that only requires it can be built.
MODULE: Final = "module local/kubo\n\ngo 1.24\n"
SOURCE: Final = f'//go:build tools\n\npackage tools\n\nimport _ "{PACKAGE}"\n'


class NoKuboError(Exception):
    """Kubo is not installed, and cannot be built."""


def find_kubo(environment: Mapping[str, str] = os.environ, built: Path = BUILT) -> Path:
    """Return the path of Kubo, building it if necessary. Raises NoKuboError."""
    path = environment.get("PATH", "")
    if named := environment.get(BINARY_VARIABLE):
        if found := shutil.which(named, path=path):
            return Path(found)
        raise NoKuboError(f"{BINARY_VARIABLE} names no program: {named}")
    if not built.exists():
        if (go := shutil.which("go", path=path)) is None:
            raise NoKuboError(f"{BINARY_VARIABLE} names no Kubo, and there is no Go on the PATH to build one")
        build_kubo(go, built)
    return built


def build_kubo(go: str, built: Path) -> None:
    """Build the pinned version. Raises NoKuboError with the end of Go's output."""
    built.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "go.mod").write_text(MODULE)
        Path(folder, "tools.go").write_text(SOURCE)
        program = Path(folder, "ipfs")
        for arguments in (("get", f"{PACKAGE}@v{VERSION}"), ("mod", "tidy"), ("build", "-o", str(program), PACKAGE)):
            done = subprocess.run([go, *arguments], check=False, cwd=folder, capture_output=True, text=True)
            if done.returncode:
                raise NoKuboError(f"go {arguments[0]} failed:\n{done.stderr[-2000:]}")
        shutil.move(program, built)


@contextmanager
def run_node(program: Path) -> Iterator[str]:
    """Run a fresh Kubo node within the context, and yield the URL of its RPC API."""
    with tempfile.TemporaryDirectory() as folder, open(Path(folder, "log"), "wb") as log:
        environment = {"PATH": os.environ["PATH"], "HOME": folder, "IPFS_PATH": folder, "IPFS_TELEMETRY": "off"}
        # The profile binds free ports of loopback and knows no other node.
        subprocess.run([program, "init", "--profile=test"], check=True, env=environment, stdout=log, stderr=log)
        node = subprocess.Popen([program, "daemon", "--offline"], env=environment, stdout=log, stderr=log)
        try:
            yield wait_for_address(node, Path(folder, "api"))
        finally:
            node.terminate()
            try:
                node.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                node.kill()
                node.wait()


def wait_for_address(node: subprocess.Popen[bytes], file: Path) -> str:
    """Wait until the node listens, and return the URL from its `api` file. Raises RuntimeError on a timeout."""
    deadline = time.monotonic() + START_SECONDS
    while node.poll() is None and time.monotonic() < deadline:
        if file.exists() and (text := file.read_text()):
            _, _, host, _, port = text.strip().split("/")  # /ip4/127.0.0.1/tcp/5001
            return f"http://{host}:{port}"
        time.sleep(POLL_SECONDS)
    raise RuntimeError("Kubo does not start")
