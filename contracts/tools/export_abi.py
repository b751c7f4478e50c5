#!/usr/bin/env python3
"""Write each deployable contract's ABI and creation bytecode to `zarathustra/chain/abi/<Name>.json`.

The `deployed` field locates the runtime code within the creation bytecode, and each immutable within that code. Clients
use it to compute the code that a deployment must have.

The contracts in `devtokens` go to `devnet/abi/<Name>.json`, so that the product cannot deploy them. Those in
`probes` only run in `eth_call`, and go to `zarathustra/chain/abi/probes/<Name>.json`.

    python contracts/tools/export_abi.py            build and write
    python contracts/tools/export_abi.py --check    build and compare; exit 1 if a file is stale
    python contracts/tools/export_abi.py --sealed   only compare hashes, which avoids the slow build

The Python code needs only these files to deploy and decode, and no compiler. `abi.sha256` is the hash of these files
and of all their inputs. This tool uses only the standard library.
"""

import argparse
import hashlib
import json
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

CONTRACTS = Path(__file__).resolve().parent.parent
OUT = "out-abi"  # its own build folder, so that tests can run at the same time
CACHE = "cache/abi"


@dataclass(frozen=True)
class Export:
    """The contracts of one source folder, which are compiled together, and their output folder."""

    source: str
    target: Path
    names: tuple[str, ...]


PRODUCT = Export(
    "src",
    CONTRACTS.parent / "zarathustra" / "chain" / "abi",
    (
        "Administration",
        "AttestationCenter",
        "AvsGovernance",
        "AvsLogic",
        "EigenLayerAdapter",
        "Holdout",
        "HoldoutDesk",
        "ModelSubmission",
        "OfferDesk",
        "ProjectDesk",
        "Timelock",
    ),
)
# Each on its own, because they join deployments of every release: changes to the others must not alter their code.
GATEWAYS = Export("src", PRODUCT.target, ("Gateways",))
OPERATOR_KEYS = Export("src", PRODUCT.target, ("OperatorKeys",))
# Likewise, so that a later release recognizes the factory of an unfinished deployment.
FACTORY = Export("src", PRODUCT.target, ("DeploymentFactory",))
DEVELOPMENT = Export(
    "devtokens",
    CONTRACTS.parent / "devnet" / "abi",
    (
        "DevelopmentGate",
        "DevelopmentToken",
        "DevelopmentUsdc",
        "DevelopmentWeth",
        "EigenLayerStandIn",
        "ResetFirstToken",
        "RewardsStandIn",
    ),
)
PROBES = Export("probes", PRODUCT.target / "probes", ("BlockProbe", "GasProbe", "MarketsProbe", "SealProbe"))
EXPORTS = (PRODUCT, GATEWAYS, OPERATOR_KEYS, FACTORY, DEVELOPMENT, PROBES)
# Callers also get the errors of the desk that a contract delegatecalls, which the compiler leaves out of its ABI.
DESKS = {"Holdout": "HoldoutDesk", "ModelSubmission": "OfferDesk"}
MAX_CREATION_BYTES = 48_640  # the limit of EIP-3860, minus 16 words for constructor arguments
MAX_DEPLOYED_BYTES = 24_576  # the contract size limit of EIP-170
SEAL = CONTRACTS / "abi.sha256"
# Strings are matched first, so that a `//` inside one is not taken for a comment.
STRING_OR_COMMENT = re.compile(r"""("(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')|//[^\n]*|/\*.*?\*/""", re.DOTALL)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--check", action="store_true", help="compare instead of writing")
    parser.add_argument("--sealed", action="store_true", help="compare hashes only")
    arguments = parser.parse_args()
    if arguments.sealed:
        return check({SEAL: compute_seal()})

    texts: dict[Path, str] = {}
    for export in EXPORTS:
        texts |= compile_files(export)
    return check(texts) if arguments.check else write(texts)


def compile_files(export: Export) -> dict[Path, str]:
    """Build an export's contracts, and return the text of each JSON file."""
    build(export)
    if export is PROBES:
        return {export.target / f"{name}.json": render_probe(name) for name in export.names}
    immutables = read_immutables()
    return {export.target / f"{name}.json": render(name, immutables) for name in export.names}


def compute_seal() -> str:
    """Hash the compiler version, its settings, the sources without comments, and the generated files."""
    settings = tomllib.loads((CONTRACTS / "foundry.toml").read_text())["profile"]["default"]
    plain = {name: value for name, value in settings.items() if not isinstance(value, dict)}  # the rest is for tests
    digest = hashlib.sha256(json.dumps(plain, sort_keys=True).encode())
    digest.update((CONTRACTS / "package-lock.json").read_bytes())  # solc and OpenZeppelin
    for export in EXPORTS:
        for path in sorted((CONTRACTS / export.source).rglob("*.sol")):
            digest.update(f"{path.relative_to(CONTRACTS).as_posix()}\n{strip_comments(path.read_text())}".encode())
        for name in export.names:
            digest.update((export.target / f"{name}.json").read_bytes())
    return digest.hexdigest() + "\n"


