"""A fake RPC node that responds to `hasRole` calls and serves role events."""

from collections.abc import Sequence
from typing import Any, Final

from tests.kit.chain.fake_rpc import FakeRpc, dump_log
from zarathustra.chain import abi
from zarathustra.chain.abi import encode_call, load_abi
from zarathustra.chain.deployments.roles import Role
from zarathustra.chain.events.logs import Log
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.types import Address

ADMINISTRATION, TIMELOCK = Address(b"\xa0" * 20), Address(b"\xa1" * 20)
HEAD: Final = 50


def place_of(role: Role) -> Address:
    """Return the address of the contract that manages a role."""
    return TIMELOCK if role.contract == abi.TIMELOCK else ADMINISTRATION


def build_role_node(*holders: tuple[Role, Address], logs: Sequence[Log] = ()) -> FakeRpc:
    """Build a fake node that reports the given role holders and serves the given logs."""
    held = {
        (place_of(role), encode_call(load_abi(role.contract), "hasRole", role.role_id, account))
        for role, account in holders
    }

    def has_role(request: dict[str, str], _block: Any) -> str:
        to, data = (bytes.fromhex(request[name][2:]) for name in ("to", "data"))
        return format_data(int((to, data) in held).to_bytes(32))

    zero = format_data(bytes(32))
    block = {"number": hex(HEAD), "hash": zero, "parentHash": zero, "timestamp": "0x1"}
    return FakeRpc(
        {
            "eth_getBlockByNumber": lambda _number, _full: block,
            "eth_getLogs": lambda _query: [dump_log(log._replace(log_index=place)) for place, log in enumerate(logs)],
            "eth_call": has_role,
        }
    )
