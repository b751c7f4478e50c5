// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {Bits} from "../Bits.sol";

/// @title Slashing history and rate limits.
/// @dev An operator is slashed at most once per case. For each kind of offence, it is slashed at most once per epoch,
///      and at most once after it has left the latest operator set.
///
///      Operators are stored as bits, so that a ruling against 128 of them writes little storage. Within a case, a slot
///      identifies one operator, because a slot is reused only after all tasks of its earlier sets have ended.
library Cases {
    using Bits for uint128;

    /// Each kind has its own limit, so that a small slash gives no immunity from a large one.
    enum Kind {
        REJECTION,
        CONFLICT,
        RULING
    }

    /// The slots that were slashed for one kind of offence.
    struct Recent {
        uint128 inEpoch;
        uint128 inEpochBefore;
        uint128 afterLeaving;
        uint64 epoch;
    }

    struct State {
        mapping(bytes32 caseId => uint128 slots) slashed;
        Recent[3] recent; // by Kind
    }

    /// @notice Record a case against the operator in a slot. Return false if it was recorded before.
    function open(State storage self, bytes32 caseId, uint8 slot) internal returns (bool) {
        uint128 slots = self.slashed[caseId];
        if (slots.has(slot)) return false;
        self.slashed[caseId] = slots | Bits.only(slot);
        return true;
    }

    /// @notice Like `open`, but also return false and record nothing if the rate limit for this kind applies.
    /// @dev The previous epoch counts too, because two slashes could otherwise be a block apart at an epoch boundary.
    ///      The limit after leaving keeps a hostile timelock from slashing in every epoch of the unbonding period.
    function openLimited(State storage self, bytes32 caseId, uint8 slot, Kind kind, bool hasLeft, uint64 epochBlocks)
        internal
        returns (bool)
    {
        Recent storage recent = self.recent[uint256(kind)];
        _advance(recent, SafeCast.toUint64(block.number / (uint256(epochBlocks) + 1))); // `epochBlocks` may be 0
        uint128 exempt = recent.inEpoch | recent.inEpochBefore | recent.afterLeaving;
        if (exempt.has(slot) || !open(self, caseId, slot)) return false;
        recent.inEpoch |= Bits.only(slot);
        if (hasLeft) recent.afterLeaving |= Bits.only(slot);
        return true;
    }

    /// @notice Reset the limits of a slot whose operator has exited, so that the next one inherits no immunity.
    function clear(State storage self, uint8 slot) internal {
        uint128 others = ~Bits.only(slot);
        for (uint256 kind = 0; kind < self.recent.length; ++kind) {
            Recent storage recent = self.recent[kind];
            recent.inEpoch &= others;
            recent.inEpochBefore &= others;
            recent.afterLeaving &= others;
        }
    }

    function _advance(Recent storage recent, uint64 epoch) private {
        if (epoch == recent.epoch) return;
        recent.inEpochBefore = epoch == recent.epoch + 1 ? recent.inEpoch : 0;
        (recent.inEpoch, recent.epoch) = (0, epoch);
    }
}
