"""Runs the checks of `make test`, `make test-rest` or `make nightly` in parallel, and reports their results."""

import argparse
import asyncio
import os
import sys
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime

from tools.containers.suites import SUITES
from tools.contracts import campaign
from tools.contracts.solidity import BIN, CONTRACTS, PACKAGES, environment, find_forge
from tools.kernels import LANGUAGE, SOURCES
from tools.paths import ROOT
from tools.progress import Progress
from tools.real_parts import find_built_geth, install_parts
from tools.schedule import Check, Result, run_checks
from tools.selection import GATE, NIGHTLY, build_commands
from zarathustra.sandbox.support import announce_missing_landlock

CORES = os.cpu_count() or 1
SPARE = 2  # extra parallel checks in the gate, because many tests wait for a process or a block
NETWORK_CORES = 3  # a network polls for as long as it runs, so slowing it down with other checks wastes CPU time
GATE_DEADLINE_S = 3_600.0  # only ends a hang: with the spare checks, each gets about half a core
PROGRESS_FILE = ROOT / ".cache" / "checks.json"
NODE_BIN = CONTRACTS / PACKAGES / ".bin"
SOLHINT_ARGUMENTS = ("--disc", "--max-warnings", "0", "src/**/*.sol")  # --disc: no update check

LINT = "lint"
CONTRACT_TESTS = "contracts"
SLOW = "nightly"
FIRST = frozenset({LINT, "unit", "golden", "e2e-payout"})  # the tiers and checks of `make test`
DEFERRED = frozenset({"unit-training", "unit-converters"})  # except for these, which train models for minutes
NEXT_STEP = "`make test-rest` runs the rest of the gate: model training, contracts, chain, sandbox and whole networks."
# Compiling all tests with the deployment settings takes over half an hour. So the gate uses quick settings for the
# same sources, and tests the deployed bytecode on a real chain in `chain` and `e2e`. The nightly run tests both.
QUICK = {"FOUNDRY_PROFILE": "quick"}

FAULTS, FAULT_PARTS = 25_000, 4  # in each part; the simulator runs one history per 200 faults
COMPETITION_FAULTS = 10_000
FREE_ENTRY_HISTORIES = 300

# With the deployment settings, solc runs out of memory if it compiles all contract tests at once.
CONTRACT_PARTS = {
    "contracts-attestation": "unit/Att*",
    "contracts-governance": "unit/Avs*",
    "contracts-market": "unit/ModelSubmission*",
    "contracts-guarantees": "unit/Guarantee*",
    "contracts-holdout": "unit/Holdout*",
}
# The paths below `tests` of each check, longest check first. A name starts with its tier.
GATE_TESTS = {
    "e2e-payout": ["e2e/devnet/test_payout.py"],
    "e2e-other": ["e2e"],
    "simnet": ["simnet"],
    "chain-services": ["chain/services", "chain/cli"],
    "chain-other": ["chain"],
    "conformance": ["conformance"],
    "unit-other": ["."],
    "unit-training": ["unit/sdk/competitions", "unit/drafting"],
    "unit-services": ["unit/services", "unit/operator", "unit/chain"],
    "unit-converters": ["unit/converters"],
    "unit-sdk": ["unit/sdk"],
    "bus": ["bus"],
    "property": ["property"],
    "sandbox": ["sandbox"],
    "golden": ["golden"],
    "k8s": ["k8s"],
}
# The same for the slow tests. Those that start a whole network need every core.
NIGHTLY_TESTS = {
    "slow-chain": ["chain"],
    "installed-client": ["chain/cli/test_installed_client.py"],
    "last-release": ["conformance/sdk/test_last_release.py"],
    "slow-simnet": ["simnet"],
    "slow-converters": ["unit/converters"],
    "model-libraries": ["sandbox/sdk/continuous/test_libraries.py"],
    "portal-histories": ["property/services/portal"],
    "float32-bits": ["property/scoring/test_float32_bits.py"],
    "float32-arm": ["property/scoring/test_float32_arm.py"],
    "float32-sanitizers": ["property/scoring/test_float32_sanitizers.py"],
    "float32-other": ["property/scoring"],
    "slow-other": ["."],
}
NIGHTLY_NETWORK_TESTS = {
    "slow-e2e": ["e2e"],
    "examples": ["e2e/devnet/test_examples.py"],
    "pretrained": ["e2e/devnet/test_pretrained.py"],
    "rehearsal": ["e2e/deploy/test_rehearsal.py"],
    "one-server": ["e2e/deploy/test_one_server.py", "e2e/deploy/test_market_upgrade.py"],
    "classroom": ["e2e/deploy/test_classroom.py"],
    "alert-drill": ["e2e/devnet/test_alert_drill.py"],
    "kubernetes": ["k8s"],
}


