"""Runs all checks and test tiers for `make test`, in parallel where possible, and reports the results at the end.

`make nightly` adds the checks that are too slow for every change, and installs the programs that some tests need.
"""

import argparse
import asyncio
import os
import sys
from dataclasses import replace
from datetime import UTC, datetime

from tools.contracts.solidity import BIN, CONTRACTS, PACKAGES, environment, find_forge
from tools.kernels import LANGUAGE, SOURCES
from tools.real_parts import install_parts
from tools.schedule import Check, Result, run_checks

SPARE = 1  # extra parallel checks, because most spend time waiting for a process or a block
NODE_BIN = CONTRACTS / PACKAGES / ".bin"
SOLHINT_ARGUMENTS = ("--disc", "--max-warnings", "0", "src/**/*.sol")  # --disc: no update check

LINT = "lint"
CONTRACT_TESTS = "contracts"
# Compiling all tests with the deployment settings takes twelve minutes. So `make test` uses quick settings for the same
# sources, and tests the deployed bytecode on a real chain in `chain` and `e2e`. The nightly run tests both.
QUICK = {"FOUNDRY_PROFILE": "quick"}

FUZZ_RUNS = 10_000  # of each fuzz test in the nightly run; 256 in the gate
NIGHTLY_DEADLINE_S = 3 * 3600.0
FAULTS = 100_000  # the simulator runs one history per 200 faults
NETWORKS = {"FLOAT32_NETWORKS": "10000"}  # random networks; 100 in the gate


def build_checks() -> list[Check]:
    """List the checks of `make test` in an order that keeps all cores busy.

    Quick checks come first, then long ones before short ones, and last those that use every core.
    """
    python = sys.executable
    forge = find_forge()
    every_core = os.cpu_count() or 1
    c_files, headers = ([str(path) for path in sorted(SOURCES.glob(pattern))] for pattern in ("*.c", "*.h"))
    return [
        Check("format", LINT, (str(BIN / "ruff"), "format", "--check", ".")),
        Check("lint", LINT, (str(BIN / "ruff"), "check", ".")),
        Check("layers", LINT, (str(BIN / "lint-imports"), "--no-cache")),
        Check("C format", LINT, (str(BIN / "clang-format"), "--dry-run", "--Werror", *c_files, *headers)),
        Check("C lint", LINT, (str(BIN / "clang-tidy"), "--quiet", *c_files, "--", *LANGUAGE)),
        Check("protobuf lint", LINT, (str(NODE_BIN / "buf"), "lint", "proto")),
        Check("ABI is of these sources", LINT, (python, "tools/export_abi.py", "--sealed"), CONTRACTS),
        Check("generated code is current", LINT, (python, "-m", "tools.generated")),
        Check("Solidity format", LINT, (forge, "fmt", "--check"), CONTRACTS),
        Check("Solidity lint", LINT, (str(NODE_BIN / "solhint"), *SOLHINT_ARGUMENTS), CONTRACTS),
        Check("slither", LINT, (python, "-m", "tools.contracts.slither")),
        Check("types", LINT, (str(BIN / "mypy"),)),
        Check("contract tests", CONTRACT_TESTS, (forge, "test"), CONTRACTS, environment=QUICK),
        *_halve("chain", ("cli", "services")),
        *(_pytest(tier) for tier in ("simnet", "conformance", "e2e", "sandbox", "bus", "k8s")),
        *(_pytest(tier, cores=every_core) for tier in ("unit", "property", "golden")),
    ]


