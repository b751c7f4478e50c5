// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {Bits} from "../Bits.sol";

/// @title Tracks recent stake deposits, which have no voting power until the activation delay has passed.
/// @dev A deposit waits as long as a new operator does. Otherwise an operator that was admitted with the minimum stake
///      could buy the quorum in the block of a seal.
///
///      Anyone may deposit, so a deposit must not postpone an earlier one. While the first batch is waiting, new
///      deposits join a second batch, which counts one delay after the first:
///
///      added ─ delay ─► `first` counts ─ delay ─► `second` counts
library StakeGrowth {
    using Bits for uint128;
    using SafeCast for uint256;

    /// A slot's two batches of waiting deposits, in one word. `first` counts from block `countsFrom` on.
    struct Growth {
        uint96 first;
        uint96 second;
        uint40 countsFrom;
    }

    struct State {
        uint128 growing; // bitmap of the slots that may have waiting deposits
        mapping(uint256 slot => Growth) growths;
    }

    /// @notice Record a deposit to a slot in this block.
    function add(State storage self, uint8 slot, uint96 amount, uint64 delay) internal {
        Growth memory growth = self.growths[slot];
        uint256 secondFrom = uint256(growth.countsFrom) + delay;
        if (block.number >= secondFrom) growth = Growth(0, 0, 0);
        else if (block.number >= growth.countsFrom) growth = Growth(growth.second, 0, secondFrom.toUint40());
        if (growth.first == 0) growth = Growth(amount, 0, (block.number + delay).toUint40());
        else growth.second += amount;
        self.growths[slot] = growth;
        self.growing |= Bits.only(slot);
    }

    /// @notice Return how much of a slot's stake has no voting power yet. Stops tracking the slot once that is zero.
    function waitingIn(State storage self, uint8 slot, uint64 delay) internal returns (uint96 waiting) {
        if (!self.growing.has(slot)) return 0;
        Growth memory growth = self.growths[slot];
        if (block.number < growth.countsFrom) return growth.first + growth.second;
        if (block.number < growth.countsFrom + delay) waiting = growth.second;
        if (waiting == 0) self.growing &= ~Bits.only(slot);
    }

    /// @notice Delete the waiting deposits of a slot whose operator has exited.
    function clear(State storage self, uint8 slot) internal {
        if (!self.growing.has(slot)) return;
        self.growing &= ~Bits.only(slot);
        delete self.growths[slot];
    }
}
