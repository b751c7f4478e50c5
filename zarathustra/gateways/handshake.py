"""The handshake, in which a gateway names its deployment and the operators that it serves.

    GET /v1/gateway    200 {"chainId": 1, "attestationCenter": "0x…", "operators": ["0x…"]}

An operator can publish any URL. Without the handshake, it could direct uploads and polls at somebody else's server, or
have another operator's gateway count for its own stake.
"""

from dataclasses import dataclass
from typing import Final

from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import MAX_OPERATORS, Address, OperatorId
from zarathustra.formats.strict_json import expect_list, parse_object
from zarathustra.gateways.directory import LISTED_SETS, Peer

HANDSHAKE_PATH: Final = "/v1/gateway"
MAX_HANDSHAKE_BYTES: Final = 32_768


@dataclass(frozen=True)
class Handshake:
    """A gateway's description of itself. AttestationCenter's signing `domain` identifies the deployment."""

    domain: Domain
    operators: frozenset[OperatorId]
    is_ready: bool = True  # only for status pages: a gateway that is not ready still serves what it has

    def to_json(self) -> dict[str, object]:
        return {
            "chainId": self.domain.chain_id,
            "attestationCenter": f"0x{self.domain.verifying_contract.hex()}",
            "operators": [f"0x{operator.hex()}" for operator in sorted(self.operators)],
            **({} if self.is_ready else {"ready": False}),
        }


def parse_handshake(body: bytes) -> Handshake:
    """Parse a handshake, ignoring the keys of later releases. Raises Invalid."""
    document = parse_object(body, max_bytes=MAX_HANDSHAKE_BYTES)
    chain_id = document.get("chainId")
    if type(chain_id) is not int:
        raise Invalid(Reason.BAD_JSON, "chainId is not an integer")
    operators = expect_list(document.get("operators"), "operators", low=0, high=LISTED_SETS * MAX_OPERATORS)
    domain = Domain(chain_id, _parse_address(document.get("attestationCenter")))
    named = frozenset(OperatorId(_parse_address(operator)) for operator in operators)
    return Handshake(domain, named, is_ready=document.get("ready") is not False)


def confirm_peer(peer: Peer, handshake: Handshake, domain: Domain) -> Peer:
    """Return the peer with only the operators that both the chain and the handshake name.

    Raises Retry(WRONG_GATEWAY) if there are none. One is enough, because otherwise an operator could disable another's
    gateway by publishing the same URL.
    """
    if handshake.domain != domain:
        raise Retry(Reason.WRONG_GATEWAY, "the gateway belongs to another deployment", url=peer.url)
    confirmed = peer.narrow(handshake.operators)
    if not confirmed.stakes:
        raise Retry(Reason.WRONG_GATEWAY, "the gateway serves no operator that published its URL", url=peer.url)
    return confirmed


def _parse_address(value: object) -> Address:
    try:
        address = bytes.fromhex(value.removeprefix("0x")) if isinstance(value, str) else b""
    except ValueError:
        address = b""
    if len(address) != 20:
        raise Invalid(Reason.BAD_JSON, "an address is not 20 bytes in hexadecimal")
    return Address(address)
