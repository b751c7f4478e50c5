// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Comparators} from "@openzeppelin/contracts/utils/Comparators.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";
import {Heap} from "@openzeppelin/contracts/utils/structs/Heap.sol";

/// @title Priority queue of a competition's claims: the highest gain first, then the earliest registration, then the
///        lowest claim number.
/// @dev A max-heap, so that no number of claims can make a call too expensive. A key packs the three criteria into one
///      word, with the last two inverted.
library Ranking {
    using Heap for Heap.Uint256Heap;

    struct Queue {
        Heap.Uint256Heap keys;
    }

    function add(Queue storage self, uint32 number, uint32 gain, uint40 registeredAt) internal {
        self.keys.insert(uint256(gain) << 72 | uint256(~registeredAt) << 32 | ~number, Comparators.gt);
    }

    /// @notice Remove the best claim and return its number. Reverts if the queue is empty.
    function removeBest(Queue storage self) internal returns (uint32) {
        return _numberOf(self.keys.pop(Comparators.gt));
    }

    /// @notice Return the number of the best claim, or zero if the queue is empty.
    function best(Queue storage self) internal view returns (uint32) {
        return self.keys.length() == 0 ? 0 : _numberOf(self.keys.peek());
    }

    function _numberOf(uint256 key) private pure returns (uint32) {
        return ~SafeCast.toUint32(key & type(uint32).max);
    }
}
