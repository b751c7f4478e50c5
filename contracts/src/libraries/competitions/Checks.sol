// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {CompetitionRecord} from "../../types/Competition.sol";
import {Outcome, Project} from "../../types/Types.sol";
import {Phases} from "./Phases.sol";

/// @title The check of a released test set, in which operators score the baseline against itself.
/// @dev Its verdict proves that operators hold the test set before any entrant risks a bond or a model. The check is a
///      submission of Holdout's own. It has no bond, and the project's budget pays its fee.
library Checks {
    /// @notice Commit and reveal the baseline. Reverts unless its task opens.
    function start(CompetitionRecord storage self, uint256 projectId, Project memory project, IModelSubmission market)
        internal
    {
        // The winner's fee must remain.
        if (project.budgetFree < 2 * uint256(project.fee)) revert IHoldout.ProjectUnderfunded(projectId);
        // The first release makes the digest public. If anyone could retry, an attacker could use up the budget.
        if (self.checks == 0) self.releaser = msg.sender;
        if (msg.sender != self.releaser && msg.sender != project.owner) {
            revert IModelSubmission.NotProjectOwner(msg.sender);
        }

        string memory cid = self.baselineCid;
        uint32 index = project.submissionCount;
        self.index = index;
        ++self.checks;
        // slither-disable-next-line unused-return It returns `index`.
        market.commitFor(projectId, market.commitmentOf(projectId, address(this), cid, 0), address(this), "");
        // slither-disable-next-line reentrancy-events The market is trusted, and Holdout's guard is held.
        emit IHoldout.CheckStarted(projectId, index, self.data);
        market.reveal(projectId, index, cid, 0);
    }

    /// @notice Record the check's outcome. Return whether the test set was unavailable and may be released again.
    /// @param releaseUntil The end of the release period, allowing for pauses.
    function finish(
        CompetitionRecord storage self,
        uint256 projectId,
        Outcome outcome,
        uint40 releaseUntil,
        uint32 turnTime
    ) internal returns (bool mayRetry) {
        uint40 time = Phases.currentTime();
        // However late the first check ends, the owner gets one turn to retry.
        if (self.checks == 1 && releaseUntil < time + turnTime) releaseUntil = time + turnTime;
        mayRetry = outcome == Outcome.UNAVAILABLE && time < releaseUntil;
        if (mayRetry) (self.releaseUntil, self.waitingSince) = (releaseUntil, time);
        emit IHoldout.CheckEnded(projectId, self.index, outcome, mayRetry ? releaseUntil : 0);
        self.index = 0;
    }

    /// @notice Return how a competition ends whose last check had this outcome and did not pass.
    function endingOf(Outcome outcome) internal pure returns (IHoldout.Ending) {
        if (outcome == Outcome.UNAVAILABLE) return IHoldout.Ending.WITHHELD;
        if (outcome == Outcome.EXPIRED) return IHoldout.Ending.UNCHECKED;
        return outcome == Outcome.CANCELLED ? IHoldout.Ending.ABANDONED : IHoldout.Ending.UNUSABLE;
    }
}
