"""Write `released_calls.json`: what the calls in `tests/kit/ordinary_calls.py` return in the last release.

    python -m tests.golden.make_released_calls

The release's code comes from git, so today's code cannot change the record. Run this after a release, or after you have
added a call.
"""

import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.kit.recorded_calls import RECORD, Results, find_differences, run_calls
from tests.kit.released_code import LAST_RELEASE, extract_runnable_release


def main() -> None:
    with TemporaryDirectory() as folder:
        checkout = extract_runnable_release(LAST_RELEASE, Path(folder))
        first, second = run_calls(checkout), run_calls(checkout)
    if unstable := {name: found for name in first if (found := find_differences(first[name], second[name]))}:
        sys.exit(f"these calls crash, or return something else each time: {unstable}")
    RECORD.write_text(encode(first))


def encode(results: Results) -> str:
    """Return the record with one fact on each line, so that its diffs are easy to read."""
    calls = []
    for name, facts in results.items():
        lines = ",\n".join(f"  {json.dumps(path)}: {json.dumps(value)}" for path, value in facts.items())
        calls.append(f"{json.dumps(name)}: {{\n{lines}\n}}")
    return f'{{"release": "{LAST_RELEASE}", "calls": {{\n' + ",\n".join(calls) + "\n}}\n"


if __name__ == "__main__":
    main()
