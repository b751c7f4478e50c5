"""Quorum checks in exact integer arithmetic, with the same formulas as the AttestationCenter contract."""

from zarathustra.core.types import Bps, Wei

BPS = 10_000
MIN_QUORUM_BPS = Bps(6_600)  # also the default


def is_approved(*, signed: Wei, total: Wei, quorum_bps: Bps) -> bool:
    """Return whether the approving stake strictly exceeds the quorum: more than 66 % at 6,600 basis points."""
    return signed * BPS > total * quorum_bps


def is_rejected(*, rejected: Wei, total: Wei, quorum_bps: Bps) -> bool:
    """Return whether the stake that voted to reject is large enough to make an approval impossible.

    An evaluation can never be both approved and rejected.
    """
    return rejected > 0 and rejected * BPS >= total * (BPS - quorum_bps)
