"""Runs slither on the contracts, and fails on any finding or unanalysed function: `python -m tools.contracts.slither`.

slither needs only syntax trees, so this passes them in forge's build-info format without bytecode, which takes ten
seconds instead of minutes. `make prepare` installs slither in its own environment, because its pinned packages conflict
with ours. `contracts/slither.config.json` lists the disabled detectors, and `SWITCHED_OFF` gives the reasons. To accept
a finding, add a comment above it: `// slither-disable-next-line <detector> <reason>`.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tools.contracts.solidity import CONTRACTS, PACKAGES, Parsed, environment, find_forge, parse_sources
from tools.paths import ROOT

SLITHER = ROOT / ".cache" / "slither" / "bin" / "slither"
SWITCHED_OFF = {
    "assembly": "Each block does what Solidity cannot, says so, and is compared with plain code by a test.",
    "incorrect-equality": "It means balances that anyone can raise. Here it finds states, counts and slashes.",
    "low-level-calls": "Precompiles have no other interface, and the coin is paid with all gas on purpose.",
    "timestamp": "forge's linter finds the same two places, and has its answers there.",
    "too-many-digits": "It finds points of the curve, which a golden test and the constructor's self-test check.",
}
UNREAD = re.compile(r"Impossible to generate IR for (\S+) \((src/[^)]*)\)")  # slither only logs this, and continues
NO_CODE = {"object": "", "sourceMap": ""}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.contracts.slither", description=__doc__)
    parser.add_argument("--contracts", type=Path, default=CONTRACTS, help="another copy of the contracts")
    parser.add_argument("rest", nargs="*", help="arguments for slither, after --")
    arguments = parser.parse_args()
    if not SLITHER.exists():
        sys.exit("slither is missing: run `make prepare`")
    return run_slither(SLITHER, arguments.contracts.resolve(), arguments.rest)


def run_slither(slither: Path, contracts: Path, rest: Sequence[str] = ()) -> int:
    """Run slither, print its output, and return the exit status."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "src.json").write_text(json.dumps(build_info_of(parse_sources(contracts))))
        command = [str(slither), ".", "--ignore-compile", "--foundry-build-info-directory", folder, *rest]
        # slither asks forge for the settings, and finds its configuration in the folder where it runs.
        path = f"{Path(find_forge(contracts)).parent}{os.pathsep}{environment()['PATH']}"
        run = subprocess.run(
            command, cwd=contracts, env={**environment(), "PATH": path}, stderr=subprocess.PIPE, text=True, check=False
        )
    print(run.stderr)
    unread = find_unread(run.stderr)
    if unread:
        print(f"slither could not read {', '.join(unread)}: nothing was looked for there")
    return 1 if unread else run.returncode


def find_unread(output: str) -> list[str]:
    """The functions of `src` that slither gave up on. It cannot read OpenZeppelin's guard: that one is not ours.

    >>> find_unread("ERROR: Impossible to generate IR for A.f (src/A.sol#1-3):\\n x")
    ['A.f (src/A.sol#1-3)']
    """
    return [f"{name} ({place})" for name, place in UNREAD.findall(output)]


def build_info_of(parsed: Parsed) -> dict[str, Any]:
    """Build the document that `forge build --build-info` would write, but with empty bytecode."""
    version = json.loads((CONTRACTS / PACKAGES / "solc" / "package.json").read_text())["version"]
    contracts = {
        path: {name: {**one, "evm": {"bytecode": NO_CODE, "deployedBytecode": NO_CODE}} for name, one in found.items()}
        for path, found in parsed.answer["contracts"].items()
    }
    return {
        "id": "src",
        "solcVersion": version,
        "input": parsed.question,
        "output": {**parsed.answer, "contracts": contracts},
    }


if __name__ == "__main__":
    sys.exit(main())
