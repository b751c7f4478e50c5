// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../interfaces/IAdministration.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {BondShares, Ledger, Market, ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {Evaluation, Outcome, ProjectStatus, RewardRule, Verdict} from "../../types/Types.sol";
import {Champions} from "./Champions.sol";
import {Escrow} from "./Escrow.sol";
import {Extensions} from "./Extensions.sol";
import {Gates} from "./Gates.sol";
import {Guarantees} from "./Guarantees.sol";
import {Offers} from "./Offers.sol";
import {Outcomes} from "./Outcomes.sol";
import {Projects} from "./Projects.sol";
import {Rewards} from "./Rewards.sol";
import {Submissions} from "./Submissions.sol";

/// @title Finalizes a submission: determines its outcome, splits its bond and updates its project.
library Endings {
    using Champions for Market;
    using Escrow for Ledger;
    using Gates for ProjectEntry;
    using Guarantees for ProjectEntry;
    using Offers for ProjectEntry;
    using Projects for Market;
    using Projects for ProjectEntry;
    using Submissions for ProjectEntry;

    /// @notice Finalize the head of the queue without an evaluation.
    function drop(Market storage self, uint256 projectId, uint32 index, Outcome outcome, address treasury) internal {
        ProjectEntry storage entry = self.entries[projectId];
        (uint96 bond, uint96 fee) = (entry.project.bond, entry.project.fee);
        _finishUnevaluated(self, projectId, index, outcome);
        if (index == Submissions.BASELINE) return _cancel(self, projectId);
        if (entry.isCheck(index)) return;
        _returnBond(self, projectId, index, Rewards.splitBond(outcome, bond, fee, false), treasury);
    }

    /// @notice Finalize the head with an approved evaluation.
    function conclude(Market storage self, Verdict calldata verdict, address treasury) internal {
        (uint256 projectId, uint32 index) = (verdict.projectId, verdict.submissionIndex);
        ProjectEntry storage entry = self.entries[projectId];
        ProjectRecord storage project = entry.project;
        entry.requireRunning(projectId, index);
        Outcome outcome = _outcomeOf(entry, projectId, index, verdict.evaluation);
        uint96 reward = outcome == Outcome.IMPROVED ? Rewards.rewardOf(entry, verdict.evaluation) : 0;
        bool isDeclined = outcome == Outcome.IMPROVED && entry.isBelowPrice(index, reward);
        if (isDeclined) outcome = Outcome.NOT_IMPROVED;

        // Release the reservation first, because the payments below come from the free pool and budget.
        entry.unreserve();
        // The share of absent signers goes to the treasury and not to the owner, who may be an operator and omit their
        // signatures. Operators claim the rest later: crediting it now would cost two new storage words per task.
        self.escrow.credit(treasury, self.tokenOf(project), Rewards.splitFee(project.fee, verdict).unearned);
        entry.finish(index, outcome);
        _emitSettled(projectId, index, outcome, verdict.evaluation);
        if (index == Submissions.BASELINE) {
            return _settleBaseline(self, projectId, outcome, verdict.evaluation.challengerScore);
        }
        if (entry.isCheck(index)) {
            project.budgetFree -= project.fee;
            return;
        }
        // A checked evaluator works, so the model is at fault. An owner could otherwise cancel with a claim of its own.
        if (outcome == Outcome.EVALUATOR_FAILED && entry.isCovered(index)) outcome = Outcome.INVALID;
        if (outcome == Outcome.IMPROVED) self.promote(projectId, index, reward, verdict.evaluation);
        else if (outcome == Outcome.EVALUATOR_FAILED) entry.suspend(projectId);
        _returnBond(self, projectId, index, _payFee(self, entry, index, outcome, isDeclined), treasury);
    }

    /// @notice End the head's task without a verdict. The submission gets its free tasks and then any prepaid ones, so
    ///         that a copy of its model is not evaluated first.
    /// @dev Reopen the head if it has a free or prepaid task left, and otherwise make it EXPIRED. If the last task was
    ///      UNFINISHED, the submitter pays the fee. A plain expiry is free, because offline operators can cause it. A
    ///      task that overlapped a pause does not count, because the model is already public.
    function endTask(
        Market storage self,
        uint256 projectId,
        uint32 index,
        bool isUnfinished,
        IAdministration administration,
        address treasury
    ) internal {
        ProjectEntry storage entry = self.entries[projectId];
        entry.requireRunning(projectId, index);
        entry.unreserve();
        if (_useFreeTask(entry, index, administration) && !Extensions.renew(self, projectId, index, treasury)) {
            // Nobody can win in a suspended project, so nobody is charged either.
            bool isCharged = isUnfinished && entry.project.status != ProjectStatus.SUSPENDED;
            // In a competition the owner has chosen both the architecture and the size of the test set.
            if (index != Submissions.BASELINE && entry.isCompetition()) isCharged = false;
            if (isCharged) return _giveUp(self, projectId, index, treasury);
            return drop(self, projectId, index, Outcome.EXPIRED, treasury);
        }
        entry.reopen(projectId, index);
    }

    /// @dev Count the task that just ended, and return whether the submission has no free task left.
    function _useFreeTask(ProjectEntry storage entry, uint32 index, IAdministration administration)
        private
        returns (bool isLast)
    {
        uint8 opening = entry.submissions[index].opening;
        if (opening == Submissions.MAX_TASKS) return true;
        if (entry.isCovered(index)) return entry.countMissedTask(index, administration);
        bool isSecond = opening > 1 && !_wasFirstPaused(entry, index, administration);
        return isSecond && entry.wait.pausedUntil == administration.pausedUntil();
    }

    /// @dev Return whether the second task is running and a pause began between the reveal or offer and the end of the
    ///      first, at `headSince`. The submission then gets a third task, for which this excuse no longer applies.
    function _wasFirstPaused(ProjectEntry storage entry, uint32 index, IAdministration administration)
        private
        view
        returns (bool)
    {
        if (entry.submissions[index].opening != 2) return false;
        uint64 pausedAt = administration.pausedAt();
        return pausedAt >= entry.submissions[index].since && pausedAt < entry.project.headSince;
    }

    /// @dev End a submission whose last task was UNFINISHED, and send its fee to the treasury.
    function _giveUp(Market storage self, uint256 projectId, uint32 index, address treasury) private {
        ProjectRecord storage project = self.entries[projectId].project;
        uint96 fee = project.fee;
        _finishUnevaluated(self, projectId, index, Outcome.EXPIRED);
        if (index != Submissions.BASELINE) {
            return _returnBond(self, projectId, index, BondShares(project.bond - fee, fee, false), treasury);
        }
        project.budgetFree -= fee;
        self.escrow.credit(treasury, self.tokenOf(project), fee);
        _cancel(self, projectId);
    }

    function _finishUnevaluated(Market storage self, uint256 projectId, uint32 index, Outcome outcome) private {
        ProjectEntry storage entry = self.entries[projectId];
        entry.finish(index, outcome);
        bytes32 taskId = entry.lastTaskOf(projectId, index);
        emit IModelSubmission.SubmissionSettled(projectId, index, taskId, outcome, 0, 0, 0);
    }

    function _outcomeOf(ProjectEntry storage entry, uint256 projectId, uint32 index, Evaluation calldata evaluation)
        private
        view
        returns (Outcome)
    {
        if (index == Submissions.BASELINE || entry.isCheck(index)) return Outcomes.ofBaseline(evaluation.code);
        // Its champion was overturned while the task ran. Nobody can win or lose against that model.
        if (entry.project.status == ProjectStatus.SUSPENDED) return Outcome.EVALUATOR_FAILED;
        Outcome outcome =
            Outcomes.ofChallenger(evaluation, entry.requiredGain(projectId, index), entry.project.worseTolerance);
        if (outcome != Outcome.IMPROVED) return outcome;
        // Its champion's win was undone while the task ran. Without that model, nobody could verify this verdict.
        if (_isChampionUndone(entry, index)) return Outcome.NOT_IMPROVED;
        // Crowning a model for nothing would let a contributor pile up rare failures in the champion.
        return Rewards.isPaidFor(entry.project, evaluation.challengerScore) ? Outcome.NOT_IMPROVED : outcome;
    }

    function _emitSettled(uint256 projectId, uint32 index, Outcome outcome, Evaluation calldata evaluation) private {
        emit IModelSubmission.SubmissionSettled(
            projectId,
            index,
            evaluation.taskId,
            outcome,
            evaluation.championScore,
            evaluation.challengerScore,
            evaluation.gainLowerBound
        );
    }

    function _settleBaseline(Market storage self, uint256 projectId, Outcome outcome, int64 score) private {
        ProjectRecord storage project = self.entries[projectId].project;
        project.budgetFree -= project.fee;
        if (outcome != Outcome.NOT_IMPROVED) return _cancel(self, projectId);
        project.status = ProjectStatus.OPEN;
        Champions.crown(self.entries[projectId], Submissions.BASELINE, score);
        if (project.rewardRule != RewardRule.FIXED) project.baselineScore = score;
        emit IModelSubmission.ProjectOpened(projectId, score);
    }

    function _cancel(Market storage self, uint256 projectId) private {
        self.entries[projectId].project.status = ProjectStatus.CANCELLED;
        emit IModelSubmission.ProjectCancelled(projectId);
        self.refund(projectId);
    }

    /// @dev Decide whether the budget or the bond pays an evaluated submission's fee, and return the split of the bond.
    /// @param isDeclined The model would have won without its price.
    function _payFee(Market storage self, ProjectEntry storage entry, uint32 index, Outcome outcome, bool isDeclined)
        private
        returns (BondShares memory shares)
    {
        ProjectRecord storage project = entry.project;
        // The model had no chance against a champion that was undone meanwhile, and may beat the restored one.
        if ((outcome == Outcome.NOT_IMPROVED || outcome == Outcome.WORSE) && _isChampionUndone(entry, index)) {
            project.budgetFree -= project.fee;
            return BondShares(project.bond, 0, true);
        }
        // If the owner paid for a declined win, a contributor could wait for its luckiest seed for free.
        if (isDeclined || _isExcused(entry, index, outcome)) return BondShares(project.bond - project.fee, 0, false);
        shares = Rewards.splitBond(outcome, project.bond, project.fee, entry.paysMisses(self.limits));
        if (shares.ownerPays) project.budgetFree -= project.fee;
    }

    function _isChampionUndone(ProjectEntry storage entry, uint32 index) private view returns (bool) {
        return entry.submissions[index].k < entry.undoneBelow;
    }

    /// @dev Return whether a verdict that would cost the bond costs only the fee.
    function _isExcused(ProjectEntry storage entry, uint32 index, Outcome outcome) private view returns (bool) {
        if (outcome != Outcome.WORSE && outcome != Outcome.INVALID) return false;
        // An attacker can withhold its file for one fee, so a higher cost would punish only honest contributors.
        if (entry.isSealed()) return true;
        // The model may well have beaten the champion at the time of its commit.
        return outcome == Outcome.WORSE && entry.isOvertaken(index);
    }

    function _returnBond(
        Market storage self,
        uint256 projectId,
        uint32 index,
        BondShares memory shares,
        address treasury
    ) private {
        ProjectEntry storage entry = self.entries[projectId];
        self.slash(projectId, index, shares.treasury, treasury);
        Extensions.refund(self, projectId, index);
        if (shares.contributor == 0) return;
        address payer = entry.payerOf(index);
        emit IModelSubmission.BondReturned(projectId, index, payer, shares.contributor);
        self.escrow.credit(payer, self.tokenOf(entry.project), shares.contributor);
    }
}
