"""Deployment parameters: their defaults, validation, and TOML and JSON forms."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any, Final, get_type_hints

from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.config_files import decode_text, parse_toml
from zarathustra.core.errors import Invalid
from zarathustra.core.project import MAX_TASK_BLOCKS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_OPERATORS, ZERO_ADDRESS, Address, Bps, Wei

DAY_S: Final = 24 * 3_600
MAX_SLASH_BPS: Final = Bps(2_000)  # for conflicting votes and overturned verdicts; both caps match `Settings.sol`
MAX_REJECTION_BPS: Final = Bps(500)
EIGENLAYER_TABLE: Final = "eigenlayer"  # see `restaking.deploy`; the deployment file does not record it


@dataclass(frozen=True)
class TimelockParameters:
    """Parameters of the timelock that is deployed with the contracts and administers them."""

    proposers: tuple[Address, ...]  # may schedule and cancel operations
    executors: tuple[Address, ...]  # may execute operations after the delay; the zero address means anyone
    delay_s: int = 2 * DAY_S

    def __post_init__(self) -> None:
        if not self.proposers or not self.executors:
            raise ValueError("a timelock without proposers or executors can never act")


@dataclass(frozen=True)
class TokenParameters:
    """A token that projects may pay in from the start. Amounts are in its smallest unit."""

    address: Address
    min_fee: Wei
    prize_cap: Wei = Wei(0)  # on each project's reward pool; zero means no cap


@dataclass(frozen=True)
class DeploymentParameters:
    """The parameters chosen at deployment. `contracts/deployments/example.toml` explains each one."""

    admin: Address | TimelockParameters  # admits operators, sets parameters, grants roles; use an account only in tests
    guardian: Address  # may pause new work
    resolver: Address  # rules on disputes
    treasury: Address
    is_registration_open: bool = False  # if False, the admin must admit each operator
    admin_delay_s: int = 2 * DAY_S  # delay before a new admin can accept the role
    stake_token: Address = ZERO_ADDRESS  # the zero address means ETH
    min_stake: Wei = Wei(10**18)
    epoch_blocks: int = 7_200
    unbonding_blocks: int = 4 * MAX_TASK_BLOCKS
    activation_delay: int = 7_200
    min_operators: int = 3
    turn_blocks: int = 5
    guilty_slash_bps: Bps = Bps(100)
    conflict_slash_bps: Bps = Bps(1_000)
    overturned_slash_bps: Bps = Bps(1_000)
    max_pending: int = 16
    max_pending_per_account: int = 2
    open_timeout: int = 7_200
    min_attempt_blocks: int = 10
    min_dispute_blocks: int = 7_200
    max_dispute_blocks: int = 14_400
    resolve_blocks: int = 7_200
    dispute_bond: Wei = Wei(10**17)
    coin_min_fee: Wei = Wei(10**14)
    release_delay_s: int = 3_600  # from a competition's deadline until its test set can be released
    claim_time_s: int = 3 * DAY_S  # from the release until claims close
    turn_time_s: int = DAY_S  # time for the best claimant to submit its model
    cancel_time_s: int = DAY_S  # from a competition's opening until its owner can no longer cancel
    release_time_s: int = 7 * DAY_S  # from the deadline until an owner without a test set forfeits the guarantee
    idle_time_s: int = 90 * DAY_S  # how long a competition can be blocked before everything is refunded
    backstop_time_s: int = 365 * DAY_S  # the minimum time from the deadline to the project's end
    competition_attempt_blocks: int = 300
    competition_attempts: int = 24  # so a competition's task lasts a day
    # The initial state, which administrators can change. Deployment files do not record it, so comparisons ignore it.
    founders: tuple[Address, ...] = field(default=(), compare=False)  # operator owners that need not wait to join
    tokens: tuple[TokenParameters, ...] = field(default=(), compare=False)
    coin_prize_cap: Wei = field(default=Wei(0), compare=False)


ACCOUNTS: Final = ("guardian", "resolver", "treasury")
INITIAL_FIELDS: Final = ("founders", "tokens", "coin_prize_cap")
PLAIN_FIELDS: Final = tuple(
    item.name for item in fields(DeploymentParameters) if item.name not in {"admin", *ACCOUNTS, *INITIAL_FIELDS}
)
HOLDOUT_FIELDS: Final = ("release_delay_s", "claim_time_s", "turn_time_s")
GUARANTEE_FIELDS: Final = (
    "cancel_time_s",
    "release_time_s",
    "idle_time_s",
    "backstop_time_s",
    "competition_attempt_blocks",
    "competition_attempts",
)
MAX_ATTEMPTS: Final = 255
MAX_ATTEMPTS_BLOCKS: Final = MAX_TASK_BLOCKS - 2  # of all attempts together; a task's seed takes at least two blocks
_HINTS: Final = get_type_hints(DeploymentParameters)


def dump_plain_parameters(parameters: DeploymentParameters) -> dict[str, Any]:
    """Return the parameters other than the role holders as JSON values. Amounts in wei are decimal strings."""
    return {name: _dump_value(name, getattr(parameters, name)) for name in PLAIN_FIELDS}


def parse_plain_parameters(document: Mapping[str, Any]) -> dict[str, Any]:
    """Parse the parameters other than the role holders. Missing ones keep their defaults. Raises ValueError."""
    unknown = sorted(document.keys() - set(PLAIN_FIELDS))
    if unknown:
        raise ValueError(f"unknown parameters: {', '.join(unknown)}")
    return {name: _parse_value(name, value) for name, value in document.items()}


def load_parameters(path: Path) -> DeploymentParameters:
    """Load the parameters of a new deployment from a TOML file. Raises Invalid(BAD_SETTING)."""
    return load_toml(path, parse_parameters)


def load_toml[T](path: Path, parse: Callable[[Mapping[str, Any]], T]) -> T:
    """Read a TOML parameters file and pass it to `parse`. Raises Invalid(BAD_SETTING) on OSError or ValueError."""
    try:
        return parse(parse_toml(decode_text(path.read_bytes())))
    except (OSError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, "read parameters of a deployment", path=path, cause=error) from error


def parse_parameters(document: Mapping[str, Any]) -> DeploymentParameters:
    """Parse the parameters of a new deployment. They must have either a `timelock` table or an `admin` address.

    Raises ValueError for an unknown or missing key, a value of the wrong type, or a value that a contract would reject.
    """
    rest = {name: value for name, value in document.items() if name != EIGENLAYER_TABLE}
    missing = [name for name in ACCOUNTS if name not in rest]
    if missing:
        raise ValueError(f"missing accounts: {', '.join(missing)}")
    accounts: dict[str, Any] = {name: parse_account(name, rest.pop(name)) for name in ACCOUNTS}
    if ("timelock" in rest) == ("admin" in rest):
        raise ValueError("set exactly one of the table `timelock` and the address `admin`")
    admin = _parse_timelock(rest.pop("timelock")) if "timelock" in rest else parse_account("admin", rest.pop("admin"))
    parameters = DeploymentParameters(
        admin=admin,
        founders=parse_addresses("founders", rest.pop("founders", [])),
        tokens=_parse_tokens(rest.pop("tokens", [])),
        coin_prize_cap=_parse_amount("coin_prize_cap", rest.pop("coin_prize_cap", 0)),
        **accounts,
        **parse_plain_parameters(rest),
    )
    validate_parameters(parameters)
    return parameters


def validate_parameters(parameters: DeploymentParameters) -> None:
    """Raise ValueError for values that a constructor would reject, before any gas is spent on other contracts."""
    rules = {
        "min_stake must be 1 or more": parameters.min_stake >= 1,
        f"unbonding_blocks must be {2 * MAX_TASK_BLOCKS} or more": parameters.unbonding_blocks >= 2 * MAX_TASK_BLOCKS,
        f"min_operators must be 1 to {MAX_OPERATORS}": 1 <= parameters.min_operators <= MAX_OPERATORS,
        f"founders must be at most {MAX_OPERATORS} accounts": len(parameters.founders) <= MAX_OPERATORS,
        "tokens names an address twice": len({token.address for token in parameters.tokens}) == len(parameters.tokens),
        "a token's min_fee must be 1 or more": all(token.min_fee >= 1 for token in parameters.tokens),
        "turn_blocks must be 1 or more": parameters.turn_blocks >= 1,
        f"guilty_slash_bps must be at most {MAX_REJECTION_BPS}": parameters.guilty_slash_bps <= MAX_REJECTION_BPS,
        f"conflict_slash_bps must be at most {MAX_SLASH_BPS}": parameters.conflict_slash_bps <= MAX_SLASH_BPS,
        f"overturned_slash_bps must be at most {MAX_SLASH_BPS}": parameters.overturned_slash_bps <= MAX_SLASH_BPS,
        "max_pending must be 1 or more": parameters.max_pending >= 1,
        "max_pending_per_account must be 1 or more": parameters.max_pending_per_account >= 1,
        "open_timeout must be 1 or more": parameters.open_timeout >= 1,
        "min_attempt_blocks must be 1 or more": parameters.min_attempt_blocks >= 1,
        "claim_time_s must be 1 or more": parameters.claim_time_s >= 1,
        "turn_time_s must be 1 or more": parameters.turn_time_s >= 1,
        "idle_time_s must be 1 or more": parameters.idle_time_s >= 1,
        f"competition_attempts must be 1 to {MAX_ATTEMPTS}": 1 <= parameters.competition_attempts <= MAX_ATTEMPTS,
        "competition_attempt_blocks must be at least min_attempt_blocks": (
            parameters.competition_attempt_blocks >= parameters.min_attempt_blocks
        ),
        f"competition_attempts × competition_attempt_blocks must be at most {MAX_ATTEMPTS_BLOCKS}": (
            parameters.competition_attempts * parameters.competition_attempt_blocks <= MAX_ATTEMPTS_BLOCKS
        ),
        "min_dispute_blocks must be at most max_dispute_blocks": (
            parameters.min_dispute_blocks <= parameters.max_dispute_blocks
        ),
        "resolve_blocks must be 1 or more unless max_dispute_blocks is 0": (
            parameters.resolve_blocks >= 1 or parameters.max_dispute_blocks == 0
        ),
        f"unbonding_blocks must be at least {MAX_TASK_BLOCKS} + max_dispute_blocks + resolve_blocks": (
            parameters.unbonding_blocks >= MAX_TASK_BLOCKS + parameters.max_dispute_blocks + parameters.resolve_blocks
        ),
    }
    broken = [rule for rule, is_kept in rules.items() if not is_kept]
    if broken:
        raise ValueError("; ".join(broken))


def parse_addresses(name: str, value: Any, *, is_zero_allowed: bool = False) -> tuple[Address, ...]:
    """Parse a list of distinct addresses. Raises ValueError."""
    if not isinstance(value, list):
        raise ValueError(f"{name} must be a list of addresses")
    addresses = tuple(parse_account(name, item, is_zero_allowed=is_zero_allowed) for item in value)
    if len(set(addresses)) != len(addresses):
        raise ValueError(f"{name} names an address twice")
    return addresses


def parse_count(name: str, value: Any) -> int:
    """Parse a non-negative integer. Raises ValueError."""
    if isinstance(value, bool) or not isinstance(value, int) or value < 0:
        raise ValueError(f"{name} must be a whole number, 0 or more; it is {value!r}")
    return value


def parse_account(name: str, value: Any, *, is_zero_allowed: bool = False) -> Address:
    """Parse the address in the parameter `name`. Raises ValueError with that name in the message."""
    try:
        address = parse_address(value)
    except ValueError as error:
        raise ValueError(f"{name}: {error}") from error
    if address == ZERO_ADDRESS and not is_zero_allowed:
        raise ValueError(f"{name} must not be the zero address")
    return address


def _parse_timelock(table: Any) -> TimelockParameters:
    names = {"delay_s", "proposers", "executors"}
    if not isinstance(table, Mapping) or table.keys() != names:
        raise ValueError("timelock must have exactly delay_s, proposers and executors")
    return TimelockParameters(
        proposers=parse_addresses("proposers", table["proposers"]),
        executors=parse_addresses("executors", table["executors"], is_zero_allowed=True),
        delay_s=parse_count("delay_s", table["delay_s"]),
    )


def _parse_tokens(tables: Any) -> tuple[TokenParameters, ...]:
    if not isinstance(tables, list):
        raise ValueError("tokens must be a list of tables: write [[tokens]] above each")
    return tuple(map(_parse_token, tables))


def _parse_token(table: Any) -> TokenParameters:
    if not isinstance(table, Mapping) or table.keys() - {"prize_cap"} != {"address", "min_fee"}:
        raise ValueError("each of tokens must have address and min_fee, and may have prize_cap")
    return TokenParameters(
        address=parse_account("a token's address", table["address"]),
        min_fee=_parse_amount("min_fee", table["min_fee"]),
        prize_cap=_parse_amount("prize_cap", table.get("prize_cap", 0)),
    )


def _dump_value(name: str, value: Any) -> Any:
    hint = _HINTS[name]
    if hint is Address:
        return format_address(value)
    return str(value) if hint is Wei else value


def _parse_value(name: str, value: Any) -> Any:
    hint = _HINTS[name]
    if hint is Address:
        return parse_account(name, value, is_zero_allowed=True)
    if hint is bool:
        if not isinstance(value, bool):
            raise ValueError(f"{name} must be true or false; it is {value!r}")
        return value
    return _parse_amount(name, value) if hint is Wei else parse_count(name, value)


def _parse_amount(name: str, value: Any) -> Wei:
    is_digits = isinstance(value, str) and value.isascii() and value.isdecimal()
    return Wei(int(value) if is_digits else parse_count(name, value))
