"""Runs statements in one namespace, as a notebook runs cells, and writes the CPU seconds of each to a file.

Its arguments are a JSON object with the statements by name, and the file. The first time includes starting Python.
"""

import json
import sys
from pathlib import Path

from zarathustra.telemetry.child_processes import read_cpu_seconds


def main() -> None:
    namespace: dict[str, object] = {}
    seconds, before = {}, 0.0
    for name, statement in json.loads(sys.argv[1]).items():
        exec(statement, namespace)  # noqa: S102
        after = read_cpu_seconds()
        seconds[name], before = after - before, after
    Path(sys.argv[2]).write_text(json.dumps(seconds))


if __name__ == "__main__":
    main()