def build_nightly_checks() -> list[Check]:
    """List the checks that are too slow for every change."""
    return [
        Check("ABI is what solc makes", CONTRACT_TESTS, (sys.executable, "tools/export_abi.py", "--check"), CONTRACTS),
        Check(
            "contract tests as deployed, many more runs",
            CONTRACT_TESTS,
            (find_forge(), "test"),
            CONTRACTS,
            cores=os.cpu_count() or 1,
            deadline_s=NIGHTLY_DEADLINE_S,
            environment={"FOUNDRY_FUZZ_RUNS": str(FUZZ_RUNS)},
        ),
        Check(
            "invariants of all contracts, and what their histories reach",
            CONTRACT_TESTS,
            (sys.executable, "-m", "tools.contracts.campaign"),
            cores=os.cpu_count() or 1,
            deadline_s=NIGHTLY_DEADLINE_S,
            environment={"FOUNDRY_PROFILE": "nightly"},
        ),
        Check(
            "a hundred thousand faults on a simulated network",
            "simnet",
            (sys.executable, "-m", "tests.simnet", "--seed", str(choose_seed()), "--faults", str(FAULTS)),
            deadline_s=NIGHTLY_DEADLINE_S,
        ),
        Check(
            "fifty simulated competitions with hostile users and outages",
            "simnet",
            (sys.executable, "-m", "tests.simnet", "--competitions", "--seed", str(choose_seed()), "--faults", "10000"),
            deadline_s=NIGHTLY_DEADLINE_S,
        ),
        Check(
            "tests that are marked as slow",
            "slow",
            (sys.executable, "-m", "pytest", "-q", "-m", "slow"),
            deadline_s=NIGHTLY_DEADLINE_S,
            environment={"SLOW_TESTS": "all"},
        ),
        _pytest_whole("properties on new examples", "tests/property", {"PROPERTY_SEEDS": "random"}),
        _pytest_whole("every scripted competition", "tests/simnet/test_prizes.py", {"COMPETITIONS": "all"}),
        _pytest_whole("every crash point", "tests/simnet/test_crashes.py", {"SIMNET_CRASH_POINTS": "all"}),
        _pytest_whole("sixteen contributors and outages", "tests/simnet/test_contributors.py", {"CONTRIBUTORS": "16"}),
        _pytest_whole("entrants on contracts 0.3.0", "tests/chain/sdk/competitions", {"OLD_CONTRACTS": "all"}),
        _pytest_whole("a replaced broker", "tests/bus/services/aggregator/test_outages.py", {"OUTAGES": "all"}),
        _pytest_whole("a fenced broker", "tests/bus/bus/test_clients.py", {"OUTAGES": "all"}),
        _pytest_whole(
            "a thousand histories of the portal", "tests/property/services/portal", {"PORTAL_EXAMPLES": "1000"}
        ),
        _pytest_whole("every screen and wallet action", "tests/chain/services/portal", {"BROWSER_CASES": "all"}),
        *(
            _pytest_whole(f"float32 kernels: {name}", f"tests/property/scoring/test_float32_{name}.py", NETWORKS)
            for name in ("bits", "isolation", "sanitizers")
        ),
        Check(
            "hostile graphs stay within their prices",
            "property",
            (sys.executable, "-m", "benchmarks.models.search", "20000", "--max-ratio", "10"),  # 2 needs a quiet machine
            deadline_s=NIGHTLY_DEADLINE_S,
        ),
        Check(
            "models at the memory limits, in the sandbox",
            "sandbox",
            (sys.executable, "-m", "benchmarks.models.ceilings"),
        ),
        _pytest_whole("restaking with a failing EigenLayer", "tests/simnet/test_restaking.py", {"RESTAKING": "all"}),
        _pytest_whole("restaking through the timelock", "tests/chain/cli/test_restaking.py", {"RESTAKING": "all"}),
        _pytest_whole("the tutorial", "tests/e2e/devnet/test_tutorial.py", {"TUTORIAL": "all"}),
        _pytest_whole("guides with torch", "tests/chain/docs/test_guides.py", {"GUIDES": "all"}),
        _pytest_whole(
            "all of ONNX's node tests, the slow exporters, and the rarer models of each library",
            "tests/unit/sdk/converters",
            {"ONNX_CASES": "all", "IMPORT_CASES": "all"},
        ),
        _pytest_whole("examples on a whole network", "tests/e2e/devnet/test_examples.py", {"EXAMPLES": "all"}),
        _pytest_whole(
            "hostile programs in every place", "tests/sandbox/sandbox/test_siege.py", {"SIEGE_PLACES": "all"}
        ),
        Check(
            "the stores' suite on a real Kubo",
            "conformance",
            (sys.executable, "-m", "tools.kubo"),
            cores=os.cpu_count() or 1,
            deadline_s=NIGHTLY_DEADLINE_S,
        ),
        Check(
            "models that others published",
            "unit",
            (sys.executable, "-m", "tools.models"),
            deadline_s=NIGHTLY_DEADLINE_S,
        ),
        Check(
            "everything fails in turn, under load",
            "e2e",
            (sys.executable, "-m", "devnet", "chaos"),
            cores=os.cpu_count() or 1,
        ),
        *(
            Check(
                f"{suite} in real containers",
                "containers",
                (sys.executable, "-m", "tools.containers", "test", suite, "-q"),
                cores=os.cpu_count() or 1,
                deadline_s=NIGHTLY_DEADLINE_S,
            )
            for suite in ("compose", "chart")
        ),
        Check(
            "coverage of the contracts",
            CONTRACT_TESTS,
            (sys.executable, "-m", "tools.contracts.coverage"),
            deadline_s=NIGHTLY_DEADLINE_S,
        ),
    ]


