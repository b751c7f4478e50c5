"""Generates `docs/reference/ops.md`: the ops of `architecture/1`, and those that only open architectures have."""

import inspect
import re
from collections.abc import Iterable, Mapping, Sequence

from tools.pages.markdown import build_list, build_page, build_paragraph, build_table, quote
from zarathustra.formats.ops import costs, prices
from zarathustra.formats.ops.open_ops import ARCHITECTURE_3_OPERATIONS, NEW_OPERATIONS
from zarathustra.formats.ops.operations import (
    MAX_DIMENSION,
    MAX_RANK,
    OPERATIONS,
    ArgumentKind,
    Dimensions,
    Flag,
    Integer,
    Number,
    Operation,
    PerAxis,
)

PROTOCOL = """\
**These ops are part of the protocol.** Operators that do not know an op conclude EVALUATOR_FAILED where others score.
So all of them upgrade before a project uses a new one, and none is ever changed or removed. `docs/architecture.md`
lists the files to touch.
"""
NOTATION = """\
Shapes are those of one sample, without the batch; dimension 1 is its first. `*name` stands for any number of
dimensions, `*kernel` for d times `kernel_size`. An argument is an integer from 1 to {size:,} unless another range
follows; `name=value` may be missing. In formulas n are the elements of one input, m those of the output, c the
inputs, d the dimensions of space. Tensors are float32; one that is *not trained* is no parameter. What does not fit
is refused with `bad_shape`; an op that makes more than {growth} times the positions in space that it gets, with
`too_expensive`.
"""
WORK = """\
*Work* is time on a core: 1 is one FLOP of a large float64 matrix product there. *Elements* are those of inputs,
output and workspace, which is held only while the op runs; *stored* ones are those of tensors. *Steps* are the places
of a kernel, or the positions of a sequence. Where an op does not say more, it has no FLOPs, no workspace, one call
and no sample calls. These are the prices of the legacy engines;
[the specification](../spec/evaluation.md#work) has those of `float32`.
"""
OPEN_ONLY = """\
The ops from here on exist only in the models of [open architectures](../spec/formats.md#open-architectures), on the
engine `float32`. Some of their tensors hold integers.
"""
THIRD_ONLY = """\
Only an open architecture of this format can list the following ops. An argument *per axis* is a list with a value for
each of the one or two dimensions of space.
"""
ENGINES = ("engine", "work of a sample", "and of a batch")
RULES = ("takes", "gives", "stores", "flops", "workspace", "calls", "sample_calls")

Group = Mapping[str, Operation]


def build_ops() -> str:
    """Build the page of all ops and their costs."""
    blocks = [
        build_paragraph(PROTOCOL),
        build_paragraph(NOTATION.format(size=MAX_DIMENSION, growth=costs.MAX_GROWTH)),
        "## What an op costs",
        build_paragraph(WORK),
        _build_engines(),
        _list_prices(),
    ]
    blocks += [*_build_sections(OPERATIONS, "##"), "## Ops of open architectures", build_paragraph(OPEN_ONLY)]
    blocks += [*_build_sections(NEW_OPERATIONS, "###"), "## Ops of `architecture/3`", build_paragraph(THIRD_ONLY)]
    blocks += _build_sections(ARCHITECTURE_3_OPERATIONS, "###")
    return build_page("Ops", "`zarathustra/formats/ops`", *blocks)


def _build_sections(operations: Group, heading: str) -> Iterable[str]:
    for group in _group_ops(operations):
        yield from (f"{heading} {', '.join(group)}", build_list(_describe(group)))


def _build_engines() -> str:
    pinned = f"FLOPs + {costs.ELEMENT_WORK} × elements + {costs.SAMPLE_CALL_WORK:,} × sample calls"
    pinned_batch = f"{costs.CALL_WORK:,} × calls + {costs.STORED_WORK} × stored"
    exact = ("`exact`", "FLOPs + A × elements", f"B + C × steps + {prices.STORED_WORK} × stored")
    return build_table(ENGINES, [exact, ("`cpu`, `cuda`", pinned, pinned_batch)])


def _list_prices() -> str:
    """List the exact engines' cost coefficients, each with the ops that share them."""
    ops: dict[prices.OpPrice, list[str]] = {}
    for name, operation in OPERATIONS.items():
        ops.setdefault(operation.price, []).append(name)
    return build_list(f"{_describe_price(price)}: {', '.join(names)}" for price, names in ops.items())


def _describe_price(price: prices.OpPrice) -> str:
    return f"A {price.element}, B {price.run:,}" + (f", C {price.step:,}" if price.step else "")


