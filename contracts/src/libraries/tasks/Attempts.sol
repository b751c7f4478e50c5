// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {Task} from "../../types/Types.sol";

// The maximum duration of a task, in blocks from opening to deadline. The seed block must still be in the history
// window (8,191 blocks) when the last certificate arrives. Unbonding takes at least twice this long.
uint256 constant MAX_TASK_BLOCKS = 8_000;

/// @title Computes a task's deadline and current attempt, and selects its performer and aggregator.
/// @dev `zarathustra/core/task.py` has the same rules in Python.
///
///      The timeline of a task, with A = attemptBlocks:
///
///      opened       seedBlock      +A             +2A       …      deadline = seedBlock + maxAttempts × A
///        │ seedDelay  │  attempt 0   │  attempt 1   │               │ expireTask
///
///      The next attempt starts after A blocks, or immediately when a rejecting certificate is posted. The deadline is
///      the first block that belongs to no attempt.
library Attempts {
    /// @notice Compute the task's deadline, the first block in which it accepts no certificate.
    function deadlineOf(Task memory task) internal pure returns (uint64) {
        return task.seedBlock + uint64(task.maxAttempts) * task.attemptBlocks;
    }

    /// @notice Compute the current attempt at a block, which must be at or after the seed block and before the
    ///         deadline.
    /// @dev Capped at 255, the highest attempt that an evaluation can refer to.
    function effectiveAt(uint256 blockNumber, Task memory task) internal pure returns (uint8) {
        uint256 start = uint256(task.seedBlock) + task.attemptOffset;
        uint256 effective = task.attempt + (blockNumber - start) / task.attemptBlocks;
        return effective > type(uint8).max ? type(uint8).max : SafeCast.toUint8(effective);
    }

    /// @notice Select an attempt's performer, as an index into the occupied slots.
    /// @dev All attempts of a task use the same seed, so a failed attempt does not resample the test data.
    function performerNumber(bytes32 seed, uint8 attempt, uint8 count) internal pure returns (uint256) {
        return addmod(uint256(seed), attempt, count); // exact; seed + attempt could overflow
    }

    /// @notice Select the operator whose turn it is to post certificates, as an index into the occupied slots.
    function aggregatorNumber(uint256 blockNumber, uint32 turnBlocks, uint8 count) internal pure returns (uint256) {
        return (blockNumber / turnBlocks) % count;
    }
}
