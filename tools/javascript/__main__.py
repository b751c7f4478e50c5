"""Checks every JavaScript file that `exempt.txt` does not list: Biome lints it, and tsc checks its JSDoc types."""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from pathspec import GitIgnoreSpec

from tools.paths import ROOT

HERE: Final = Path(__file__).parent
NODE: Final = Path(sys.executable).with_name("node")
SUFFIXES: Final = (".js", ".mjs", ".cjs", ".jsx", ".ts", ".mts", ".cts", ".tsx")
EXEMPT: Final = frozenset(
    line for line in (HERE / "exempt.txt").read_text(encoding="utf-8").splitlines() if not line.startswith("#")
)


def main() -> int:
    """Print the problems, and exit with 1 if there are any."""
    parser = argparse.ArgumentParser(prog="python -m tools.javascript", description=__doc__)
    parser.add_argument("--fix", action="store_true", help="format the files, and apply Biome's safe fixes")
    problems = find_problems(ROOT, fix=parser.parse_args().fix)
    print(problems or "all new JavaScript files pass")
    return 1 if problems else 0


def find_problems(root: Path, *, fix: bool = False) -> str:
    """Return both tools' complaints about the files below `root`, or an empty string."""
    files = sorted(str(root / name) for name in list_scripts(root) if name not in EXEMPT)
    return _lint(root, files, fix=fix) + _check_types(root, files) if files else ""


def list_scripts(root: Path) -> Iterator[str]:
    """Yield the scripts outside ignored folders and virtual environments. A ZIP download has no git to ask."""
    ignored = GitIgnoreSpec.from_lines([".git/", *(ROOT / ".gitignore").read_text(encoding="utf-8").splitlines()])
    for parent, folders, names in os.walk(root):
        folder = Path(parent).relative_to(root)
        if "pyvenv.cfg" in names or ignored.match_file(f"{folder}/"):
            folders.clear()
        else:
            yield from (str(folder / name) for name in names if name.endswith(SUFFIXES))


def _lint(root: Path, files: Sequence[str], *, fix: bool) -> str:
    options = [f"--config-path={HERE}", "--error-on-warnings", "--colors=off", *(["--write"] if fix else [])]
    return _run(root, "biome", "check", *options, *files)


def _check_types(root: Path, files: Sequence[str]) -> str:
    """Return tsc's errors, without those in the exempt files that new ones import."""
    with tempfile.TemporaryDirectory() as folder:
        project = {"extends": str(HERE / "tsconfig.json"), "files": files}
        Path(folder, "tsconfig.json").write_text(json.dumps(project), encoding="utf-8")
        output = _run(root, "tsc", "--project", folder, "--pretty", "false")
    errors = re.split(r"(?m)^(?=\S)", output)  # each starts with `FILE(LINE,COLUMN)`, and goes on in indented lines
    return "".join(error for error in errors if error.partition("(")[0] not in EXEMPT)


def _run(root: Path, tool: str, *arguments: str) -> str:
    """Return a tool's output if it fails, and otherwise an empty string."""
    command = [str(NODE), str(HERE / "node_modules" / ".bin" / tool), *arguments]
    done = subprocess.run(command, cwd=root, capture_output=True, encoding="utf-8", check=False)
    if done.returncode == 0:
        return ""
    return done.stdout + done.stderr or f"{tool} exited with {done.returncode}\n"


if __name__ == "__main__":
    sys.exit(main())
