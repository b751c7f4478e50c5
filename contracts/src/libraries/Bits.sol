// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

/// @title Bitmaps of operator slots: bit i of a uint128 stands for slot i.
library Bits {
    /// @notice Return a bitmap with only this slot set.
    function only(uint8 slot) internal pure returns (uint128) {
        return uint128(1) << slot;
    }

    function has(uint128 bits, uint8 slot) internal pure returns (bool) {
        return (bits >> slot) & 1 == 1;
    }

    /// @notice Return the number of set bits (popcount).
    /// @dev Sums neighbouring groups of 1, 2, 4 and 8 bits. The multiplication then adds all bytes into the highest
    ///      one.
    function count(uint128 bits) internal pure returns (uint256 sum) {
        unchecked {
            sum = bits;
            sum -= (sum >> 1) & 0x55555555555555555555555555555555;
            sum = (sum & 0x33333333333333333333333333333333) + ((sum >> 2) & 0x33333333333333333333333333333333);
            sum = (sum + (sum >> 4)) & 0x0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f0f;
            sum = ((sum * 0x01010101010101010101010101010101) >> 120) & 0xff;
        }
    }

    /// @notice Return the number of set bits below `slot`.
    function rankOf(uint128 bits, uint8 slot) internal pure returns (uint256) {
        return count(bits & (only(slot) - 1));
    }

    /// @notice Return the position of the `number`-th set bit, counting from 0. More than `number` bits must be set.
    /// @dev Most operator sets have no gaps. The result is then `number` itself, and skipping the search saves 2,000
    ///      gas.
    function select(uint128 bits, uint256 number) internal pure returns (uint8 slot) {
        if (bits & (uint256(bits) + 1) == 0) return SafeCast.toUint8(number); // no gaps
        for (uint8 width = 64; width > 0; width >>= 1) {
            uint256 below = count(bits & ((uint128(1) << width) - 1));
            if (number < below) continue;
            number -= below;
            bits >>= width;
            slot += width;
        }
    }

    /// @notice Return the position of the lowest set bit. The bitmap must not be empty.
    function lowest(uint128 bits) internal pure returns (uint8) {
        return select(bits, 0);
    }

    /// @notice Return the position of the highest set bit plus 1, or 0 for an empty bitmap.
    function length(uint128 bits) internal pure returns (uint8 end) {
        for (uint8 width = 64; width > 0; width >>= 1) {
            if (bits >> width == 0) continue;
            bits >>= width;
            end += width;
        }
        if (bits != 0) ++end;
    }
}
