"""Creation packs what only a better model makes the test import, and neither more nor a refusal for dead code."""

import re
from textwrap import dedent, indent

import pytest

from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.continuous.packing.later_needs import add_later_needs, check_unmet_needs
from zarathustra.authoring.continuous.packing.selection import Selection
from zarathustra.core.findings import Rule

LIBRARIES = {
    "second": "def solve():\n    import third\n\ndef export():\n    import fourth\n",
    "third": "import uuid\n",
    "fourth": "def rank():\n    import scipy, pytest\n",
}
OWN_FILES = {
    "lab/__init__.py": "",
    "lab/hard.py": "from . import tools\n",
    "lab/tools.py": "import third\n",
    "lab/train.py": "import fourth\n",
    "private.py": "",
    "hard.csv": "1",
}


@pytest.fixture
def pack(tmp_path):
    """Return a function that packs for code that only a good model reaches, and returns the libraries and warnings."""
    files = dict(OWN_FILES)
    for name, source in LIBRARIES.items():
        files[f"{name}.py"] = source
        files[f"{name}-1.dist-info/METADATA"] = f"Name: {name}\nVersion: 1\n"
        files[f"{name}-1.dist-info/RECORD"] = f"{name}.py,,\n"
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(text)

    def run(branch, rest=""):
        source = f"def evaluate(model, rng):\n    if model(0) < 1:\n{indent(branch, 8 * ' ')}\n{dedent(rest)}"
        file = OwnFile(tmp_path / "own.py", source)
        with importing_beside(file.path):
            selection = Selection(["lab"], file.path)
            needs, _ = add_later_needs(file, selection, [], may_stub=True)
            findings = list(check_unmet_needs(needs, file, selection))
        usable = [name for name in (*LIBRARIES, "scipy", "pytest") if selection.provides(name)]
        return [*usable, *selection.stubs], findings

    return run


@pytest.mark.parametrize(
    ("branch", "rest", "added"),
    [
        ("import second", "", ["second"]),
        ("import second\nsecond.solve()", "", ["second", "third", "uuid"]),
        ("from second import solve as go", "", ["second", "third", "uuid"]),
        ("import fourth\nfourth.rank()", "", ["fourth", "scipy"]),
        ("import lab.hard", "", ["third", "uuid"]),
        ("importlib.import_module('fourth')", "", ["fourth"]),
        ("importlib.import_module(f'lab.{level}')", "", ["third", "fourth", "uuid"]),
        ("Level()", "class Level:\n    def __init__(self):\n        import fourth", ["fourth"]),
        ("globals()[name]()", "def level():\n    import fourth", ["fourth"]),
        ("try: import fourth\nexcept ValueError: pass", "", ["fourth"]),
        ("try: import fourth\nexcept ImportError: raise SystemExit", "", ["fourth"]),
        ("if verbose: import fourth", "", ["fourth"]),
    ],
)
def test_reachable_library_is_packed(pack, branch, rest, added):
    assert pack(branch, rest) == (added, [])


@pytest.mark.parametrize(
    ("branch", "rest"),
    [
        ("try: import fourth, private\nexcept ImportError: pass", ""),
        ("with suppress(ImportError): import fourth", ""),
        ("pass", "def train():\n    import fourth, private\n\nif __name__ == '__main__':\n    train()"),
        ("env.render()", "class Env:\n    def render(self):\n        import pygame, private"),
        ("if verbose: show()", "def show():\n    import absent, private"),
        ("if not verbose: return\nimport absent", ""),
        ("open('hard.csv', 'w')", ""),
        ("if os.path.exists('hard.csv'): open('hard.csv')", ""),
        ("open('lab/hard.py'), open('absent.csv'), open('.')", ""),
    ],
)
def test_optional_or_unreachable_code_needs_nothing(pack, branch, rest):
    assert pack(branch, rest) == ([], [])


@pytest.mark.parametrize(
    ("branch", "rest", "name"),
    [
        ("import private", "", "private"),
        ("np.loadtxt('hard.csv', delimiter=',')", "", "hard.csv"),
        ("TABLE.read_text()", "TABLE = Path(__file__).parent / 'hard.csv'", "hard.csv"),
    ],
)
def test_private_file_must_be_named(pack, branch, rest, name):
    _, (finding,) = pack(branch, rest)
    assert finding.rule is Rule.UNPACKED_CODE
    assert re.match(rf"own\.py, line 3, .* add '{name}' to `packages`", str(finding))


@pytest.mark.parametrize("module", ["absent", "socket"])
def test_module_that_cannot_be_packed_gets_a_warning(pack, module):
    _, (warning,) = pack(f"import {module}")
    assert warning.message.startswith(f"own.py, line 3, imports {module}, which cannot be packed")
