"""The public chains on which a network can be opened."""

from dataclasses import dataclass
from typing import Final

from zarathustra.chain.deployments.addresses import parse_address
from zarathustra.core.types import Address

USDC: Final = "USDC"


@dataclass(frozen=True)
class PublicChain:
    """A chain's id, its block explorer, and the address of Circle's USDC if we know of one."""

    name: str
    chain_id: int
    explorer_url: str
    usdc: Address | None


MAINNET: Final = PublicChain(
    "mainnet", 1, "https://etherscan.io", parse_address("0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48")
)
SEPOLIA: Final = PublicChain(
    "sepolia", 11_155_111, "https://sepolia.etherscan.io", parse_address("0x1c7D4B196Cb0C7B01d743Fbc6116a902379C7238")
)
HOODI: Final = PublicChain("hoodi", 560_048, "https://hoodi.etherscan.io", None)
PUBLIC_CHAINS: Final = {chain.name: chain for chain in (SEPOLIA, HOODI, MAINNET)}


def get_known_tokens(chain_id: int) -> dict[str, Address]:
    """Return the addresses of a chain's well-known tokens, by symbol."""
    usdc = next((chain.usdc for chain in PUBLIC_CHAINS.values() if chain.chain_id == chain_id), None)
    return {USDC: usdc} if usdc else {}
