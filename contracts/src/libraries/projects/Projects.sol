// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Ledger, Market, ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {Project, ProjectParams, ProjectStatus, SubmissionStatus, Terms} from "../../types/Types.sol";
import {Digests} from "../Digests.sol";
import {Escrow} from "./Escrow.sol";
import {Pools} from "./Pools.sol";
import {ProjectRules} from "./ProjectRules.sol";
import {Submissions} from "./Submissions.sol";

/// @title A project's life cycle and its unreserved pool and budget.
library Projects {
    using Escrow for Ledger;
    using Submissions for ProjectEntry;

    uint64 internal constant ESCROW_GRACE = 7 days;

    // ---- state changes

    /// @notice Store a new project and its baseline submission.
    function create(ProjectEntry storage self, ProjectParams calldata params, uint16 tokenId) internal {
        ProjectRecord storage project = self.project;
        project.poolFree = params.pool;
        project.budgetFree = params.budget;
        project.minGain = SafeCast.toInt32(params.minGain);
        project.status = ProjectStatus.BASELINE;
        project.rewardRule = params.rewardRule;
        project.tokenId = tokenId;
        project.headSince = uint40(block.number);
        project.maxReward = params.maxReward;
        project.disputeBlocks = params.disputeBlocks;
        project.bond = params.bond;
        project.fee = params.fee;
        project.worseTolerance = SafeCast.toInt32(params.worseTolerance);
        project.ownerPaysMisses = params.ownerPaysMisses;
        project.attemptBlocks = params.attemptBlocks;
        project.rewardRate = params.rewardRate;
        project.submissionCount = 1;
        project.openUntil = params.openUntil;
        project.revealBlocks = params.revealBlocks;
        project.seedDelay = params.seedDelay;
        project.quorumBps = params.quorumBps;
        project.maxAttempts = params.maxAttempts;
        Terms memory terms = Terms({
            architectureCid: params.architectureCid,
            parametersCid: params.parametersCid,
            evaluatorCid: params.evaluatorCid,
            rounds: params.rounds,
            alphaPpm: params.alphaPpm,
            tolerance: params.tolerance
        });
        self.write(Submissions.BASELINE, msg.sender, SubmissionStatus.REVEALED, Digests.termsHash(terms));
    }

    /// @notice Add funds to the reward pool and the budget.
    /// @dev Leaves headroom for reserved and withheld amounts, at most one reward per challenger. If they overflowed
    ///      when they were returned, their task could never end.
    function topUp(ProjectEntry storage self, uint256 projectId, uint96 pool, uint96 budget) internal {
        ProjectRecord storage project = self.project;
        if (project.status != ProjectStatus.BASELINE && project.status != ProjectStatus.OPEN) {
            revert IModelSubmission.ProjectNotOpen(projectId);
        }
        uint256 outstanding = uint256(project.maxReward) * (project.submissionCount - 1);
        uint256 largestPool = uint256(project.poolFree) + pool + outstanding;
        uint256 largestBudget = uint256(project.budgetFree) + budget + project.fee;
        if (largestPool > type(uint96).max) revert IModelSubmission.BadParameter("pool");
        if (largestBudget > ProjectRules.MAX_BUDGET) revert IModelSubmission.BadParameter("budget");
        project.poolFree += pool;
        project.budgetFree += budget;
    }

    /// @notice Close the project to new commits.
    function close(ProjectEntry storage self, uint256 projectId) internal {
        ProjectRecord storage project = self.project;
        bool isSuspended = project.status == ProjectStatus.SUSPENDED;
        bool isClosable = project.status == ProjectStatus.OPEN || isSuspended;
        bool mayClose = msg.sender == ownerOf(self) || block.number >= project.openUntil;
        if (!isClosable) revert IModelSubmission.ProjectNotOpen(projectId);
        if (!mayClose) revert IModelSubmission.NotProjectOwner(msg.sender);
        if (isSuspended && pendingIn(self) > 0) revert IModelSubmission.SubmissionsPending(projectId);

        project.status = ProjectStatus.CLOSED;
        self.closedAt = uint40(block.timestamp);
        if (block.number >= project.openUntil) return;
        self.originalUntil = project.openUntil;
        project.openUntil = uint40(block.number);
    }

    /// @notice Suspend a project whose evaluator or champion cannot be trusted. It can then only be closed.
    function suspend(ProjectEntry storage self, uint256 projectId) internal {
        ProjectRecord storage project = self.project;
        if (project.status == ProjectStatus.SUSPENDED) return;
        project.status = ProjectStatus.SUSPENDED;
        emit IModelSubmission.ProjectSuspended(projectId);
    }

    /// @notice Credit the unreserved pool and budget to the owner.
    function refund(Market storage self, uint256 projectId) internal {
        ProjectEntry storage entry = self.entries[projectId];
        ProjectRecord storage project = entry.project;
        uint256 left = uint256(project.poolFree) + project.budgetFree;
        project.poolFree = 0;
        project.budgetFree = 0;
        emit IModelSubmission.EscrowReturned(projectId, ownerOf(entry), left);
        self.escrow.credit(ownerOf(entry), tokenOf(self, project), left);
    }

    /// @notice Credit part of a submission's bond or prepaid fees to the treasury.
    function slash(Market storage self, uint256 projectId, uint32 index, uint96 amount, address treasury) internal {
        if (amount == 0) return;
        emit IModelSubmission.BondSlashed(projectId, index, amount);
        self.escrow.credit(treasury, tokenOf(self, self.entries[projectId].project), amount);
    }

    /// @notice Credit a competition's guaranteed part to the treasury, and return the amount.
    function forfeitGuarantee(Market storage self, uint256 projectId, address treasury)
        internal
        returns (uint96 amount)
    {
        ProjectEntry storage entry = entryOf(self, projectId);
        amount = entry.guarantee.amount;
        // After `openUntil`, the owner may have withdrawn the pool before anyone settled the check.
        if (amount > entry.project.poolFree) amount = entry.project.poolFree;
        entry.project.poolFree -= amount;
        self.escrow.credit(treasury, tokenOf(self, entry.project), amount);
    }

    // ---- views

    /// @notice Return a project's storage entry. Reverts if the project does not exist.
    function entryOf(Market storage self, uint256 projectId) internal view returns (ProjectEntry storage entry) {
        entry = self.entries[projectId];
        if (entry.project.status == ProjectStatus.NONE) revert IModelSubmission.UnknownProject(projectId);
    }

    function tokenOf(Market storage self, ProjectRecord storage project) internal view returns (address) {
        return self.escrow.tokenAt(project.tokenId);
    }

    function ownerOf(ProjectEntry storage self) internal view returns (address) {
        return self.submissions[Submissions.BASELINE].contributor;
    }

    /// @notice Return `openUntil` as it was published, even if the project was closed earlier.
    function publishedUntil(ProjectEntry storage self) internal view returns (uint40) {
        return self.originalUntil != 0 ? self.originalUntil : self.project.openUntil;
    }

    function pendingIn(ProjectEntry storage self) internal view returns (uint256) {
        return self.project.submissionCount - self.project.head;
    }

    /// @notice Convert the stored project to the public `Project` struct.
    function toView(ProjectEntry storage self, address token) internal view returns (Project memory seen) {
        ProjectRecord storage project = self.project;
        seen.status = project.status;
        seen.owner = ownerOf(self);
        seen.token = token;
        seen.createdAt = self.submissions[Submissions.BASELINE].since;
        seen.poolFree = project.poolFree;
        seen.budgetFree = project.budgetFree;
        seen.submissionCount = project.submissionCount;
        seen.head = project.head;
        seen.headSince = project.headSince;
        seen.evaluated = project.evaluated;
        seen.championIndex = project.championIndex;
        seen.championScore = project.championScore;
        seen.baselineScore = project.baselineScore;
        seen.rewardsPaid = project.rewardsPaid;
        seen.rewardRule = project.rewardRule;
        seen.maxReward = project.maxReward;
        seen.rewardRate = project.rewardRate;
        seen.bond = project.bond;
        seen.fee = project.fee;
        seen.minGain = project.minGain;
        seen.worseTolerance = project.worseTolerance;
        seen.quorumBps = project.quorumBps;
        seen.seedDelay = project.seedDelay;
        seen.maxAttempts = project.maxAttempts;
        seen.attemptBlocks = project.attemptBlocks;
        seen.revealBlocks = project.revealBlocks;
        seen.disputeBlocks = project.disputeBlocks;
        seen.openUntil = project.openUntil;
        seen.ownerPaysMisses = project.ownerPaysMisses;
        seen.termsHash = self.submissions[Submissions.BASELINE].content;
        seen.reserved = Pools.reservedIn(self);
    }
}
