// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../interfaces/IAdministration.sol";
import {ProjectEntry} from "../../types/Market.sol";
import {Submissions} from "./Submissions.sol";

/// @title The market's special rules for the submissions of a version 2 competition, which has a `Guarantee`.
library Guarantees {
    uint8 internal constant FREE_TASKS = 6;

    /// @notice Count the head's task, which ended without a verdict, and return whether its free tasks are used up.
    /// @dev A task does not count if a pause began since the head was revealed or last reopened.
    function countMissedTask(ProjectEntry storage self, uint32 index, IAdministration administration)
        internal
        returns (bool)
    {
        if (administration.pausedAt() >= Submissions.headSince(self)) return false;
        return ++self.missedTasks[index] >= FREE_TASKS;
    }

    /// @notice Return whether the submission is a check or a claim of such a competition.
    function isCovered(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        return index != Submissions.BASELINE && self.project.hasExtras && self.guarantee.idleBlocks != 0;
    }

    /// @notice Return whether the submission is Holdout's check of a released test set, which has no bond.
    function isCheck(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        return isCovered(self, index) && self.submissions[index].contributor == self.gate.where;
    }

    /// @notice Return the part of the reward that a winner gets whatever its gain. Zero in other projects.
    function guaranteedIn(ProjectEntry storage self) internal view returns (uint96) {
        return self.project.hasExtras ? self.guarantee.amount : 0;
    }
}
