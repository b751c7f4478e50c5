// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title The quorum rules, in exact integer arithmetic.
/// @dev `zarathustra/core/quorum.py` has the same rules in Python. An evaluation cannot be both approved and rejected
///      unless an operator votes both ways.
library Quorum {
    uint256 internal constant BPS = 10_000;

    /// The range in which a project chooses its quorum. Below it, 66 % of the stake or less could decide. Above it,
    /// less than a tenth of the stake could stop every task.
    uint16 internal constant MIN_BPS = 6_600;
    uint16 internal constant MAX_BPS = 9_000;

    /// @notice Return whether the approving stake exceeds the quorum.
    function isApproved(uint96 signed, uint96 total, uint16 quorumBps) internal pure returns (bool) {
        return uint256(signed) * BPS > uint256(total) * quorumBps;
    }

    /// @notice Return whether enough stake has rejected that the rest cannot reach the quorum.
    function isRejected(uint96 rejected, uint96 total, uint16 quorumBps) internal pure returns (bool) {
        return uint256(rejected) * BPS >= uint256(total) * (BPS - quorumBps);
    }

    function isAllowed(uint16 quorumBps) internal pure returns (bool) {
        return quorumBps >= MIN_BPS && quorumBps <= MAX_BPS;
    }
}
