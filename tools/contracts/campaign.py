"""Runs the contracts' invariant tests on many random histories, and checks that these reach every important state.

      python -m tools.contracts.campaign PART                          1,000 histories of 100 calls for each test
      FOUNDRY_PROFILE=quick python -m tools.contracts.campaign PART    10 histories, as in the gate

Histories in which nothing happens prove nothing. So the run also fails if any goal was never reached, such as an
outcome, the end of a dispute, a slash or an exit.
"""

import argparse
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence

from tools.contracts.solidity import CONTRACTS, find_forge

REPORT = "cache/campaign.txt"  # one line for each history: fact=count;fact=count;…
PROFILE = "nightly"

PROTOCOL_GOALS = (
    *(
        f"outcome {name}"
        for name in (
            "IMPROVED",
            "NOT_IMPROVED",
            "WORSE",
            "INVALID",
            "UNAVAILABLE",
            "EVALUATOR_FAILED",
            "EXPIRED",
            "CANCELLED",
            "UNREVEALED",
        )
    ),
    *("project opened", "project cancelled", "project suspended", "project closed", "suspended project closed"),
    *("opened again", "task expired", "approved in turn", "approved with absent signers", "split vote", "rejected"),
    *("reward paid", "disputed", "upheld", "overturned", "champion restored", "dispute without a ruling"),
    *("conflict proven", "honest votes defended", "slashed", "jailed", "unjailed"),
    *(
        "deregistered",
        "ejected",
        "exit completed",
        "slot freed by anyone",
        "slot reused",
        "key rotated",
        "owner changed",
    ),
    *("offered at the head", "offered in the queue", "below the price", "key published", "win undone"),
    *("gate named", "gate opened", "paid for", "forfeited", "overtaken and worse", "prepaid task started"),
    *("slash over the limit", "slashed after leaving", "gate timed out", "minority rejected", "minority stalled"),
    *("second registration refused", "forged", "replayed", "trespass refused", "parameters changed", "paused"),
    *("fee claimed", "escrow withdrawn", "payment refused by its receiver"),
    *("withdrawn during a pause", "stake withdrawn during a pause"),
    *("mood TAXING", "mood REFUSING", "mood REENTERING"),
)
PRIZE_GOALS = (
    *("true claim paid", "relayed claim paid", "paid after a second release", "paid despite owner, rivals and outage"),
    *(
        f"{kind} claim lost its bond"
        for kind in ("silent", "overstated", "invalid", "unavailable", "evaluator-breaking", "unscored", "overturned")
    ),
    *("paid despite a hostile payer", "hostile payer moved its claim", "outdated payee set"),
    *("cancelled in time", "owner could not cancel", "owner disputed", "test set withheld", "test set unusable"),
    *("competition paused", "operators missing", "token frozen", "period prolonged", "true claim's task expired"),
)
PRIZE_TESTS = "test/invariants/{Prizes,Competitions}.t.sol"
# Each part's selection of tests, and its goals. Together they would take more than half an hour.
PARTS = {
    "protocol": (("--match-path", "test/invariants/*", "--no-match-path", PRIZE_TESTS), PROTOCOL_GOALS),
    "prizes": (("--match-path", PRIZE_TESTS), PRIZE_GOALS),
}
ENDS = ("effect", "refusal", "idle")  # a fuzzed call was accepted, was rejected, or was skipped


def main() -> int:
    """Run the campaign. The exit status is 1 if an invariant broke or a goal was not reached."""
    parser = argparse.ArgumentParser(prog="python -m tools.contracts.campaign")
    parser.add_argument("part", choices=PARTS)
    selection, goals = PARTS[parser.parse_args().part]
    report = CONTRACTS / REPORT
    report.parent.mkdir(exist_ok=True)
    report.unlink(missing_ok=True)
    environment = {"FOUNDRY_PROFILE": PROFILE, **os.environ, "CAMPAIGN_REPORT": REPORT}
    command = [find_forge(), "test", *selection]
    broken = subprocess.run(command, cwd=CONTRACTS, env=environment, check=False).returncode
    if not report.exists():
        print("campaign: no history came to its end")
        return 1
    counts = sum_counts(report.read_text())
    print(describe(counts))
    missed = find_missed(counts, goals)
    if missed:
        print(f"campaign: never reached: {', '.join(missed)}")
    return 1 if broken or missed else 0


def sum_counts(report: str) -> Counter[str]:
    """Sum the event counts of all histories in a report. The key `history` counts the histories themselves."""
    counts: Counter[str] = Counter()
    for line in report.splitlines():
        counts["history"] += 1
        for pair in filter(None, line.split(";")):
            fact, count = pair.rsplit("=", 1)
            counts[fact] += int(count)
    return counts


def find_missed(counts: Counter[str], goals: Sequence[str]) -> list[str]:
    """List the goals that no history reached."""
    return [goal for goal in goals if counts[goal] == 0]


def describe(counts: Counter[str]) -> str:
    """Format the counts as tables of events and actions, with the fraction of calls that had an effect."""
    facts = sorted(fact for fact in counts if ": " not in fact)
    actions = sorted({fact.split(": ")[1] for fact in counts if ": " in fact})
    rows = [f"{counts[fact]:>9,}  {fact}" for fact in facts]
    if not actions:  # the tests of competitions count only events
        return "\n".join(rows)
    rows += ["", f"{'action':<18}" + "".join(f"{end:>10}" for end in ENDS)]
    rows += [f"{action:<18}" + "".join(f"{counts[f'{end}: {action}']:>10,}" for end in ENDS) for action in actions]
    totals = [sum(counts[f"{end}: {action}"] for action in actions) for end in ENDS]
    shares = (f"{total / sum(totals):.0%} {end}" for total, end in zip(totals, ENDS, strict=True))
    return "\n".join(
        [*rows, "", f"campaign: {sum(totals):,} calls in {counts['history']:,} histories: {', '.join(shares)}"]
    )


if __name__ == "__main__":
    sys.exit(main())
