"""Loads a service's settings from environment variables into a frozen dataclass.

The field `data_dir` is read from DATA_DIR or ZARATHUSTRA_DATA_DIR, and is optional if it has a default. A `Secret`
field is read from the file at NAME_FILE, or from NAME, and its repr is `***`. All problems are reported at once.

Whitespace and one pair of quotes around a value are stripped, because Windows line endings and `docker run --env-file`
leave them in. Passwords lose only their line ending.

Every field is declared with `setting`, whose description `make generate` copies into the reference pages.

A variable whose name nearly matches a setting is rejected as a typo. Other variables are ignored: they may belong to
the system, to another service, or to a newer release that was rolled back.
"""

import dataclasses
import math
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, get_type_hints, overload

from zarathustra.bus.kafka.access import Mechanism, Protocol
from zarathustra.core.config_files import decode_secret, is_quoted, unquote
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, validate_length
from zarathustra.core.unknown_keys import NEARLY_THE_SAME, find_intended_key

MEANING = "meaning"  # the key in a field's metadata
PREFIX = "ZARATHUSTRA_"


@dataclasses.dataclass(frozen=True, repr=False)
class Secret:
    """A string that prints as `***`, so that it cannot leak into logs. `reveal` returns the real value."""

    _value: str

    def reveal(self) -> str:
        return self._value

    def reveal_list(self) -> tuple[str, ...]:
        """Return the items of a comma-separated secret, such as URLs that contain API keys."""
        return _parse_list(self._value)

    def __repr__(self) -> str:
        return "***"


@overload
def setting(meaning: str) -> Any: ...
@overload
def setting[T](meaning: str, *, default: T) -> T: ...
def setting(meaning: str, *, default: Any = dataclasses.MISSING) -> Any:
    """Declare a field of a settings class. `meaning` is its description for operators, without a full stop."""
    return dataclasses.field(default=default, metadata={MEANING: meaning})


def load_settings[T](settings_class: type[T], environ: Mapping[str, str]) -> T:
    """Load an instance of `settings_class` from the environment variables in `environ`.

    Raises Invalid(BAD_SETTING) listing every missing, malformed or misspelt variable, and the problems returned by the
    `list_contradictions` methods of the class and its bases.
    """
    hints = get_type_hints(settings_class)
    variables, problems = _collect_known_variables(list_variables(settings_class), environ)
    values: dict[str, Any] = {}
    for field in _fields_of(settings_class):
        variable = field.name.upper()
        try:
            text = _read_text(variable, hints[field.name], variables)
            if text is not None:
                values[field.name] = _PARSERS[hints[field.name]](text)
            elif _is_required(field):
                problems.append(f"{variable} is missing")
        except (ValueError, OSError, Invalid) as error:
            problems.append(f"{variable} cannot be read: {error}")
    required = [field.name for field in _fields_of(settings_class) if _is_required(field)]
    settings = settings_class(**{**dict.fromkeys(required), **values})
    problems += _list_contradictions(settings)
    if problems:
        raise Invalid(Reason.BAD_SETTING, "; ".join(problems))
    return settings


def collect_errors(build: Callable[[], object]) -> list[str]:
    """Call `build`, and return a list with its error message if it raises Invalid, or an empty list."""
    try:
        build()
    except Invalid as error:
        return [error.message]
    return []


def list_variables(settings_class: type[object]) -> frozenset[str]:
    """Return the names of all environment variables that a settings class reads, without the prefix."""
    hints = get_type_hints(settings_class)
    names = {field.name.upper(): hints[field.name] for field in _fields_of(settings_class)}
    return frozenset(names) | {f"{name}_FILE" for name, kind in names.items() if kind in _SECRETS}


def list_unknown(settings_class: type[object], environ: Mapping[str, str]) -> list[str]:
    """Return the ZARATHUSTRA_ variables that are not settings of this service."""
    known = list_variables(settings_class)
    return sorted(name for name in environ if name.startswith(PREFIX) and name.removeprefix(PREFIX) not in known)


