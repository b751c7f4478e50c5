"""The JavaScript check, with the real Biome and tsc, on folders without git."""

from pathlib import Path

import pytest

from tools.javascript.__main__ import EXEMPT, find_problems, list_scripts
from tools.paths import ROOT

OLD = "services/portal/wallet/texts.js"
UNTYPED = "export function twice(x) {\n  return 2 * x;\n}\n"
IMPORTS_OLD = f'import {{ twice }} from "./{OLD}";\n\nconsole.log(twice(1));\n'


def write(root: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("services/portal/wallet/new.js", UNTYPED, "TS7006"),
        (".github/scripts/texts.mjs", "debugger;\n", "noDebugger"),
        ("new.js", IMPORTS_OLD.replace("(1)", "(1).length"), "TS2339"),
    ],
    ids=["untyped", "lint", "wrong use of an exempt file"],
)
def test_bad_new_file_fails_in_any_folder(name: str, text: str, problem: str, tmp_path: Path) -> None:
    assert problem in find_problems(write(tmp_path, {OLD: UNTYPED, name: text}))


def test_exempt_and_installed_files_are_not_checked_even_if_imported(tmp_path: Path) -> None:
    installed = {"a/node_modules/b/c.js": UNTYPED, "env/pyvenv.cfg": "", "env/lib/d.js": UNTYPED}
    uses_node = 'import { argv } from "node:process";\n\nconsole.log(argv);\n'
    assert (
        find_problems(write(tmp_path, {OLD: UNTYPED, "new.js": IMPORTS_OLD, "run.mjs": uses_node, **installed})) == ""
    )


def test_every_exempt_file_still_exists() -> None:
    assert EXEMPT - set(list_scripts(ROOT)) == set()