def build_checks() -> list[Check]:
    """List the checks of the gate in an order that keeps all cores busy: quick linters, then long before short."""
    python = sys.executable
    forge = find_forge()
    c_files, headers = ([str(path) for path in sorted(SOURCES.glob(pattern))] for pattern in ("*.c", "*.h"))
    tests = [
        Check(
            name,
            name.partition("-")[0],
            command,
            cores=NETWORK_CORES if name.startswith("e2e") else 1,
            deadline_s=GATE_DEADLINE_S,
        )
        for name, command in build_commands(GATE_TESTS, GATE).items()
    ]
    return [
        Check("format", LINT, (str(BIN / "ruff"), "format", "--check", ".")),
        Check("lint", LINT, (str(BIN / "ruff"), "check", ".")),
        Check("layers", LINT, (str(BIN / "lint-imports"), "--no-cache")),
        Check("C format", LINT, (str(BIN / "clang-format"), "--dry-run", "--Werror", *c_files, *headers)),
        Check("JavaScript", LINT, (python, "-m", "tools.javascript")),
        Check("protobuf lint", LINT, (str(NODE_BIN / "buf"), "lint", "proto")),
        Check("ABI is of these sources", LINT, (python, "tools/export_abi.py", "--sealed"), CONTRACTS),
        Check("generated code is current", LINT, (python, "-m", "tools.generated")),
        Check("Solidity format", LINT, (forge, "fmt", "--check"), CONTRACTS),
        *tests,
        Check("contract tests", CONTRACT_TESTS, (forge, "test"), CONTRACTS, environment=QUICK),
        Check("types", LINT, (str(BIN / "mypy"),)),
        Check("slither", LINT, (python, "-m", "tools.contracts.slither")),
        Check("C lint", LINT, (str(BIN / "clang-tidy"), "--quiet", *c_files, "--", *LANGUAGE)),
        Check("Solidity lint", LINT, (str(NODE_BIN / "solhint"), *SOLHINT_ARGUMENTS), CONTRACTS),
    ]


def build_nightly_checks() -> list[Check]:
    """List the parts of the nightly run that are too slow for every change."""
    paths = {**NIGHTLY_TESTS, **NIGHTLY_NETWORK_TESTS, "containers": ["containers"]}
    tests = build_commands(paths, NIGHTLY)  # `tools.containers` runs the last of them, in a suite for each file
    return [
        *(Check(name, SLOW, tests[name]) for name in NIGHTLY_TESTS),
        _python("random-properties", "-m", "pytest", "-q", "tests/property", "--hypothesis-profile=random"),
        *(_simulate(f"faults-{part}", part, "--faults", str(FAULTS)) for part in range(1, FAULT_PARTS + 1)),
        _simulate("competitions", 0, "--competitions", "--faults", str(COMPETITION_FAULTS)),
        _simulate("free-entry", 0, "--free-entry", str(FREE_ENTRY_HISTORIES)),
        _simulate("people", 0, "--people", "200"),
        _simulate("contributors", 0, "--contributors", "50"),
        _simulate("terms", 0, "--terms", "100"),
        _python("prices", "-m", "benchmarks.models.search", "20000", "--max-ratio", "10"),  # 2 needs a quiet machine
        _python("ceilings", "-m", "benchmarks.models.ceilings"),
        _python("largest-base", "-m", "benchmarks.models.largest_base"),
        _python("abi", "contracts/tools/export_abi.py", "--check"),
        _python("coverage", "-m", "tools.contracts.coverage"),
        *(_test_as_deployed(name, "--match-path", f"test/{files}") for name, files in CONTRACT_PARTS.items()),
        _test_as_deployed(
            "contracts-other", "--no-match-path", f"test/{{{','.join(CONTRACT_PARTS.values())},invariants/*}}"
        ),
        *(_python(f"invariants-{part}", "-m", campaign.__name__, part, cores=CORES) for part in campaign.PARTS),
        *(Check(name, SLOW, tests[name], cores=CORES, deadline_s=GATE_DEADLINE_S) for name in NIGHTLY_NETWORK_TESTS),
        _python("lowest-versions", "-m", "tools.lowest", cores=CORES),
        _python("chaos", "-m", "devnet", "chaos", cores=CORES),
        *(_test_in_containers(suite) for suite in SUITES),
    ]


def _test_as_deployed(name: str, *selection: str) -> Check:
    """Build a check of contracts with the deployment settings. It runs alone, because it writes forge's cache."""
    command = (find_forge(), "test", *selection)
    return Check(name, SLOW, command, CONTRACTS, CORES, environment={"FOUNDRY_PROFILE": "nightly"})


