"""Loads the contracts' ABIs, and maps calls, results, events and errors to and from our dataclasses.

The ABI's camelCase names become snake_case fields: the event `TaskOpened(taskId, …)` is the dataclass
`core.events.TaskOpened(task_id, …)`. One decoder therefore handles every event and struct, and a golden test
checks that the names match. Such an event dataclass is called a *fact*. eth_abi does the encoding itself.
"""

import dataclasses
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from functools import cache, cached_property
from importlib import resources
from itertools import product
from typing import Any, Final, get_args, get_type_hints

from zarathustra.chain.codec import CodecError, decode, encode
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import Fact
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address

GOVERNANCE: Final = "AvsGovernance"
ATTESTATION_CENTER: Final = "AttestationCenter"
AVS_LOGIC: Final = "AvsLogic"
MODEL_SUBMISSION: Final = "ModelSubmission"
HOLDOUT: Final = "Holdout"  # releases before 0.3.0 do not have it
ADMINISTRATION: Final = "Administration"
TIMELOCK: Final = "Timelock"
EIGENLAYER_ADAPTER: Final = "EigenLayerAdapter"  # optional, and not in the deployment file
PROJECT_DESK: Final = "ProjectDesk"  # ModelSubmission runs its code; in the deployment file from 0.4.0 on
OFFER_DESK: Final = "OfferDesk"  # ModelSubmission runs its code too, from 0.12.0 on
HOLDOUT_DESK: Final = "HoldoutDesk"  # Holdout runs its code from 0.5.0 on; in the deployment file from 0.6.0 on
DEPLOYMENT_FACTORY: Final = "DeploymentFactory"  # creates the others, and has no role afterwards
GATEWAYS: Final = "Gateways"  # belongs to no release: it can be added to any deployment
OPERATOR_KEYS: Final = "OperatorKeys"  # likewise; operators need it before a market that seals models is admitted
CONTRACTS: Final = (
    GOVERNANCE,
    ATTESTATION_CENTER,
    AVS_LOGIC,
    MODEL_SUBMISSION,
    ADMINISTRATION,
    TIMELOCK,
    HOLDOUT,
)

NEWEST: Final = ""  # ABI subfolder of the current contracts; see `contract_releases` for older ones
_FOLDER: Final = resources.files("zarathustra.chain").joinpath("abi")

SELECTOR_LENGTH: Final = 4
WORD_LENGTH: Final = 32
FACT_CLASSES: Final[Mapping[str, type]] = {fact.__name__: fact for fact in get_args(Fact)}


@dataclasses.dataclass(frozen=True)
class Parameter:
    """An input or output in an ABI entry. For a struct, `components` are its fields in order."""

    name: str
    type: str
    components: tuple["Parameter", ...] = ()
    is_indexed: bool = False

    @cached_property
    def canonical_type(self) -> str:
        """The type as it appears in a function signature, where a struct is a tuple of its field types."""
        if not self.type.startswith("tuple"):
            return self.type
        return _tuple_type(self.components) + self.type.removeprefix("tuple")


@dataclasses.dataclass(frozen=True)
class Entry:
    """An ABI entry: a function, event or error with its parameters."""

    name: str
    inputs: tuple[Parameter, ...]
    outputs: tuple[Parameter, ...] = ()

    @cached_property
    def hash(self) -> bytes:
        """The Keccak hash of the signature: an event's first topic. Its first four bytes are the selector."""
        return keccak(f"{self.name}{_tuple_type(self.inputs)}".encode())

    @property
    def selector(self) -> bytes:
        return self.hash[:SELECTOR_LENGTH]


@dataclasses.dataclass(frozen=True)
class CodeTemplate:
    """A contract's runtime bytecode, with zeros where the constructor fills in immutable values."""

    code: bytes
    immutables: Mapping[str, Sequence[int]]  # byte offsets of each immutable, by name


@dataclasses.dataclass(frozen=True)
class Abi:
    """A contract's ABI and bytecode. Functions are keyed by name, events by topic, and errors by selector."""

    name: str
    functions: Mapping[str, Entry]
    events: Mapping[bytes, Entry]
    errors: Mapping[bytes, Entry]
    constructor_inputs: tuple[Parameter, ...]
    bytecode: bytes  # creation code
    template: CodeTemplate

    def get_event(self, name: str) -> Entry:
        """Return the event of that name. Raises KeyError."""
        return {entry.name: entry for entry in self.events.values()}[name]

    def find_event(self, name: str) -> Entry | None:
        """Return the event of that name, or None if this release of the contract has none."""
        return next((entry for entry in self.events.values() if entry.name == name), None)


@dataclasses.dataclass(frozen=True)
class Contract:
    """A contract's ABI and address."""

    abi: Abi
    address: Address


@dataclasses.dataclass(frozen=True)
class ContractError:
    """A decoded revert: the error's name and arguments, such as `WrongValue` and `(1, 2)`."""

    name: str
    arguments: str


@cache
def load_abi(name: str, folder: str = NEWEST) -> Abi:
    """Load a contract's bundled ABI file, with caching. Raises FileNotFoundError for an unknown contract."""
    source = _FOLDER.joinpath(folder, f"{name}.json")
    return parse_abi(name, json.loads(source.read_text(encoding="utf-8")))


