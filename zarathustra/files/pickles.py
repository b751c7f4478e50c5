"""Parses a pickle into plain data, without importing or calling anything that it names.

An unpickler with an allowlist is not enough for a checkpoint. It fails on every class that fills itself like a dict or
a list, and even its harmless calls, such as `bytearray(n)`, allocate whatever the file asks for.
"""

from dataclasses import dataclass, field
from pickletools import OpcodeInfo, genops, markobject
from typing import Any, Final

CONSTANTS: Final = {"NEWTRUE": True, "NEWFALSE": False}
CONTAINERS: Final = {"EMPTY_DICT": "dict", "EMPTY_LIST": "list", "EMPTY_SET": "set"}
UPDATES: Final = ("APPEND", "APPENDS", "ADDITEMS", "SETITEM", "SETITEMS", "BUILD")
STORED: Final = "stored"  # the name of a persistent id, which refers to data outside of the pickle


@dataclass(slots=True, eq=False)
class Pickled:
    """The description of an object: the dotted name of its class or factory, and what would be passed to it.

    `items` has a list's elements or, if `has_keys`, a mapping's keys and values in turn.
    """

    name: str
    arguments: tuple[Any, ...] = ()
    items: list[Any] = field(default_factory=list)
    has_keys: bool = False
    state: Any = None

    def list_pairs(self) -> list[tuple[Any, Any]]:
        return list(zip(self.items[::2], self.items[1::2], strict=True))


def parse_pickle(content: bytes | bytearray) -> Any:
    """Return a pickle's value as scalars, tuples and `Pickled`s, which may form cycles.

    Memory is proportional to the content's length. A damaged pickle can raise any exception.
    """
    stacks: list[list[Any]] = [[]]  # each MARK opens another one
    memo: dict[Any, Any] = {}
    for opcode, argument, _ in genops(content):
        if opcode.name == "MARK":
            stacks.append([])
        elif opcode.name.endswith(("PUT", "MEMOIZE")):
            memo[len(memo) if argument is None else argument] = stacks[-1][-1]
        elif opcode.name.endswith("GET"):
            stacks[-1].append(memo[argument])
        elif opcode.name in UPDATES:
            operands = _pop_operands(opcode, stacks, kept=1)
            _update(stacks[-1][-1], opcode.name, operands)
        elif opcode.name != "STOP":
            operands = _pop_operands(opcode, stacks, kept=0)
            if opcode.stack_after:
                stacks[-1].append(_build(opcode.name, argument, operands))
    return stacks[-1][-1]


def _pop_operands(opcode: OpcodeInfo, stacks: list[list[Any]], *, kept: int) -> list[Any]:
    if markobject in opcode.stack_before:
        return stacks.pop()
    return [stacks[-1].pop() for _ in opcode.stack_before[kept:]][::-1]


def _update(target: Pickled, opcode: str, operands: list[Any]) -> None:
    if opcode == "BUILD":
        [target.state] = operands
    else:
        target.items += operands
        target.has_keys = opcode.startswith("SET")


def _build(opcode: str, argument: Any, operands: list[Any]) -> Any:
    match opcode, operands:
        case "GLOBAL", _:
            return Pickled(argument.replace(" ", "."))
        case "STACK_GLOBAL", [str(module), str(name)]:
            return Pickled(f"{module[:100]}.{name[:100]}")  # a pickle can refer to one long text many times
        case "REDUCE" | "NEWOBJ" | "NEWOBJ_EX", [Pickled(name), tuple(arguments), *_]:
            return Pickled(name, arguments)
        case "BINPERSID", [tuple(arguments)]:
            return Pickled(STORED, arguments)
        case _ if opcode in CONTAINERS:
            return Pickled(CONTAINERS[opcode])
        case _ if "TUPLE" in opcode:
            return tuple(operands)
    return CONSTANTS.get(opcode, argument)
