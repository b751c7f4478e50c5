// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Ledger, Market, ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {Evaluation, ProjectStatus, RewardRule, RewardStatus, WithheldReward} from "../../types/Types.sol";
import {Escrow} from "./Escrow.sol";
import {Gates} from "./Gates.sol";
import {Offers} from "./Offers.sol";
import {Projects} from "./Projects.sol";
import {Tokens} from "../Tokens.sol";

/// @title Promotes a project's champion, withholds its reward until its key is public and the dispute period is over,
///        and applies rulings.
/// @dev Keys are published in the order of the wins. So the wins without a key are always the latest ones, and a verdict
///      can be disputed only while both of its models are public.
library Champions {
    using Escrow for Ledger;
    using Offers for ProjectEntry;
    using Projects for Market;
    using Projects for ProjectEntry;

    uint40 internal constant KEY_BLOCKS = 3_600; // twelve hours of 12 s blocks
    uint40 internal constant STALE_BLOCKS = 300; // an hour, for a commit that was being prepared when a rival won

    /// @notice Make the submission its project's champion, and withhold its reward.
    function promote(
        Market storage self,
        uint256 projectId,
        uint32 index,
        uint96 reward,
        Evaluation calldata evaluation
    ) internal {
        ProjectEntry storage entry = self.entries[projectId];
        ProjectRecord storage project = entry.project;
        WithheldReward memory withheld = WithheldReward({
            status: RewardStatus.AWAITING_KEY,
            reward: reward,
            until: uint40(block.number) + KEY_BLOCKS,
            previousChampion: project.championIndex,
            previousScore: project.championScore,
            disputer: address(0)
        });
        project.poolFree -= withheld.reward;
        if (project.rewardRule != RewardRule.FIXED) {
            project.rewardsPaid += withheld.reward;
            entry.staleUntil = uint40(block.number) + STALE_BLOCKS;
        }
        crown(entry, index, evaluation.challengerScore);
        emit IModelSubmission.ModelImproved(projectId, index, evaluation.gainLowerBound);

        if (!entry.isSecret(index)) return _startDisputePeriod(self, projectId, index, withheld);
        entry.withheld[index] = withheld;
        emit IModelSubmission.KeyAwaited(projectId, index, reward, withheld.until);
    }

    /// @notice Store a winner's key, and start the dispute period of its reward.
    function publishKey(Market storage self, uint256 projectId, uint32 index, bytes32 key) internal {
        ProjectEntry storage entry = self.entryOf(projectId);
        WithheldReward memory withheld = _requireKeyAwaited(entry, projectId, index);
        if (entry.isSecret(withheld.previousChampion)) revert IModelSubmission.KeyMissing(withheld.previousChampion);
        entry.recordKey(projectId, index, key);
        _startDisputePeriod(self, projectId, index, withheld);
    }

    /// @notice Undo a win whose key is overdue, or that built on an undone win.
    function undoWin(Market storage self, uint256 projectId, uint32 index) internal {
        ProjectEntry storage entry = self.entryOf(projectId);
        WithheldReward memory withheld = _requireKeyAwaited(entry, projectId, index);
        uint32 previous = withheld.previousChampion;
        if (entry.withheld[previous].status == RewardStatus.AWAITING_KEY) revert IModelSubmission.KeyMissing(previous);
        bool isPreviousUndone = entry.isSecret(previous);
        if (!isPreviousUndone && block.number < withheld.until) revert IModelSubmission.WithheldUntil(withheld.until);

        emit IModelSubmission.WinUndone(projectId, index);
        _returnReward(entry, projectId, index, withheld.reward);
        if (isPreviousUndone) return; // undoing the first win of the chain has restored the champion
        entry.undoneBelow = entry.project.evaluated;
        entry.lastOrphan = entry.project.championIndex;
        _restore(entry, projectId, withheld);
    }

    /// @notice Make a submission the model to beat. All pending submissions are then overtaken.
    function crown(ProjectEntry storage self, uint32 index, int64 score) internal {
        self.project.championIndex = index;
        self.project.championScore = SafeCast.toInt32(score);
        if (self.pendingIn() > 0) self.overtakenBelow = self.project.submissionCount;
    }

    /// @notice Freeze a withheld reward until the resolver rules.
    function dispute(Market storage self, uint256 projectId, uint32 index, address disputer) internal {
        WithheldReward storage withheld = self.entries[projectId].withheld[index];
        if (withheld.status == RewardStatus.AWAITING_KEY) revert IModelSubmission.KeyMissing(index);
        if (withheld.status != RewardStatus.WITHHELD) revert IModelSubmission.NothingWithheld(projectId, index);
        if (block.number >= withheld.until) revert IModelSubmission.DisputeTooLate(withheld.until);
        withheld.status = RewardStatus.DISPUTED;
        // Never shorten the period: a contributor must not get its reward earlier by disputing it.
        uint40 ruledUntil = uint40(block.number + self.limits.resolveBlocks);
        if (ruledUntil > withheld.until) withheld.until = ruledUntil;
        withheld.disputer = disputer;
        emit IModelSubmission.RewardDisputed(projectId, index, disputer, withheld.until);
    }

    /// @notice Apply the ruling on a dispute, and return the disputer.
    function resolve(Market storage self, uint256 projectId, uint32 index, bool isOverturned)
        internal
        returns (address)
    {
        WithheldReward memory withheld = self.entries[projectId].withheld[index];
        if (withheld.status != RewardStatus.DISPUTED) revert IModelSubmission.NotDisputed(projectId, index);
        if (block.number >= withheld.until) revert IModelSubmission.DisputeTooLate(withheld.until);
        if (isOverturned) _takeBack(self, projectId, index, withheld);
        else _payReward(self, projectId, index, withheld);
        return withheld.disputer;
    }

    /// @notice Credit a reward that can no longer be disputed.
    function release(Market storage self, uint256 projectId, uint32 index) internal {
        WithheldReward memory withheld = self.entryOf(projectId).withheld[index];
        if (withheld.status == RewardStatus.NONE) revert IModelSubmission.NothingWithheld(projectId, index);
        if (withheld.status == RewardStatus.AWAITING_KEY) revert IModelSubmission.KeyMissing(index);
        if (block.number < withheld.until) revert IModelSubmission.WithheldUntil(withheld.until);
        _payReward(self, projectId, index, withheld); // if a dispute got no ruling, the verdict stands
    }

    function _requireKeyAwaited(ProjectEntry storage entry, uint256 projectId, uint32 index)
        private
        view
        returns (WithheldReward memory withheld)
    {
        withheld = entry.withheld[index];
        if (withheld.status != RewardStatus.AWAITING_KEY) revert IModelSubmission.NoKeyAwaited(projectId, index);
    }

    /// @dev Withhold the reward of a public model while it can be disputed, or pay it if the project has no such period.
    function _startDisputePeriod(Market storage self, uint256 projectId, uint32 index, WithheldReward memory withheld)
        private
    {
        ProjectEntry storage entry = self.entries[projectId];
        if (entry.project.disputeBlocks == 0) return _payReward(self, projectId, index, withheld);
        withheld.status = RewardStatus.WITHHELD;
        withheld.until = uint40(block.number + entry.project.disputeBlocks);
        entry.withheld[index] = withheld;
        emit IModelSubmission.RewardWithheld(projectId, index, withheld.reward, withheld.until);
    }

    /// @dev Credit the reward to the contributor or its payee, together with the bond of any failed dispute.
    function _payReward(Market storage self, uint256 projectId, uint32 index, WithheldReward memory withheld) private {
        ProjectEntry storage entry = self.entries[projectId];
        address payee = Gates.payeeOf(entry, projectId, index);
        if (entry.withheld[index].status != RewardStatus.NONE) delete entry.withheld[index];
        emit IModelSubmission.RewardPaid(projectId, index, entry.submissions[index].contributor, withheld.reward);
        self.escrow.credit(payee, self.tokenOf(entry.project), withheld.reward);
        if (withheld.status == RewardStatus.DISPUTED) {
            self.escrow.credit(payee, Tokens.COIN, self.limits.disputeBond);
        }
    }

    /// @dev Undo an overturned verdict: return the reward to the pool, refund the disputer, and demote the champion.
    function _takeBack(Market storage self, uint256 projectId, uint32 index, WithheldReward memory withheld) private {
        ProjectEntry storage entry = self.entries[projectId];
        _returnReward(entry, projectId, index, withheld.reward);
        self.escrow.credit(withheld.disputer, Tokens.COIN, self.limits.disputeBond);
        _demote(entry, projectId, index, withheld);
    }

    function _returnReward(ProjectEntry storage entry, uint256 projectId, uint32 index, uint96 reward) private {
        ProjectRecord storage project = entry.project;
        delete entry.withheld[index];
        project.poolFree += reward;
        if (project.rewardRule != RewardRule.FIXED) project.rewardsPaid -= reward;
        emit IModelSubmission.RewardReturned(projectId, index, reward);
    }

    /// @dev Restore the previous champion. If a later task was opened, its challenger was compared with the false
    ///      champion. Only the owner can decide what to do then, so the project is suspended instead.
    function _demote(ProjectEntry storage entry, uint256 projectId, uint32 index, WithheldReward memory withheld)
        private
    {
        ProjectRecord storage project = entry.project;
        // In a suspended project, the previous champion may itself come from a false verdict.
        bool isLast = project.status != ProjectStatus.SUSPENDED && project.evaluated == entry.submissions[index].k + 1;
        if (!isLast) return entry.suspend(projectId);
        _restore(entry, projectId, withheld);
    }

    function _restore(ProjectEntry storage entry, uint256 projectId, WithheldReward memory withheld) private {
        crown(entry, withheld.previousChampion, withheld.previousScore);
        emit IModelSubmission.ChampionRestored(projectId, withheld.previousChampion);
    }
}
