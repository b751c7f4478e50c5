"""Tests for parsing and evaluating the expression language that defines targets."""

import math

import numpy as np
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators.expression import MAX_DEPTH, MAX_LENGTH, parse_expression

X = np.array([[3.0, -2.0], [0.5, 4.0]])
T = np.array([[2.0], [-1.0]])
ENVIRONMENT = {"x": X, "t": T}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("t*t", [[4], [1]]),
        ("1 + 2 * 3", [[7]]),
        ("(1 + 2) * 3", [[9]]),
        ("2 - 3 - 4", [[-5]]),
        ("8 / 4 / 2", [[1]]),
        ("-t**2", [[-4], [-1]]),
        ("(-t)**2", [[4], [1]]),
        ("--t", [[2], [-1]]),
        ("t**0", [[1], [1]]),
        ("1.5e2 + 1e-1", [[150.1]]),
        ("x[1]", [[-2], [4]]),
        ("x + t", [[5, 0], [-0.5, 3]]),
        ("x + x", [[6, -4], [1, 8]]),
        ("(t - 1)**16", [[1], [65_536]]),
        ("x < 1", [[0, 1], [1, 0]]),
        ("x[0] >= 3", [[1], [0]]),
        ("t <= -1", [[0], [1]]),
        ("t > -1", [[1], [0]]),
        ("sum(x)", [[1], [4.5]]),
        ("min(x[0], x[1])", [[-2], [0.5]]),
        ("max(t, 0)", [[2], [0]]),
        ("abs(t) + floor(2.5) + sqrt(16)", [[8], [7]]),
        ("sin(t) + cos(0)", [[math.sin(2) + 1], [math.sin(-1) + 1]]),
        ("exp(log(5)) + tanh(0)", [[5]]),
    ],
)
def test_expression_evaluates_like_ordinary_arithmetic(text: str, expected: list[list[float]]) -> None:
    np.testing.assert_allclose(parse_expression(text).evaluate(ENVIRONMENT), expected, rtol=1e-14)


@pytest.mark.parametrize(
    "text",
    [
        "", " ", "x +", "* x", "x y", "x x", "(x", "x)", "x[", "x[0", "x[-1]", "x[1.0]", "x[99999999]", "x**-1",
        "x**17", "x**t", "x**0.5", "1..2", "x.shape", "x if x else x", "lambda: x", "__import__('os')", "eval(1)",
        "exp(x, t)", "min(x)", "sum()", "x = 1", "x; t", "'x'", "x @ t", "x < t < 1", "0x10", "1e9999", "é", "x\x00",
        "open(0)", "*", "x + )", "[x)", "exp(x", "pow(x, t)", "sum(x, t)",
        "(" * (MAX_DEPTH + 1) + "x" + ")" * (MAX_DEPTH + 1), "x" * (MAX_LENGTH + 1),
    ],
)  # fmt: skip
def test_expression_outside_the_grammar_is_rejected(text: str) -> None:
    with pytest.raises(Invalid, match=r"^bad_evaluator:"):
        parse_expression(text)


def test_expression_limits_are_inclusive() -> None:
    parse_expression("x".ljust(MAX_LENGTH))
    parse_expression("(" * (MAX_DEPTH - 1) + "x" + ")" * (MAX_DEPTH - 1))
    parse_expression("+".join(["(x)"] * (MAX_DEPTH + 1)))  # sibling brackets add no depth
    with pytest.raises(Invalid):
        parse_expression("x".ljust(MAX_LENGTH + 1))


@pytest.mark.parametrize(
    ("text", "operations"), [("x", 1), ("2", 1), ("-x", 2), ("x * 2 + exp(t)**3", 9), ("x < t", 3)]
)
def test_every_operation_counts_towards_the_cost(text: str, operations: int) -> None:
    """An operation missing from the cost estimate would let a task exceed its work budget."""
    assert parse_expression(text).operations == operations


def test_parsed_expression_lists_its_input_names() -> None:
    assert parse_expression("x[0] + max(t, 1)").names == {"x", "t"}


def test_longest_chain_evaluates_without_a_stack_overflow() -> None:
    text = "+".join(["t"] * (MAX_LENGTH // 2))
    expression = parse_expression(text)
    assert expression.operations == 2 * (MAX_LENGTH // 2) - 1
    np.testing.assert_array_equal(expression.evaluate(ENVIRONMENT), T * (MAX_LENGTH // 2))


def test_incompatible_column_counts_are_rejected() -> None:
    environment = {"x": np.zeros((2, 3)), "t": np.zeros((2, 2))}
    with pytest.raises(Invalid):
        parse_expression("x + t").evaluate(environment)


def test_missing_feature_is_rejected() -> None:
    with pytest.raises(Invalid):
        parse_expression("x[2]").evaluate(ENVIRONMENT)
