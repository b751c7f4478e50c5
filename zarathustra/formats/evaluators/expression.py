"""Parser for an evaluator's target: an arithmetic expression over input and label columns.

    comparison := sum (("<" | "<=" | ">" | ">=") sum)?           1 where true, else 0
    sum        := product (("+" | "-") product)*
    product    := unary (("*" | "/") unary)*
    unary      := "-" unary | power
    power      := atom ("**" integer)?                           0 to 16, by multiplication
    atom       := number | name ("[" integer "]")? | function "(" comparison ("," comparison)* ")" | "(" comparison ")"

A name refers to an input, whose flattened features are its columns; `x[2]` is the third one. Two operands must have the
same number of columns, or one of them must be a single column or a number, so nothing broadcasts by accident. Operators
are single IEEE operations, and like the functions in `elementwise` they are bit-identical on every machine.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from re import compile as compile_pattern

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.sums import sum_columns
from zarathustra.formats.evaluators.elementwise import TARGET_FUNCTIONS, Function

MAX_LENGTH = 1024  # characters; this bounds the operations, and so the time per sample
MAX_DEPTH = 32  # of nesting: each level takes a few Python frames
MAX_EXPONENT = 16
MAX_INDEX = 65_535

Columns = NDArray[np.float64]  # samples × columns
Environment = Mapping[str, Columns]
Evaluate = Callable[[Environment], Columns]

_TOKEN = compile_pattern(
    r"\s*(?:(?P<number>[0-9]{1,17}(?:\.[0-9]{1,17})?(?:e-?[0-9]{1,3})?)|(?P<name>[A-Za-z_][A-Za-z0-9_]{0,63})"
    r"|(?P<symbol>\*\*|<=|>=|[-+*/<>()\[\],]))"
)

_COMPARISONS: Mapping[str, Callable[[Columns, Columns], NDArray[np.bool_]]] = {
    "<": np.less,
    "<=": np.less_equal,
    ">": np.greater,
    ">=": np.greater_equal,
}
_PAIR_FUNCTIONS = ("min", "max")  # take two arguments; all others take one


@dataclass(frozen=True)
class Expression:
    """A parsed target expression. `operations` counts its steps, to estimate its compute cost."""

    names: frozenset[str]
    operations: int
    _evaluate: Evaluate

    def evaluate(self, environment: Environment) -> Columns:
        """Compute the target of every sample. Values may be infinite or NaN.

        Raises Invalid(BAD_EVALUATOR) if columns do not fit.
        """
        with np.errstate(all="ignore"):
            return self._evaluate(environment)


def parse_expression(text: str, functions: Mapping[str, Function] = TARGET_FUNCTIONS) -> Expression:
    """Parse an expression that may call `functions`, and `sum`. Raises Invalid(BAD_EVALUATOR)."""
    if len(text) > MAX_LENGTH:
        raise _invalid("target is too long", limit=MAX_LENGTH)
    parser = _Parser(_tokenize(text), functions)
    evaluate = parser.parse_comparison()
    parser.expect_end()
    return Expression(frozenset(parser.names), parser.operations, evaluate)


def build_constant(value: float) -> Expression:
    """Return the expression that has this value for every sample."""
    return Expression(frozenset(), 0, lambda _: np.full((1, 1), value))


def _tokenize(text: str) -> list[tuple[str, str]]:
    """Split an arithmetic expression into lexical tokens, and return each as (kind, text)."""
    tokens: list[tuple[str, str]] = []
    position, end = 0, len(text.rstrip())
    while position < end:
        match = _TOKEN.match(text, position)
        if match is None or match.lastgroup is None:
            raise _invalid("target has an unknown symbol", position=position)
        tokens.append((match.lastgroup, match[match.lastgroup]))
        position = match.end()
    return tokens


class _Parser:
    """A recursive-descent parser. It keeps the position, the depth, the names and the number of operations."""

    def __init__(self, tokens: list[tuple[str, str]], functions: Mapping[str, Function]) -> None:
        self._tokens = tokens
        self._functions = functions
        self._position = 0
        self._depth = 0
        self.names: set[str] = set()
        self.operations = 0

    def parse_comparison(self) -> Evaluate:
        self._depth += 1
        if self._depth > MAX_DEPTH:
            raise _invalid("target nests too deeply", limit=MAX_DEPTH)
        left = self._parse_sum()
        symbol = self._accept_token(*_COMPARISONS)
        if symbol is not None:
            compare = _COMPARISONS[symbol]
            left = self._compile_binary(lambda a, b: compare(a, b).astype(np.float64), left, self._parse_sum())
        self._depth -= 1
        return left

    def expect_end(self) -> None:
        if self._position != len(self._tokens):
            raise _invalid("target continues after its end", token=self._tokens[self._position][1])

    def _parse_sum(self) -> Evaluate:
        left = self._parse_product()
        while symbol := self._accept_token("+", "-"):
            left = self._compile_binary(np.add if symbol == "+" else np.subtract, left, self._parse_product())
        return left

    def _parse_product(self) -> Evaluate:
        left = self._parse_unary()
        while symbol := self._accept_token("*", "/"):
            left = self._compile_binary(np.multiply if symbol == "*" else np.divide, left, self._parse_unary())
        return left

    def _parse_unary(self) -> Evaluate:
        signs = 0
        while self._accept_token("-"):
            signs += 1
        operand = self._parse_power()
        return self._compile_unary(np.negative, operand) if signs % 2 else operand

    def _parse_power(self) -> Evaluate:
        base = self._parse_atom()
        if not self._accept_token("**"):
            return base
        exponent = self._take_integer(MAX_EXPONENT)
        self.operations += exponent
        return lambda environment: _integer_power(base(environment), exponent)

    def _parse_atom(self) -> Evaluate:
        kind, text = self._next()
        if kind == "number":
            return self._parse_number(text)
        if kind == "name":
            return self._parse_call(text) if self._accept_token("(") else self._parse_input(text)
        if text == "(":
            inner = self.parse_comparison()
            self._expect(")")
            return inner
        raise _invalid("target lacks an operand", token=text)

    def _parse_number(self, text: str) -> Evaluate:
        value = np.array([[float(text)]])  # one sample, one column: combines with any columns
        self.operations += 1
        return lambda _: value

    def _parse_input(self, name: str) -> Evaluate:
        self.names.add(name)
        self.operations += 1
        if not self._accept_token("["):
            return lambda environment: environment[name]
        index = self._take_integer(MAX_INDEX)
        self._expect("]")
        return lambda environment: _get_column(environment[name], index)

    def _parse_call(self, function: str) -> Evaluate:
        arguments = [self.parse_comparison()]
        while self._accept_token(","):
            arguments.append(self.parse_comparison())
        self._expect(")")

        arity = 2 if function in _PAIR_FUNCTIONS else 1
        if function in self._functions and len(arguments) == arity:
            build = self._compile_binary if function in _PAIR_FUNCTIONS else self._compile_unary
            return build(self._functions[function], *arguments)
        if function == "sum" and len(arguments) == 1:
            return self._compile_unary(sum_columns, arguments[0])
        raise _invalid("target calls an unknown function", function=function, arguments=len(arguments))

    def _compile_unary(self, function: Callable[[Columns], Columns], operand: Evaluate) -> Evaluate:
        self.operations += 1
        return lambda environment: function(operand(environment))

    def _compile_binary(
        self, function: Callable[[Columns, Columns], Columns], left: Evaluate, right: Evaluate
    ) -> Evaluate:
        self.operations += 1
        return lambda environment: function(*_check_broadcastable(left(environment), right(environment)))

    def _next(self) -> tuple[str, str]:
        if self._position == len(self._tokens):
            raise _invalid("target ends too early")
        self._position += 1
        return self._tokens[self._position - 1]

    def _accept_token(self, *symbols: str) -> str | None:
        """Consume and return the next token if it is one of `symbols`. Otherwise return None."""
        if self._position < len(self._tokens) and self._tokens[self._position][1] in symbols:
            return self._next()[1]
        return None

    def _expect(self, symbol: str) -> None:
        if self._accept_token(symbol) is None:
            raise _invalid("target lacks a symbol", symbol=symbol)

    def _take_integer(self, high: int) -> int:
        _, text = self._next()
        if not text.isdigit() or int(text) > high:
            raise _invalid("target needs a small integer", token=text, high=high)
        return int(text)


def _check_broadcastable(left: Columns, right: Columns) -> tuple[Columns, Columns]:
    if left.shape[1] != right.shape[1] and 1 not in (left.shape[1], right.shape[1]):
        raise _invalid("columns do not fit", left=left.shape[1], right=right.shape[1])
    return left, right


def _get_column(columns: Columns, index: int) -> Columns:
    if index >= columns.shape[1]:
        raise _invalid("input has no such feature", index=index, features=columns.shape[1])
    return columns[:, index : index + 1]


def _integer_power(base: Columns, exponent: int) -> Columns:
    """Raise to an integer power by repeated multiplication, because libm's pow differs between machines."""
    result = np.ones_like(base)
    for _ in range(exponent):
        result = result * base
    return result


def _invalid(message: str, **details: object) -> Invalid:
    return Invalid(Reason.BAD_EVALUATOR, message, **details)