def public_fields(settings: object) -> dict[str, str]:
    """Return all settings as strings for the startup log, with secrets masked as `***`."""
    return {field.name: str(getattr(settings, field.name)) for field in _fields_of(type(settings))}


def _fields_of(settings_class: type[object]) -> "tuple[dataclasses.Field[Any], ...]":
    return dataclasses.fields(settings_class)  # type: ignore[arg-type]  # callers pass dataclasses


def _collect_known_variables(known: frozenset[str], environ: Mapping[str, str]) -> tuple[dict[str, str], list[str]]:
    """Return the known variables without their prefix, and error messages for duplicate or misspelt names."""
    taken: dict[str, str] = {}
    problems: list[str] = []
    for name, text in sorted(environ.items()):
        variable = name.removeprefix(PREFIX)
        if variable in known:
            if taken.setdefault(variable, text) != text:
                problems.append(f"{variable} is given twice, with and without {PREFIX}")
        elif meant := find_intended_key(variable, known, alike=NEARLY_THE_SAME):
            problems.append(f"{name} is not a setting of this service (did you mean {meant}?)")
    return taken, problems


def _read_text(variable: str, kind: Any, variables: Mapping[str, str]) -> str | None:
    """Return the variable's text, or None if it is missing or empty: compose files leave unset variables empty."""
    file = unquote(variables.get(f"{variable}_FILE", "")) if kind in _SECRETS else ""
    is_password = kind in _SECRETS and variable.endswith("PASSWORD")
    if file:
        secret = decode_secret(_parse_path(file).read_bytes())
        return (secret if is_password else unquote(secret)) or None
    text = variables.get(variable, "")
    return (_read_password(variable, text) if is_password else unquote(text)) or None


def _read_password(variable: str, text: str) -> str:
    """Return a password from an environment variable, without its line ending.

    A password in quotes raises ValueError, because it is unclear whether the quotes are part of the password.
    """
    password = text.strip("\r\n")
    if not is_quoted(password.strip()):
        return password
    if password.strip()[1:-1]:
        raise ValueError(f"the password is in quotes: remove them, or use {variable}_FILE if they are part of it")
    return ""


def _list_contradictions(settings: object) -> list[str]:
    classes = [each for each in type(settings).__mro__ if "list_contradictions" in vars(each)]
    return [problem for each in classes for problem in vars(each)["list_contradictions"](settings)]


def _is_required(field: "dataclasses.Field[Any]") -> bool:
    return field.default is dataclasses.MISSING


def _parse_text(text: str) -> str:
    """Reject invisible characters, such as a zero-width space that was pasted along with the value."""
    if not text.isprintable():
        raise ValueError(f"has an invisible character: {text!a}")
    return text


def _parse_path(text: str) -> Path:
    return Path(_parse_text(text))


def _parse_bool(text: str) -> bool:
    try:
        return {"true": True, "false": False}[text.lower()]
    except KeyError:
        raise ValueError("expected true or false") from None


def _parse_float(text: str) -> float:
    """Parse a finite float. Infinity and NaN are rejected, because they would break timeouts."""
    number = float(text)
    if not math.isfinite(number):
        raise ValueError("expected a finite number")
    return number


def _parse_list(text: str) -> tuple[str, ...]:
    return tuple(item.strip() for item in text.split(",") if item.strip())


def _parse_address(text: str) -> Address:
    value = bytes.fromhex(text.lower().removeprefix("0x"))
    validate_length("address", value, 20)
    return Address(value)


def _parse_addresses(text: str) -> tuple[Address, ...]:
    return tuple(_parse_address(item) for item in _parse_list(text))


_SECRETS = (Secret, Secret | None)
_PARSERS: Mapping[Any, Callable[[str], Any]] = {
    str: _parse_text,
    int: int,
    float: _parse_float,
    bool: _parse_bool,
    Path: _parse_path,
    tuple[str, ...]: _parse_list,
    Secret: Secret,
    Address: _parse_address,
    tuple[Address, ...]: _parse_addresses,
    Protocol: Protocol,
    Mechanism | None: Mechanism,
    str | None: _parse_text,
    int | None: int,
    Path | None: _parse_path,
    Secret | None: Secret,
}
