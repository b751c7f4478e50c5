"""Runs many fault scenarios ("histories") in sequence, and shrinks each failure to a short failing prefix."""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from tests.kit.simulator.history import Result
from tests.kit.simulator.plan import Plan, draw_plan

HISTORY_FAULTS: Final = 200  # about 20 blocks; shorter scenarios would be dominated by setup

RunHistory = Callable[[Plan], Result]


def run_campaign(run: RunHistory, *, seed: int, faults: int, is_competition: bool = False) -> Iterator[Result]:
    """Run scenarios with consecutive seeds and yield their results, until `faults` faults have been injected."""
    while faults > 0:
        plan = draw_plan(seed, min(faults, HISTORY_FAULTS), is_competition=is_competition)
        yield run(plan)
        seed, faults = seed + 1, faults - len(plan.faults)


def find_shortest(run: RunHistory, failed: Result) -> Result:
    """Bisect a failed scenario to find a failing prefix that passes without its last fault.

    An even shorter prefix may fail too, if a later fault hides the damage of an earlier one.
    """
    longest_good = 0
    while (length := len(failed.plan.faults)) - longest_good > 1:
        middle = (longest_good + length) // 2
        result = run(replace(failed.plan, faults=failed.plan.faults[:middle]))
        if result.breaches:
            failed = result
        else:
            longest_good = middle
    return failed


def describe(result: Result) -> str:
    """Return a one-line summary of a scenario's result."""
    plan, outcomes = result.plan, Counter(outcome.name for outcome in result.outcomes)
    ends = ", ".join(f"{count} {name}" for name, count in sorted(outcomes.items()))
    verdict = "FAILED" if result.breaches else "held"
    return (
        f"seed {plan.seed}: {verdict}, {len(plan.faults)} faults, {result.blocks} blocks, trace {result.digest}; {ends}"
    )


def describe_failure(result: Result) -> str:
    """Describe a failure: the violated invariants, the injected faults and the command that reproduces it."""
    faults = len(result.plan.faults)
    command = f"python -m tests.simnet --seed {result.plan.seed} --faults {faults}"
    command += " --competitions" if result.plan.script else ""
    return "\n".join([f"after {faults} faults:", *result.breaches, str(result.plan), f"again: {command}"])