def parse_closed_form(name: str, operation: Operation) -> Mapping[str, str]:
    """Parse the formulas that end the docstring of an op's measure. Raises ValueError if any is missing or unknown."""
    formulas = (inspect.getdoc(operation.measure) or "").split("\n\n")[-1]
    lines = re.sub(r"\n\s+(?!\w+: )", " ", formulas).split("\n")
    rules = dict(line.partition(": ")[::2] for line in lines)
    if not {"takes", "gives", "flops"} <= rules.keys() or not rules.keys() <= set(RULES):
        raise ValueError(f"{name}: the docstring of its measure must have the lines {', '.join(RULES)}, not {lines}")
    return rules


def _group_ops(operations: Group) -> Iterable[Group]:
    """Group the ops that have the same formulas."""
    groups: dict[tuple[tuple[str, str], ...], dict[str, Operation]] = {}
    for name, operation in operations.items():
        groups.setdefault(tuple(parse_closed_form(name, operation).items()), {})[name] = operation
    return groups.values()


def _describe(group: Group) -> list[str]:
    first = next(iter(group))
    rules = parse_closed_form(first, group[first])
    shared = {key: kind for key, kind in group[first].arguments.items() if _is_shared(key, kind, group)}
    return [
        *(_describe_op(name, operation, shared, is_alone=len(group) == 1) for name, operation in group.items()),
        *_list_arguments("arguments ", shared),
        _describe_shapes(rules),
        *_describe_tensors(rules.get("stores", "")),
        *_describe_cost(rules),
    ]


def _is_shared(key: str, kind: ArgumentKind, group: Group) -> bool:
    return all(operation.arguments.get(key) == kind for operation in group.values())


def _describe_op(name: str, operation: Operation, shared: Mapping[str, ArgumentKind], *, is_alone: bool) -> str:
    own = {key: kind for key, kind in operation.arguments.items() if key not in shared}
    computes = operation.meaning if is_alone else f"{quote(name)}: {operation.meaning}"
    # An op of two or three inputs says itself which they are.
    inputs = [f"2 to {operation.max_inputs} inputs"] if operation.max_inputs > 3 else []
    engine = ["bit-exact engines only"] if operation.needs_bit_exact_engine and name in OPERATIONS else []
    return "; ".join([computes, *inputs, *_list_arguments("with ", own), *engine])


def _list_arguments(title: str, arguments: Mapping[str, ArgumentKind]) -> list[str]:
    """Describe an op's arguments, as a list of one text; empty if it has none."""
    return [title + ", ".join(_describe_argument(key, kind) for key, kind in arguments.items())] if arguments else []


def _describe_argument(key: str, kind: ArgumentKind) -> str:
    match kind:
        case Integer(low, high, default):
            literal = quote(key if default is None else f"{key}={default}")
            return literal if (low, high) == (1, MAX_DIMENSION) else f"{literal} ({low}…{high:,})"
        case Number(low, high, default):
            return f"{quote(f'{key}={default:g}')} ({low:g}…{high:g})"
        case Flag(default):
            return quote(f"{key}={str(default).lower()}")
        case PerAxis(low):
            return f"{quote(key)} (per axis{'' if low else ', from 0'})"
        case Dimensions():
            return f"{quote(key)} (1 to {MAX_RANK - 1} sizes)"


def _describe_shapes(rules: Mapping[str, str]) -> str:
    takes, gives = _quote_formula(rules["takes"]), _quote_formula(rules["gives"])
    keeps_shape = f"{takes},".startswith(f"{gives},")
    return f"takes and gives {takes}" if keeps_shape else f"takes {takes}; gives {gives}"


def _describe_tensors(rule: str) -> list[str]:
    """Describe an op's stored tensors, grouped by shape, as a list of one text; empty if it has none."""
    names: dict[str, list[str]] = {}
    for tensor in filter(None, rule.split("; ")):
        name, _, shape = tensor.partition(" ")
        names.setdefault(shape, []).append(quote(name))
    stored = [f"{', '.join(same)} {_quote_formula(shape)}" for shape, same in names.items()]
    return [f"tensors {'; '.join(stored)}"] if stored else []


def _describe_cost(rules: Mapping[str, str]) -> Sequence[str]:
    """Describe an op's cost, as a list of one text; empty for an op that only moves or reshapes data."""
    titles = {"flops": "FLOPs", "workspace": "workspace", "calls": "calls", "sample_calls": "sample calls"}
    stated = [f"{title} {_quote_code(rules[rule])}" for rule, title in titles.items() if rules.get(rule, "0") != "0"]
    return ["; ".join(stated)] if stated else []


def _quote_formula(rule: str) -> str:
    """Format the parenthesized formula at the start of a rule as code."""
    if not rule.startswith("("):
        return rule
    depth = 0
    for end, letter in enumerate(rule, start=1):
        if letter == "(":
            depth += 1
        elif letter == ")":
            depth -= 1
        if depth == 0:
            return _quote_code(rule[:end]) + rule[end:]
    raise ValueError(f"a bracket is open in {rule}")


def _quote_code(formula: str) -> str:
    """Format a formula as code, without spaces around products so that the sums stand out."""
    return quote(re.sub(r" (\*\*|\*|//) ", r"\1", formula))
