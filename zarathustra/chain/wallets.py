"""Simulations that show whether a wallet can receive a prize, and whether a smart account confirms a signature."""

from typing import Final

from zarathustra.chain.calls import LATEST, fetch_code
from zarathustra.chain.codec import encode
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.nodes.answers import CallReverted, Refused
from zarathustra.chain.nodes.quantities import format_data, format_quantity, parse_data
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.port import Deployment
from zarathustra.chain.sending.gas_schedule import fetch_gas_schedule
from zarathustra.core.errors import Invalid
from zarathustra.core.gas_costs import FOREIGN_GAS_CAP
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Digest, ProjectId

RESERVED_PREFIX: Final = bytes(18)  # precompiles, and burn addresses such as 0x…dEaD
_TRANSFER: Final = keccak(b"transfer(address,uint256)")[:4]
_TOKEN_VIEWS: Final = (keccak(b"decimals()")[:4], keccak(b"totalSupply()")[:4])
_IS_VALID_SIGNATURE: Final = keccak(b"isValidSignature(bytes32,bytes)")[:4]  # also ERC-1271's result for "valid"


def is_dead_end(deployment: Deployment, address: Address) -> bool:
    """Return whether an address is reserved or one of the network's contracts, so that money sent there is lost."""
    markets = [one.address for one in (*deployment.markets.values(), *deployment.holdouts.values())]
    others = deployment.governance, deployment.attestation_center, deployment.avs_logic, deployment.gateways
    return address.startswith(RESERVED_PREFIX) or address in (*markets, *others, deployment.administration)


async def validate_receiver(
    rpc: Rpc, deployment: Deployment, project_id: ProjectId, token: Address, wallet: Address
) -> None:
    """Raise Invalid(BAD_ARGUMENT) if a project's market could not pay a wallet now, or the money would be lost."""
    market, has_code = deployment.get_market(project_id).address, bool(await fetch_code(rpc, wallet))
    if is_dead_end(deployment, wallet) or (has_code and await _is_token(rpc, wallet)):
        why = "it is a contract's address or a burn address, not a wallet's"
    elif token == ZERO_ADDRESS and has_code and await _rejects_ether(rpc, market, wallet):
        why = "it rejects ETH, or needs too much gas"
    elif token != ZERO_ADDRESS and await _is_blocked(rpc, market, token, wallet):
        why = "the prize's token blocks it"
    else:
        return
    raise Invalid(Reason.BAD_ARGUMENT, f"{format_address(wallet)} cannot receive the prize: {why}")


async def rejects_signature(rpc: Rpc, caller: Address, account: Address, digest: Digest, signature: bytes) -> bool:
    """Return whether a smart account's code fails to confirm a signature to the contract `caller` (ERC-1271)."""
    data = _IS_VALID_SIGNATURE + encode(["bytes32", "bytes"], [digest, signature])
    return (await _simulate(rpc, caller, account, data) or b"")[:32] != _IS_VALID_SIGNATURE.ljust(32, b"\0")


async def _is_token(rpc: Rpc, address: Address) -> bool:
    results = [await _simulate(rpc, ZERO_ADDRESS, address, view) for view in _TOKEN_VIEWS]
    return all(results) and any(results[0] or b"")  # a wallet's fallback function may return zeros


async def _rejects_ether(rpc: Rpc, market: Address, wallet: Address) -> bool:
    return await _simulate(rpc, market, wallet, b"", value=1) is None


async def _is_blocked(rpc: Rpc, market: Address, token: Address, wallet: Address) -> bool:
    async def can_pay(to: Address) -> bool:
        data = _TRANSFER + encode(["address", "uint256"], [to, 1])
        return await _simulate(rpc, market, token, data) not in (None, bytes(32))

    return not await can_pay(wallet) and await can_pay(market)  # a paused token pays nobody


async def _simulate(rpc: Rpc, sender: Address, to: Address, data: bytes, *, value: int = 0) -> bytes | None:
    """Return the result of a call to untrusted code, or None if it fails."""
    request = {"from": format_data(sender), "to": format_data(to), "data": format_data(data)}
    gas = (await fetch_gas_schedule(rpc)).compute_gas(FOREIGN_GAS_CAP) // 2  # the rest is for our contracts
    request |= {"value": format_quantity(value), "gas": format_quantity(gas)}
    try:
        return bytes(await rpc.call("eth_call", request, LATEST, parse=parse_data))
    except CallReverted:
        return None
    except Refused as error:
        if error.is_evm_halt:
            return None
        raise