def encode_probe(name: str, *arguments: object) -> bytes:
    """Encode the data of an `eth_call` without a recipient, which runs a constructor from `contracts/probes`."""
    probe = load_abi(name, "probes")
    return probe.bytecode + encode_arguments(probe.constructor_inputs, arguments)


def parse_abi(name: str, document: Mapping[str, Any]) -> Abi:
    """Parse a JSON document `{"abi": […], "bytecode": "0x…", "deployed": {…}}`. Only `abi` is required."""
    entries = document["abi"]
    bytecode = bytes.fromhex(document.get("bytecode", "").removeprefix("0x"))
    constructors = [entry for entry in entries if entry["type"] == "constructor"]
    return Abi(
        name=name,
        functions={entry.name: entry for entry in _parse_entries(entries, "function")},
        events={entry.hash: entry for entry in _parse_entries(entries, "event")},
        errors={entry.selector: entry for entry in _parse_entries(entries, "error")},
        constructor_inputs=_parse_parameters(constructors[0]["inputs"]) if constructors else (),
        bytecode=bytecode,
        template=_parse_template(bytecode, document.get("deployed", {"start": 0, "end": 0, "immutables": {}})),
    )


def encode_call(abi: Abi, function: str, *arguments: object) -> bytes:
    """Encode the calldata of a function. Pass a struct as a dataclass with the same field names.

    Raises Invalid(EARLIER_CONTRACTS) if this release of the contract does not have the function.
    """
    entry = abi.functions.get(function)
    if entry is None:
        raise Invalid(
            Reason.EARLIER_CONTRACTS, "this release of the contract does not have the function", function=function
        )
    return entry.selector + encode_arguments(entry.inputs, arguments)


def encode_arguments(parameters: Sequence[Parameter], arguments: Sequence[object]) -> bytes:
    """ABI-encode the arguments of a function or constructor. Raises ValueError if their number is wrong."""
    values = [_to_abi(parameter, argument) for parameter, argument in zip(parameters, arguments, strict=True)]
    return encode([parameter.canonical_type for parameter in parameters], values)


def decode_result(abi: Abi, function: str, data: bytes) -> tuple[Any, ...]:
    """Decode a function's return values, with structs as tuples. Raises Retry(RPC_ERROR) if they are malformed."""
    outputs = abi.functions[function].outputs
    return tuple(
        _from_abi(parameter, value, None) for parameter, value in zip(outputs, _decode(outputs, data), strict=True)
    )


def decode_struct[T](abi: Abi, function: str, data: bytes, value_class: type[T]) -> T:
    """Decode a function's single struct result into the dataclass `value_class`. Raises Retry(RPC_ERROR)."""
    outputs = abi.functions[function].outputs
    value: T = _from_abi(outputs[0], _decode(outputs, data)[0], value_class)
    return value


def decode_structs[T](abi: Abi, function: str, data: bytes, value_class: type[T]) -> tuple[T, ...]:
    """Decode a function's array of structs into instances of `value_class`. Raises Retry(RPC_ERROR)."""
    outputs = abi.functions[function].outputs
    return tuple(_build_dataclass(value_class, outputs[0].components, value) for value in _decode(outputs, data)[0])


def decode_fact(entry: Entry, topics: Sequence[bytes], data: bytes) -> Fact:
    """Decode a log of the event `entry` into the dataclass of the same name. Raises Retry(RPC_ERROR)."""
    fact: Fact = decode_fact_of(FACT_CLASSES[entry.name], entry, topics, data)
    return fact


def decode_fact_of[T](fact_class: type[T], entry: Entry, topics: Sequence[bytes], data: bytes) -> T:
    """Decode a log of the event `entry` into the dataclass `fact_class`. Raises Retry(RPC_ERROR)."""
    values = decode_event(entry, topics, data)
    fact: T = _build_dataclass(fact_class, entry.inputs, list(values.values()))
    return fact


def decode_event(entry: Entry, topics: Sequence[bytes], data: bytes) -> dict[str, Any]:
    """Decode a log of the event `entry` into a dict of its values, in ABI order. Raises Retry(RPC_ERROR)."""
    indexed = [parameter for parameter in entry.inputs if parameter.is_indexed]
    plain = [parameter for parameter in entry.inputs if not parameter.is_indexed]
    if len(topics) != len(indexed) + 1:
        raise Retry(Reason.RPC_ERROR, "log has the wrong number of topics", event=entry.name, topics=len(topics))

    values = dict(zip(plain, _decode(plain, data), strict=True))
    values |= dict(zip(indexed, _decode(indexed, b"".join(topics[1:])), strict=True))
    return {parameter.name: values[parameter] for parameter in entry.inputs}


def decode_call(abi: Abi, data: bytes) -> tuple[str, tuple[Any, ...]] | None:
    """Decode calldata into a function name and arguments. Return None if it matches no function of the contract."""
    selected = [entry for entry in abi.functions.values() if entry.selector == data[:SELECTOR_LENGTH]]
    if not selected:
        return None
    try:
        return selected[0].name, _decode(selected[0].inputs, data[SELECTOR_LENGTH:])
    except Retry:
        return None


