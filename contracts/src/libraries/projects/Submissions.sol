// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Need, ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {
    Outcome,
    ProjectStatus,
    RewardRule,
    Submission,
    SubmissionStatus,
    TaskFunds,
    TaskRequest
} from "../../types/Types.sol";
import {Digests} from "../Digests.sol";
import {Offers} from "./Offers.sol";
import {Pools} from "./Pools.sol";

/// @title A submission's state transitions, and the funds that its task reserves.
library Submissions {
    uint32 internal constant BASELINE = 0;
    uint8 internal constant MAX_TASKS = type(uint8).max; // per submission: a task id counts them in one byte

    // ---- state changes, in the order of a submission's life cycle

    /// @notice Append a committed submission to the queue, with the caller as the payer of its bond.
    function push(
        ProjectEntry storage self,
        uint256 projectId,
        bytes32 commitment,
        address contributor,
        IModelSubmission.Limits storage limits
    ) internal returns (uint32 index) {
        ProjectRecord storage project = self.project;
        if (project.status != ProjectStatus.OPEN || block.number >= project.openUntil) {
            revert IModelSubmission.ProjectNotOpen(projectId);
        }
        index = project.submissionCount;
        _requirePlace(self, index, contributor, limits);
        project.submissionCount = index + 1;
        write(self, index, contributor, SubmissionStatus.COMMITTED, commitment);
        if (contributor == msg.sender) return index;

        project.hasExtras = true;
        self.payers[index] = msg.sender;
        emit IModelSubmission.SubmissionPaidFor(projectId, index, msg.sender);
    }

    /// @notice Store a new submission.
    function write(
        ProjectEntry storage self,
        uint32 index,
        address contributor,
        SubmissionStatus status,
        bytes32 content
    ) internal {
        Submission storage submission = self.submissions[index];
        submission.contributor = contributor;
        submission.since = uint40(block.number);
        submission.status = status;
        submission.content = content;
    }

    /// @notice Mark a submission as revealed, and replace its commitment with the hash of the model's CID.
    function show(ProjectEntry storage self, uint256 projectId, uint32 index, string calldata parametersCid) internal {
        Submission storage submission = self.submissions[index];
        submission.status = SubmissionStatus.REVEALED;
        submission.since = uint40(block.number);
        submission.content = Digests.cidHash(parametersCid);
        emit IModelSubmission.SubmissionRevealed(projectId, index, parametersCid);
    }

    /// @notice Mark the head as EVALUATING, and reserve its fee and, for a challenger, the largest reward.
    function start(ProjectEntry storage self, uint32 index, uint32 k) internal {
        ProjectRecord storage project = self.project;
        Submission storage submission = self.submissions[index];
        project.budgetFree -= project.fee;
        if (index != BASELINE) {
            uint96 reserved = Pools.largestReward(self);
            project.poolFree -= reserved;
            if (_isPriced(self)) self.funds[k] = TaskFunds(project.rewardsPaid, reserved);
            ++project.evaluated;
        }
        submission.status = SubmissionStatus.EVALUATING;
        submission.k = k;
        ++submission.opening;
    }

    /// @notice Return the funds that `start` reserved to the pool and the budget.
    function unreserve(ProjectEntry storage self) internal {
        ProjectRecord storage project = self.project;
        project.budgetFree += project.fee;
        project.poolFree += Pools.reservedIn(self);
    }

    /// @notice Put the head back to REVEALED, where it waits for its next task with a fresh timeout.
    function reopen(ProjectEntry storage self, uint256 projectId, uint32 index) internal {
        self.submissions[index].status = SubmissionStatus.REVEALED;
        self.project.headSince = uint40(block.number);
        self.wait.need = Need.NOTHING;
        emit IModelSubmission.SubmissionReopened(projectId, index);
    }

    /// @notice Mark the head as FINAL with this outcome, and move the queue on to the next submission.
    function finish(ProjectEntry storage self, uint32 index, Outcome outcome) internal {
        Submission storage submission = self.submissions[index];
        submission.status = SubmissionStatus.FINAL;
        submission.outcome = outcome;
        self.project.head = index + 1;
        self.project.headSince = uint40(block.number);
    }

    /// @dev Revert if the queue is full, or if the contributor or the payer has too many pending submissions. The two
    ///      roles are counted separately. The owner can raise its sponsor's limit but not lower it, so that it cannot
    ///      shut anyone out. Counting takes at most `maxPending` reads, whereas a stored count would cost a new storage
    ///      word per contributor.
    function _requirePlace(
        ProjectEntry storage self,
        uint32 index,
        address contributor,
        IModelSubmission.Limits storage limits
    ) private view {
        uint32 head = self.project.head;
        if (index - head >= limits.maxPending) revert IModelSubmission.TooManyPending(limits.maxPending);
        uint256 own = 0;
        uint256 paid = 0;
        for (uint32 i = head; i < index; ++i) {
            if (self.submissions[i].contributor == contributor) ++own;
            if (payerOf(self, i) == msg.sender) ++paid;
        }
        uint256 most = limits.maxPendingPerAccount;
        if (own >= most) revert IModelSubmission.TooManyPendingOfAccount(most);
        bool isSponsor = self.project.hasExtras && msg.sender == self.sponsor.account;
        if (isSponsor && self.sponsor.places > most) most = self.sponsor.places;
        if (paid >= most) revert IModelSubmission.TooManyPendingOfAccount(most);
    }

    // ---- views

    /// @notice Return the account that paid a submission's bond, which also receives any refund.
    function payerOf(ProjectEntry storage self, uint32 index) internal view returns (address payer) {
        if (self.project.hasExtras) payer = self.payers[index];
        if (payer == address(0)) payer = self.submissions[index].contributor;
    }

    function requireRunning(ProjectEntry storage self, uint256 projectId, uint32 index) internal view {
        if (self.submissions[index].status != SubmissionStatus.EVALUATING) {
            revert IModelSubmission.SubmissionNotRunning(projectId, index);
        }
    }

    function requireUnrevealed(ProjectEntry storage self, uint32 index) internal view {
        if (self.submissions[index].status != SubmissionStatus.COMMITTED) {
            revert IModelSubmission.SubmissionNotCommitted(index);
        }
    }

    /// @notice Revert unless the submission is unrevealed and at the head of the queue.
    function requireNext(ProjectEntry storage self, uint32 index) internal view {
        requireUnrevealed(self, index);
        if (index != self.project.head) revert IModelSubmission.SubmissionNotNext(self.project.head);
    }

    /// @notice Return whether the champion has changed since the submission was committed.
    function isOvertaken(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        return index < self.overtakenBelow;
    }

    /// @notice Return whether the pool and the budget cover the reward and the fee of the head's task.
    /// @dev Once true, this stays true while the head waits, because only tasks take funds from a project that has
    ///      pending submissions. `Offers.isOutdated` decides whether the remainder of a CAPPED pool is enough.
    function canPay(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        ProjectRecord storage project = self.project;
        if (project.budgetFree < project.fee) return false;
        return index == BASELINE || project.poolFree >= project.maxReward || Pools.paysRemainder(project);
    }

    /// @notice Return whether the owner pays the fee of a NOT_IMPROVED submission that was just settled.
    /// @dev A copy of the champion is NOT_IMPROVED too, and would cost an attacker only gas. The owner therefore pays
    ///      only while that cannot shut others out: the budget still covers one fee for each reward in the pool, and
    ///      the queue is less than half full.
    function paysMisses(ProjectEntry storage self, IModelSubmission.Limits storage limits)
        internal
        view
        returns (bool)
    {
        ProjectRecord storage project = self.project;
        if (!project.ownerPaysMisses) return false;
        uint256 rewards = Pools.rewardsIn(project);
        uint256 pending = project.submissionCount - project.head;
        return project.budgetFree >= (rewards + 1) * project.fee && 2 * pending < limits.maxPending;
    }

    /// @notice Return the block in which the unrevealed head reached the front of the queue.
    function headSince(ProjectEntry storage self) internal view returns (uint256) {
        uint40 committed = self.submissions[self.project.head].since;
        return self.project.headSince > committed ? self.project.headSince : committed;
    }

    /// @notice Return the id of a submission's latest task, or zero if none was opened.
    function lastTaskOf(ProjectEntry storage self, uint256 projectId, uint32 index) internal view returns (bytes32) {
        uint8 opening = self.submissions[index].opening;
        if (opening == 0) return 0;
        return Digests.taskId(block.chainid, address(this), projectId, index, opening - 1);
    }

    /// @notice Build the request for a submission's next task.
    /// @dev Every task of a challenger takes a new `k`, including a submission's second task. Its new seed is another
    ///      chance of a false promotion, which α_k must account for. The baseline cannot be promoted, and has k = 0.
    function requestFor(ProjectEntry storage self, uint256 projectId, uint32 index)
        internal
        view
        returns (TaskRequest memory)
    {
        ProjectRecord storage project = self.project;
        Submission storage submission = self.submissions[index];
        uint8 opening = submission.opening;
        uint32 k = index == BASELINE ? 0 : project.evaluated;
        bytes32 taskId = Digests.taskId(block.chainid, address(this), projectId, index, opening);
        bytes32 terms = self.submissions[BASELINE].content;
        bytes32 champion = self.submissions[project.championIndex].content;
        bytes32 inputRoot = Digests.inputRoot(taskId, terms, champion, submission.content, k);
        if (index != BASELINE) inputRoot = _extendRoot(self, projectId, index, inputRoot);
        return TaskRequest({
            taskId: taskId,
            projectId: SafeCast.toUint40(projectId),
            submissionIndex: index,
            opening: opening,
            inputRoot: inputRoot,
            k: k,
            championIndex: project.championIndex,
            quorumBps: project.quorumBps,
            attemptBlocks: project.attemptBlocks,
            seedDelay: project.seedDelay,
            maxAttempts: project.maxAttempts
        });
    }

    /// @dev Add the facts on which a challenger's verdict depends besides the models. Operators read at different
    ///      blocks, and an undone win changes `rewardsPaid` while a task runs, so they must get them from the input.
    function _extendRoot(ProjectEntry storage self, uint256 projectId, uint32 index, bytes32 root)
        private
        view
        returns (bytes32)
    {
        ProjectRecord storage project = self.project;
        if (_isPriced(self)) {
            return Digests.inputRootWithRewards(root, project.rewardsPaid, project.rewardRate, project.minGain);
        }
        if (Offers.isSealed(self)) return root;
        root = Digests.inputRootWithData(root, self.data[index]);
        if (!self.gate.isHoldout) return root;
        return Digests.inputRootWithEntries(root, IHoldout(self.gate.where).entryCountOf(projectId));
    }

    /// @dev Return whether the project is continuous, and pays by the gain.
    function _isPriced(ProjectEntry storage self) private view returns (bool) {
        return self.project.rewardRule != RewardRule.FIXED && Offers.isSealed(self);
    }
}