def choose_seed() -> int:
    """Derive the simulator's first seed from today's date, so that each night tests different histories."""
    return datetime.now(UTC).toordinal() * FAULTS


def main() -> int:
    """Run the checks. The exit status is 0 if all passed, 1 if one failed, and 2 if none was selected."""
    parser = argparse.ArgumentParser(prog="python -m tools.checks", description=__doc__)
    parser.add_argument("--only", action="append", help="a tier: lint, contracts, unit, …; may be repeated")
    parser.add_argument("--nightly", action="store_true", help="also run the slow checks")
    parser.add_argument("--jobs", type=int, default=(os.cpu_count() or 1) + SPARE, help="cores to fill (default: all)")
    arguments = parser.parse_args()
    checks = build_checks() + (build_nightly_checks() if arguments.nightly else [])
    chosen = [check for check in checks if arguments.only is None or check.tier in arguments.only]
    if not chosen:
        parser.error(f"no check has that tier; there are {', '.join(dict.fromkeys(check.tier for check in checks))}")
    real_parts = install_parts() if arguments.nightly else {}
    try:
        results = asyncio.run(run_checks(chosen, cores=max(1, arguments.jobs), environment=environment() | real_parts))
    except KeyboardInterrupt:
        print("checks: stopped")
        return 130
    return report(results)


def report(results: list[Result]) -> int:
    """Print the table of results, and return the exit status."""
    print("\n  passed     time  check")
    for result in results:
        print(f"  {'yes' if result.is_passed else 'NO ':<8} {result.seconds:6.1f} s  {result.check.name}")
    failed = sum(not result.is_passed for result in results)
    print(f"\nchecks: {len(results) - failed} passed, {failed} failed")
    skipped = [f"{result.skipped} of {result.check.name}" for result in results if result.skipped]
    if skipped:
        print(f"tests skipped, with their reasons above: {', '.join(skipped)}")
    return 1 if failed else 0


def _pytest(tier: str, *, cores: int = 1) -> Check:
    """Build the check for one test tier. Only tiers that use nothing outside their process can take several cores."""
    parallel = ("-n", str(cores)) if cores > 1 else ()
    command = (sys.executable, "-m", "pytest", "-q", *parallel, f"tests/{tier}")
    return Check(f"{tier} tests", tier, command, cores=cores)


def _halve(tier: str, folders: tuple[str, ...]) -> tuple[Check, Check]:
    """Build two checks for a tier that would outlast all others: one for these folders, and one for the rest."""
    whole, paths = _pytest(tier), [f"tests/{tier}/{folder}" for folder in folders]
    return (
        replace(whole, name=f"{tier} tests of {' and '.join(folders)}", command=(*whole.command[:-1], *paths)),
        replace(whole, name=f"other {tier} tests", command=(*whole.command, *(f"--ignore={path}" for path in paths))),
    )


def _pytest_whole(name: str, path: str, environment: dict[str, str]) -> Check:
    """Build a nightly check for tests that `make test` runs only in part. `environment` enables all of them."""
    command = (sys.executable, "-m", "pytest", "-q", path)
    tier = path.split("/")[1]
    return Check(name, tier, command, deadline_s=NIGHTLY_DEADLINE_S, environment=environment)


if __name__ == "__main__":
    sys.exit(main())
