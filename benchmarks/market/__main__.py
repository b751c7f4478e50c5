"""Measures the incentives of a project with a goal.

    python -m benchmarks.market [TABLE ...]

Each project has a reward of 1 ETH, a baseline with a mean loss of 1, and the terms that creation derives. Amounts are
in ETH, and profits are net of fees and gas. A test's noise is its standard error, as a share of the way to the goal.
"""

import sys
from typing import Final

from benchmarks.market import accuracy, incentives, posting, small_steps, verdicts

TABLES: Final = {
    "verdicts": verdicts.iter_rows,
    "accuracy": accuracy.iter_rows,
    "contributors": incentives.iter_contributor_rows,
    "cumulative": incentives.iter_cumulative_rows,
    "honest": incentives.iter_honest_rows,
    "steps": small_steps.iter_honest_rows,
    "repairs": small_steps.iter_attack_rows,
    "owners": incentives.iter_owner_rows,
    "posting": posting.iter_rows,
}


def main(names: list[str]) -> None:
    if not set(names) <= TABLES.keys():
        sys.exit(f"the tables are: {', '.join(TABLES)}")
    for name in names or TABLES:
        print(f"\n{TABLES[name].__doc__}")
        for row in TABLES[name]():
            print("".join(f"{cell!s:>15}" for cell in row), flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
