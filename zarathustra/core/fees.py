"""An operator's own minimum evaluation fees, which can be higher than the contract's minimum."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei, validate_length, validate_range

MAX_FEE = 2**96 - 1  # the largest fee that the contract stores


@dataclass(frozen=True)
class FeeFloors:
    """The minimum evaluation fee that an operator accepts in each token, in the token's smallest unit.

    The zero address stands for ETH.

    Tokens that are not listed have no minimum.
    """

    by_token: Mapping[Address, Wei]

    def __post_init__(self) -> None:
        for token, fee in self.by_token.items():
            validate_length("token", token, 20)
            validate_range("fee", fee, 0, MAX_FEE)

    @property
    def is_set(self) -> bool:
        """Whether the operator requires a minimum fee above zero in any currency (ETH or ERC-20)."""
        return any(self.by_token.values())

    def accept(self, token: Address, fee: Wei) -> bool:
        """Return whether an evaluation fee reaches the operator's minimum fee for this currency (ETH or ERC-20)."""
        return fee >= self.by_token.get(token, 0)

    def weigh(self, token: Address, fee: Wei) -> float:
        """Return an evaluation fee divided by the operator's minimum fee for this currency (ETH or ERC-20).

        Returns 0 for a currency without a configured minimum, because that currency may be worthless.
        """
        return fee / max(1, self.by_token[token]) if token in self.by_token else 0.0


def parse_floors(coin: int, tokens: Sequence[str]) -> FeeFloors:
    """Build the minimum fees from an amount in wei and strings such as `0x…=100`. Raises Invalid(BAD_SETTING)."""
    try:
        pairs = [_parse_floor(text) for text in tokens]
        if len(dict(pairs)) < len(pairs):
            raise ValueError("a token is listed twice")
        return FeeFloors({**dict(pairs), ZERO_ADDRESS: Wei(coin)})
    except (ValueError, Invalid) as error:
        raise Invalid(Reason.BAD_SETTING, "read minimum fees", error=str(error)) from error


def _parse_floor(text: str) -> tuple[Address, Wei]:
    token, _, amount = text.partition("=")
    address = Address(bytes.fromhex(token.strip().removeprefix("0x")))
    if address == ZERO_ADDRESS:
        raise ValueError("use MIN_FEE for the minimum fee in ETH")
    return address, Wei(int(amount))
