"""The access-control roles of a deployment, and reading their current holders from the chain.

OpenZeppelin's AccessControl cannot list holders, so they are reconstructed from grant and revoke events.
"""

from collections.abc import Iterable, Mapping
from enum import Enum
from itertools import compress
from typing import Final, NamedTuple

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract, load_abi
from zarathustra.chain.calls import ViewCall, fetch_head, fetch_views
from zarathustra.chain.events.archive import OnGap, fetch_all_logs
from zarathustra.chain.events.logs import Log, LogFilter
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32, ZERO_ADDRESS, Address, BlockNumber

ANYONE: Final = ZERO_ADDRESS  # granting EXECUTOR to the zero address lets any account execute


class RoleKey(NamedTuple):
    """The contract that defines a role, and the role's id in it."""

    contract: str
    role_id: bytes


class Role(Enum):
    """The access-control roles, named as in the deployment file."""

    DEFAULT_ADMIN = RoleKey(abi.ADMINISTRATION, ZERO32)  # grants and revokes the next four
    ADMISSION = RoleKey(abi.ADMINISTRATION, keccak(b"ADMISSION_ROLE"))  # admits, expels and ejects operators
    PARAMETERS = RoleKey(abi.ADMINISTRATION, keccak(b"PARAMETERS_ROLE"))  # sets parameters, tokens and the hook
    GUARDIAN = RoleKey(abi.ADMINISTRATION, keccak(b"GUARDIAN_ROLE"))  # pauses new work
    RESOLVER = RoleKey(abi.ADMINISTRATION, keccak(b"RESOLVER_ROLE"))  # rules on disputes; a fixed address in 0.1.0
    TIMELOCK_ADMIN = RoleKey(abi.TIMELOCK, ZERO32)  # held by the timelock, so role changes are delayed too
    PROPOSER = RoleKey(abi.TIMELOCK, keccak(b"PROPOSER_ROLE"))  # schedules operations
    CANCELLER = RoleKey(abi.TIMELOCK, keccak(b"CANCELLER_ROLE"))  # cancels them
    EXECUTOR = RoleKey(abi.TIMELOCK, keccak(b"EXECUTOR_ROLE"))  # executes them after the delay

    @property
    def contract(self) -> str:
        return self.value.contract

    @property
    def role_id(self) -> bytes:
        return self.value.role_id


RoleHolders = Mapping[Role, tuple[Address, ...]]

_EVENTS: Final = load_abi(abi.ADMINISTRATION)
_GRANTED: Final = _EVENTS.get_event("RoleGranted").hash
_REVOKED: Final = _EVENTS.get_event("RoleRevoked").hash


def fold_role_logs(logs: Iterable[Log], contracts: Mapping[Address, str]) -> RoleHolders:
    """Replay grant and revoke logs, and return each role's holders in order of granting. Ignores unknown roles."""
    roles = {(role.contract, role.role_id): role for role in Role}
    holders: dict[Role, dict[Address, None]] = {role: {} for role in Role if role.contract in contracts.values()}
    for log in logs:
        role = roles.get((contracts[log.address], log.topics[1]))
        if role is None:
            continue
        account = Address(log.topics[2][12:])
        if log.topics[0] == _GRANTED:
            holders[role][account] = None
        else:
            holders[role].pop(account, None)
    return {role: tuple(accounts) for role, accounts in holders.items()}


async def fetch_role_holders(
    rpc: Rpc,
    contracts: Mapping[str, Address],
    first: BlockNumber,
    *,
    initial: RoleHolders | None = None,
    on_gap: OnGap | None = None,
) -> RoleHolders:
    """Return the current holders of all roles.

    `contracts` has the addresses of Administration and, if any, the Timelock. `first` is the deployment's block. Each
    holder is confirmed with `hasRole`, and Retry(RPC_ERROR) is raised if the node's logs disagree.

    With `on_gap`, a node may lack old logs. The result then has the accounts from the available logs and from `initial`
    that still hold their role.
    """
    names = {contracts[name]: name for name in (abi.ADMINISTRATION, abi.TIMELOCK) if name in contracts}
    log_filter, gaps = LogFilter(tuple(names), (_GRANTED, _REVOKED)), list[range]()
    logs = await fetch_all_logs(rpc, log_filter, first, on_gap=gaps.append if on_gap else None)
    holders = fold_role_logs(logs, names)
    pairs = _list_pairs(holders)
    if on_gap and gaps:
        on_gap(gaps[0])
        pairs = list(dict.fromkeys(_list_pairs(initial or {}) + pairs))
    held = list(compress(pairs, await fetch_has_roles(rpc, contracts, pairs)))
    if held != pairs and not gaps:
        raise Retry(Reason.RPC_ERROR, "node's role events disagree with the contracts")
    return {role: tuple(account for one, account in held if one is role) for role in holders}


def _list_pairs(holders: RoleHolders) -> list[tuple[Role, Address]]:
    return [(role, account) for role, accounts in holders.items() for account in accounts]


async def fetch_has_roles(
    rpc: Rpc, contracts: Mapping[str, Address], pairs: Iterable[tuple[Role, Address]]
) -> list[bool]:
    """Return for each pair, in order, whether the account has the role at the head."""
    head = await fetch_head(rpc)
    views = [
        ViewCall(Contract(load_abi(role.contract), contracts[role.contract]), "hasRole", (role.role_id, account))
        for role, account in pairs
    ]
    answers = await fetch_views(rpc, head.block_hash, views)
    return [view.parse(answer)[0] for view, answer in zip(views, answers, strict=True)]