def strip_comments(source: str) -> str:
    """
    >>> strip_comments('a = "//b"; // c\\n/* d */  e;')
    'a = "//b"; e;'
    """
    return " ".join(STRING_OR_COMMENT.sub(lambda found: found[1] or " ", source).split())


def build(export: Export) -> None:
    sources = [f"{export.source}/{name}.sol" for name in export.names]
    # Always a full build: the set of sources that are compiled together can change the bytecode.
    command = [find_forge(), "build", "--force", "--ast", "--out", OUT, "--cache-path", CACHE, *sources]
    subprocess.run(command, cwd=CONTRACTS, check=True)  # noqa: S603 - fixed program; the names are ours


def find_forge() -> str:
    """Return the path of the platform's forge binary. npm's wrapper of it exits 0 even when a build fails."""
    binaries = sorted(CONTRACTS.glob("node_modules/@foundry-rs/forge-*/bin/forge"))
    if not binaries:
        raise SystemExit("forge is missing: run `npm ci` in contracts/")
    return str(binaries[0])


def read_immutables() -> dict[str, str]:
    """Return the names of all compiled immutables, keyed by their AST id."""
    artifacts = (json.loads(path.read_text()) for path in (CONTRACTS / OUT).glob("*.sol/*.json"))
    return {str(node["id"]): node["name"] for artifact in artifacts for node in find_immutables(artifact["ast"])}


def find_immutables(node: Any) -> Iterator[dict[str, Any]]:
    """Yield the declarations of immutables in a syntax tree."""
    if isinstance(node, dict) and node.get("mutability") == "immutable":
        yield node
    elif isinstance(node, dict | list):
        for child in node.values() if isinstance(node, dict) else node:
            yield from find_immutables(child)


def read_artifact(name: str) -> Any:
    return json.loads((CONTRACTS / OUT / f"{name}.sol" / f"{name}.json").read_text())


def render(name: str, immutables: dict[str, str]) -> str:
    """Return a contract's JSON file. Keys are sorted, so the compiler's output order does not matter."""
    artifact = read_artifact(name)
    bytecode, deployed = artifact["bytecode"]["object"], artifact["deployedBytecode"]
    if "_" in bytecode:
        raise SystemExit(f"{name} needs a library linked; make the library's functions internal")
    code = deployed["object"].removeprefix("0x")
    length, start = len(code) // 2, (bytecode.index(code) - len("0x")) // 2
    if length > MAX_DEPLOYED_BYTES:
        raise SystemExit(f"{name} deploys {length} bytes; the limit is {MAX_DEPLOYED_BYTES}")
    if len(bytecode) // 2 > MAX_CREATION_BYTES:
        raise SystemExit(f"{name} has {len(bytecode) // 2} bytes of creation code; the limit is {MAX_CREATION_BYTES}")
    delegated = read_artifact(DESKS[name])["abi"] if name in DESKS else []
    errors = [entry for entry in delegated if entry["type"] == "error" and entry not in artifact["abi"]]
    references = deployed.get("immutableReferences", {})
    places = {immutables[number]: [place["start"] for place in found] for number, found in references.items()}
    document = {
        "abi": artifact["abi"] + errors,
        "bytecode": bytecode,
        "deployed": {"start": start, "end": start + length, "immutables": places},
    }
    return json.dumps(document, indent=1, sort_keys=True) + "\n"


def render_probe(name: str) -> str:
    """Return a probe's JSON file, which locates no runtime code, because a probe is never deployed."""
    artifact = read_artifact(name)
    document = {"abi": artifact["abi"], "bytecode": artifact["bytecode"]["object"]}
    return json.dumps(document, indent=1, sort_keys=True) + "\n"


def write(texts: dict[Path, str]) -> int:
    for path, text in texts.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    SEAL.write_text(compute_seal())
    return 0


def check(texts: dict[Path, str]) -> int:
    stale = [path for path, text in texts.items() if not is_same(path, text)]
    for path in stale:
        sys.stderr.write(f"stale: {path}; run contracts/tools/export_abi.py\n")
    return 1 if stale else 0


def is_same(path: Path, text: str) -> bool:
    return path.exists() and path.read_text() == text


if __name__ == "__main__":
    sys.exit(main())
