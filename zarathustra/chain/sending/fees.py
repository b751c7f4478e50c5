"""EIP-1559 gas fees, and the fee bump for replacing a pending transaction."""

from dataclasses import dataclass
from typing import Final

from zarathustra.core.types import Wei

BUMP_NUMERATOR: Final = 9  # +12.5%; nodes require at least 10% more for a replacement
BUMP_DENOMINATOR: Final = 8


@dataclass(frozen=True)
class Fees:
    """EIP-1559 fees, per gas."""

    max_fee: Wei
    priority_fee: Wei

    def bumped(self) -> "Fees":
        """Return both fees raised by 12.5 %, rounded up."""
        return Fees(_bump(self.max_fee), _bump(self.priority_fee))

    def raised_to(self, other: "Fees") -> "Fees":
        """Return the element-wise maximum of these fees and `other`."""
        return Fees(Wei(max(self.max_fee, other.max_fee)), Wei(max(self.priority_fee, other.priority_fee)))

    def capped(self, limit: Wei) -> "Fees":
        """Return these fees with both capped at `limit`."""
        max_fee = Wei(min(self.max_fee, limit))
        return Fees(max_fee, Wei(min(self.priority_fee, max_fee)))


def _bump(fee: Wei) -> Wei:
    return Wei(-(-fee * BUMP_NUMERATOR // BUMP_DENOMINATOR))