def _test_in_containers(suite: str) -> Check:
    command = (sys.executable, "-m", "tools.containers", "test", suite, "-q")
    return Check(suite, SLOW, command, cores=CORES, deadline_s=GATE_DEADLINE_S)


def _python(name: str, *arguments: str, cores: int = 1) -> Check:
    return Check(name, SLOW, (sys.executable, *arguments), cores=cores)


def _simulate(name: str, part: int, *options: str) -> Check:
    """Build a run of the fault simulator. Its seeds follow from today's date, so each night tests new histories."""
    seed = (datetime.now(UTC).toordinal() * (FAULT_PARTS + 1) + part) * FAULTS
    return _python(name, "-m", "tests.simnet", *options, "--seed", str(seed))


def main() -> int:
    """Run the checks. The exit status is 0 if all passed, 1 if one failed, and 2 if a name is unknown."""
    parser = argparse.ArgumentParser(prog="python -m tools.checks", description=__doc__)
    parser.add_argument("--only", action="append", help="a check's name, or a tier such as lint; may be repeated")
    parser.add_argument("--rest", action="store_true", help="run the gate's checks that `make test` leaves out")
    parser.add_argument("--nightly", action="store_true", help="run the whole gate and the slow checks")
    parser.add_argument("--resume", action="store_true", help="leave out the checks that passed in their latest run")
    parser.add_argument("--jobs", type=int, help="cores to fill (default: all)")
    arguments = parser.parse_args()
    try:
        checks = select_checks(arguments.only or (), rest=arguments.rest, nightly=arguments.nightly)
    except ValueError as error:
        parser.error(str(error))
    is_first = not (arguments.only or arguments.rest or arguments.nightly)
    announce_missing_landlock()
    variables = environment() | (install_parts() if arguments.nightly else find_built_geth())
    cores = max(1, arguments.jobs or CORES + (0 if arguments.nightly else SPARE))
    try:
        results = run(checks, Progress(PROGRESS_FILE), variables, cores=cores, resume=arguments.resume, quiet=is_first)
    except KeyboardInterrupt:
        print("checks: stopped; --resume goes on from here")
        return 130
    if os.environ.get("CI") == "true":
        print(format_failures(results))
    print(f"\n{NEXT_STEP if is_first else format_table(results)}")
    return report(results)


def select_checks(only: Sequence[str] = (), *, rest: bool = False, nightly: bool = False) -> list[Check]:
    """List the checks of a run. `only` chooses from both parts of the gate. Raises ValueError for an unknown name."""
    checks = build_checks() + (build_nightly_checks() if nightly else [])
    names = dict.fromkeys(name for check in checks for name in (check.tier, check.name))
    if unknown := [name for name in only if name not in names]:
        raise ValueError(f"no check or tier is named {', '.join(unknown)}; there are {', '.join(names)}")
    if only:
        return [check for check in checks if check.tier in only or check.name in only]
    return [check for check in checks if nightly or _is_first(check) != rest]


def _is_first(check: Check) -> bool:
    return bool(FIRST & {check.tier, check.name}) and check.name not in DEFERRED


def run(
    checks: Sequence[Check],
    progress: Progress,
    variables: Mapping[str, str],
    *,
    cores: int,
    resume: bool,
    quiet: bool = False,
) -> list[Result]:
    """Run the checks and record each one that passes. With `resume`, recorded results take the place of a run."""
    earlier = progress.find_passed(checks) if resume else []
    if earlier:
        print(f"passed in an earlier run: {', '.join(result.check.name for result in earlier)}", flush=True)
    due = [check for check in checks if check not in [result.check for result in earlier]]
    progress.forget(due)
    running = run_checks(due, cores=cores, environment=variables, on_result=progress.record, quiet=quiet)
    return earlier + asyncio.run(running)


def format_failures(results: Sequence[Result]) -> str:
    """Repeat the output of the failed checks, because CI may show only the end of a long log."""
    return "".join(f"\n=== {result.check.name} failed\n{result.failure}" for result in results if not result.is_passed)


def format_table(results: Sequence[Result]) -> str:
    rows = (f"  {'yes' if one.is_passed else 'NO':<8} {one.seconds:6.1f} s  {one.check.name}\n" for one in results)
    return f"  passed     time  check\n{''.join(rows)}"


def report(results: Sequence[Result]) -> int:
    """Print the totals, and return the exit status."""
    if skipped := [f"{result.skipped} of {result.check.name}" for result in results if result.skipped]:
        print(f"tests skipped: {', '.join(skipped)}")
    if failed := [result.check.name for result in results if not result.is_passed]:
        print(f"failed: {', '.join(failed)}")
    print(f"checks: {len(results) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
