// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {RewardRule, RewardStatus, SubmissionStatus} from "../../types/Types.sol";

/// @title How much of a project's reward pool a challenger can win.
/// @dev A CAPPED project sells its pool in steps, so its tasks reserve what is left. All others reserve `maxReward`.
library Pools {
    /// @notice Return the part of the pool that the running task has reserved, or zero if no challenger's task runs.
    function reservedIn(ProjectEntry storage self) internal view returns (uint96) {
        ProjectRecord storage project = self.project;
        uint32 head = project.head;
        if (head == 0 || self.submissions[head].status != SubmissionStatus.EVALUATING) return 0;
        return paysRemainder(project) ? self.funds[self.submissions[head].k].reserved : project.maxReward;
    }

    /// @notice Return the largest reward that the pool can pay, unless the running task wins.
    function largestReward(ProjectEntry storage self) internal view returns (uint96) {
        uint96 remainder = self.project.poolFree + reservedIn(self);
        return remainder < self.project.maxReward ? remainder : self.project.maxReward;
    }

    /// @notice Return whether the pool is too small for a plain model.
    function isShort(ProjectEntry storage self) internal view returns (bool) {
        return largestReward(self) < self.project.maxReward;
    }

    /// @notice Return whether a CAPPED pool still lacks the rewards of wins that built on an undone win.
    /// @dev No task opens meanwhile, because it would reserve too little. Anyone can undo those wins at once.
    function awaitsUndoing(ProjectEntry storage self) internal view returns (bool) {
        return paysRemainder(self.project) && self.withheld[self.lastOrphan].status == RewardStatus.AWAITING_KEY;
    }

    /// @notice Return the reward of the smallest win, under a rule other than FIXED.
    function smallestReward(ProjectRecord storage project) internal view returns (uint256) {
        return Math.min(project.rewardRate * SafeCast.toUint256(project.minGain), project.maxReward);
    }

    /// @notice Return how many rewards the free pool holds. A remainder that can still be won counts as one.
    function rewardsIn(ProjectRecord storage project) internal view returns (uint256 count) {
        count = project.poolFree / project.maxReward;
        if (paysRemainder(project) && project.poolFree % project.maxReward >= smallestReward(project)) ++count;
    }

    /// @notice Return how many more submissions the pool and the budget can pay for.
    function coveredEntries(ProjectEntry storage self) internal view returns (uint256) {
        ProjectRecord storage project = self.project;
        uint256 fees = project.budgetFree / project.fee;
        if (project.maxReward == 0) return fees;
        // Any number of offers can wait for one remainder, because those that come too late are returned.
        if (paysRemainder(project)) return largestReward(self) >= smallestReward(project) ? fees : 0;
        return Math.min(rewardsIn(project), fees);
    }

    function paysRemainder(ProjectRecord storage project) internal view returns (bool) {
        return project.rewardRule == RewardRule.CAPPED;
    }
}