def describe_revert(data: bytes) -> ContractError:
    """Decode revert data into an error name and arguments, using the ABIs of all our contracts. Never raises."""
    entry = _error_entries().get(data[:SELECTOR_LENGTH])
    if entry is None:
        return ContractError("UnknownError" if data else "EmptyRevert", "0x" + data[:36].hex() if data else "")
    try:
        values = _decode(entry.inputs, data[SELECTOR_LENGTH:])
    except Retry:
        return ContractError(entry.name, "undecodable")
    return ContractError(entry.name, "(" + ", ".join(map(_format_argument, values)) + ")")


@cache
def to_snake_case(name: str) -> str:
    """Convert camel case to snake case: `taskId` → `task_id`."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower()


# ---- parsing


def _parse_template(bytecode: bytes, deployed: Mapping[str, Any]) -> CodeTemplate:
    """Extract the runtime bytecode from the creation code."""
    return CodeTemplate(bytecode[deployed["start"] : deployed["end"]], deployed["immutables"])


def _parse_entries(entries: Iterable[Mapping[str, Any]], kind: str) -> list[Entry]:
    return [
        Entry(entry["name"], _parse_parameters(entry["inputs"]), _parse_parameters(entry.get("outputs", ())))
        for entry in entries
        if entry["type"] == kind
    ]


def _parse_parameters(items: Iterable[Mapping[str, Any]]) -> tuple[Parameter, ...]:
    return tuple(
        Parameter(
            name=item["name"],
            type=item["type"],
            components=_parse_parameters(item.get("components", ())),
            is_indexed=item.get("indexed", False),
        )
        for item in items
    )


def _tuple_type(parameters: Iterable[Parameter]) -> str:
    return "(" + ",".join(parameter.canonical_type for parameter in parameters) + ")"


@cache
def _error_entries() -> Mapping[bytes, Entry]:
    """Return the errors of every contract and release by selector, plus Solidity's `Error` and `Panic`."""
    builtin = (
        Entry("Error", (Parameter("message", "string"),)),
        Entry("Panic", (Parameter("code", "uint256"),)),
    )
    entries = {entry.selector: entry for entry in builtin}
    folders = [entry.name for entry in _FOLDER.iterdir() if entry.is_dir()]
    names = (*CONTRACTS, EIGENLAYER_ADAPTER, GATEWAYS, OPERATOR_KEYS, DEPLOYMENT_FACTORY)
    for name, folder in product(names, (*folders, NEWEST)):
        if _FOLDER.joinpath(folder, f"{name}.json").is_file():
            entries |= load_abi(name, folder).errors
    return entries


# ---- values


def _to_abi(parameter: Parameter, value: Any) -> Any:
    if dataclasses.is_dataclass(value):
        return tuple(
            _to_abi(component, getattr(value, to_snake_case(component.name))) for component in parameter.components
        )
    return [_to_abi(parameter, one) for one in value] if isinstance(value, list) else value


def _decode(parameters: Sequence[Parameter], data: bytes) -> tuple[Any, ...]:
    try:
        return decode([parameter.canonical_type for parameter in parameters], data)
    except CodecError as error:
        raise Retry(
            Reason.RPC_ERROR, "the node returned invalid ABI data", types=_tuple_type(parameters), error=str(error)
        ) from error


def _from_abi(parameter: Parameter, value: Any, hint: Any) -> Any:
    if parameter.type == "address":
        return bytes.fromhex(value.removeprefix("0x"))
    if dataclasses.is_dataclass(hint):
        return _build_dataclass(hint, parameter.components, value)
    return _convert_to_field_type(hint, value) if isinstance(hint, type) else value


def _convert_to_field_type(kind: type, value: Any) -> Any:
    """Convert a decoded value to a field's type, such as an enum. Raises Retry(RPC_ERROR) for an unknown member."""
    try:
        return kind(value)
    except ValueError as error:
        raise Retry(
            Reason.RPC_ERROR, "the node returned an unknown enum value", of=kind.__name__, value=value
        ) from error


def _build_dataclass(value_class: Any, parameters: Sequence[Parameter], values: Sequence[Any]) -> Any:
    hints = get_plain_hints(value_class)
    fields: dict[str, Any] = {}
    for parameter, value in zip(parameters, values, strict=True):
        name = to_snake_case(parameter.name)
        fields[name] = _from_abi(parameter, value, hints[name])
    return value_class(**fields)


@cache
def get_plain_hints(value_class: type) -> Mapping[str, Any]:
    """Return the field types of a dataclass, with each NewType replaced by its base type."""
    return {name: _plain_type(hint) for name, hint in get_type_hints(value_class).items()}


def _plain_type(hint: Any) -> Any:
    while hasattr(hint, "__supertype__"):
        hint = hint.__supertype__
    return hint


def _format_argument(value: Any) -> str:
    return "0x" + value.hex() if isinstance(value, bytes) else str(value)[:80]
