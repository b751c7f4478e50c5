"""Hostile `evaluator/7` files: services that search a file's text must find the format that Python would import."""

import ast
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.goal_projects import ARCHITECTURE, goal_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats import versions
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.python_evaluator import prepare_python
from zarathustra.formats.versions import DECLARATION, GOAL_DECLARATION

MODULE = parse_architecture(ARCHITECTURE)
FUNCTION = "\ndef evaluate(model, rng): return 0\n"
LATER = GOAL_DECLARATION.replace("7", "8")
HARMLESS = ["", "# a comment", "import numpy as np", '"""A "docstring"."""', f'"""\n{DECLARATION}\n"""', f"# {LATER}"]
PIECES = [
    *HARMLESS,
    DECLARATION,
    LATER,
    *[GOAL_DECLARATION] * 4,
    '"""',
    "'" * 3,
    '"',
    "\\",
    "#",
    "r",
    "0",
    "x",
    "if 0:",
]
PIECES += [", EVALUATOR_7", ", EVALUATOR_3", " as y", "é", "\0", "\f", "\ufeff", "HANDLES_NON_FINITE = True"]
SEPARATORS = ["\n", "\n", "\n", "\n", "", "\r\n", "\r", " ", ";"]
HEADERS = st.lists(st.tuples(st.sampled_from(PIECES), st.sampled_from(SEPARATORS)).map("".join), max_size=6)


def prepare(raw, architecture=MODULE, rounds=32):
    return prepare_python(architecture, raw, b"", rounds)


@pytest.mark.filterwarnings("ignore::SyntaxWarning", "ignore:invalid escape")
@settings(max_examples=1000)
@given(HEADERS)
def test_accepted_file_has_a_goal_exactly_if_it_imports_the_format(header):
    raw = ("".join(header) + FUNCTION).encode()
    with suppress(Invalid):
        declared = prepare(raw)
        imports = [node for node in ast.parse(raw).body if isinstance(node, ast.ImportFrom)]
        assert declared.has_goal == any(alias.name == "EVALUATOR_7" for node in imports for alias in node.names)
        assert declared.has_goal == (versions.find_opt_in_format(raw) == versions.EVALUATOR_7)
        assert versions.find_level(raw) is None if declared.has_goal else not declared.handles_non_finite


@given(
    st.lists(st.sampled_from(HARMLESS)),
    st.sampled_from(["\n", "\r\n"]),
    st.sampled_from([7, 8, 10, 11, 12, 13, 14, 30, 70]),
)
def test_declaration_is_found_after_docstrings_comments_and_imports(lines, newline, version):
    raw = newline.join([*lines, GOAL_DECLARATION.replace("7", str(version)), FUNCTION]).encode()
    assert versions.find_opt_in_format(raw) == f"evaluator/{version}"
    assert bool(versions.find_later_format(raw)) == (version not in (7, 10, 12, 13))


@pytest.mark.parametrize("line", [GOAL_DECLARATION, LATER])
@pytest.mark.parametrize("text", ['"""\n%s\n"""', '"""%s"""', '"""\\"""\n%s\n"""', '#\r"""\n%s\n"""', '"""""" "%s"'])
def test_declaration_in_a_string_declares_nothing(text, line):
    raw = (text % line + FUNCTION).encode()
    assert (prepare(raw).has_goal, versions.find_opt_in_format(raw)) == (False, "")


@pytest.mark.parametrize("unit", [b"\n", b'"""', b"import a ", b'"""a"""\n', b" ", b'"""\\'])
def test_longest_repetitive_file_needs_no_backtracking(unit):
    assert versions.find_declared_format(unit * (MAX_EVALUATOR_BYTES // len(unit))) == ""


@pytest.mark.parametrize(
    ("raw", "options", "message"),
    [
        (goal_evaluator(), {"architecture": parse_architecture(SQUARE)}, "needs architecture/4"),
        (goal_evaluator(), {"rounds": 48}, "16, 32, 64, 96 or 128 rounds"),
        (goal_evaluator(settings="LOSS_RANGE = 4"), {}, "has no LOSS_RANGE"),
        (goal_evaluator(settings="DIFFERENCE_RANGE = 1"), {}, "has no LOSS_RANGE or DIFFERENCE_RANGE"),
        (goal_evaluator(settings="HANDLES_NON_FINITE = 1"), {}, "True or False"),
        (goal_evaluator(settings="HANDLES_NON_FINITE = not 0"), {}, "not a literal"),
        (b"x = 1\n" + goal_evaluator(), {}, "EVALUATOR_7` must be"),
        (f"{GOAL_DECLARATION}é{FUNCTION}".encode(), {}, "EVALUATOR_7` must be"),
        (f"{DECLARATION}\n{GOAL_DECLARATION}{FUNCTION}".encode(), {}, "declares both"),
        (f"{GOAL_DECLARATION}\n{DECLARATION}{FUNCTION}".encode(), {}, "declares both"),
        (f"{DECLARATION}\nimport random{FUNCTION}".encode(), {}, "with a goal"),
        (f"{LATER}{FUNCTION}".encode(), {}, "evaluator/8 needs a newer release"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_malformed_file_is_rejected_with_its_cause(raw, options, message):
    with pytest.raises(Invalid, match=message) as caught:
        prepare(raw, **options)
    assert caught.value.reason is Reason.BAD_EVALUATOR


def test_published_file_may_use_the_new_setting_as_a_variable():
    assert not prepare(f"{DECLARATION}\nHANDLES_NON_FINITE = [1]{FUNCTION}".encode()).handles_non_finite
