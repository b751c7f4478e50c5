"""Checks that the committed protobuf code and the portal's `wallet.js` match what `make generate` would write."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tools.contracts.solidity import BIN
from tools.paths import ROOT
from tools.protoc import PROTOC

PROTO = ROOT / "proto"
GENERATED = ROOT / "zarathustra" / "v1"
PORTAL = ROOT / "services" / "portal"
SCRIPT = "wallet.js"


def main() -> int:
    """List the stale files, and exit with 1 if there are any."""
    with tempfile.TemporaryDirectory() as folder:
        sources = sorted(str(path) for path in PROTO.rglob("*.proto"))
        command = [str(PROTOC), "-I", str(PROTO)]
        subprocess.run([*command, f"--python_out={folder}", f"--pyi_out={folder}", *sources], check=True)
        build_script(Path(folder, SCRIPT))
        fresh = {path.name: path.read_bytes() for path in (*Path(folder).rglob("*_pb2.py*"), Path(folder, SCRIPT))}
    static = PORTAL / "pages" / "static" / SCRIPT
    committed = {path.name: path.read_bytes() for path in (*GENERATED.glob("*_pb2.py*"), static)}
    stale = sorted(name for name in fresh | committed if fresh.get(name) != committed.get(name))
    if stale:
        print(f"stale, run `make generate`: {', '.join(stale)}")
        return 1
    print(f"{len(fresh)} generated files are current")
    return 0


def build_script(target: Path) -> None:
    """Bundle the portal's wallet scripts into one file for browsers."""
    path = f"{BIN}{os.pathsep}{os.environ['PATH']}"  # npm runs `node` from there
    command = [str(BIN / "npm"), "run", "--silent", "build", "--prefix", str(PORTAL / "wallet"), "--"]
    subprocess.run([*command, f"--outfile={target}"], check=True, env={**os.environ, "PATH": path})


if __name__ == "__main__":
    sys.exit(main())
