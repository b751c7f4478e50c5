// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {CompetitionRecord, VERSION_2} from "../../types/Competition.sol";
import {Project, ProjectStatus} from "../../types/Types.sol";
import {Ranking} from "../projects/Ranking.sol";

/// @title Derives a competition's phase, and keeps the clocks of its release period, claim period and turns.
library Phases {
    using Ranking for Ranking.Queue;

    /// @notice Start the claim period. The first turn follows it without a call.
    function openClaims(CompetitionRecord storage self, uint256 projectId, uint32 claimTime, uint32 turnTime) internal {
        uint40 claimsUntil = currentTime() + claimTime;
        self.claimsUntil = claimsUntil;
        self.turnFrom = claimsUntil;
        self.waitingSince = claimsUntil;
        emit IHoldout.HoldoutReleased(projectId, self.data, claimsUntil, turnTime);
    }

    /// @notice Let the running period end two turns from now.
    function prolong(CompetitionRecord storage self, uint256 projectId, IHoldout.Phase phase, uint40 turnTime)
        internal
    {
        uint40 until = currentTime() + 2 * turnTime;
        if (phase == IHoldout.Phase.AWAITING_TEST_SET) self.releaseUntil = until;
        else if (phase == IHoldout.Phase.CLAIMS) (self.claimsUntil, self.turnFrom) = (until, until);
        else self.turnFrom = until - turnTime;
        emit IHoldout.PeriodProlonged(projectId, phase, until);
    }

    // ---- views

    /// @dev Every condition for WON and NO_WINNER is permanent, so bonds are safe to refund from then on.
    function phaseOf(CompetitionRecord storage self, uint256 projectId, IModelSubmission market)
        internal
        view
        returns (IHoldout.Phase)
    {
        if (self.deadline == 0) return IHoldout.Phase.NONE;
        if (self.isWon) return IHoldout.Phase.WON;
        if (self.index != 0) return self.claimsUntil == 0 ? IHoldout.Phase.CHECKING : IHoldout.Phase.VERIFICATION;
        if (self.ending != IHoldout.Ending.NONE) return IHoldout.Phase.NO_WINNER;
        if (hasEnded(market.getProject(projectId))) return IHoldout.Phase.NO_WINNER;
        if (block.timestamp < self.deadline) return IHoldout.Phase.REGISTRATION;
        // An owner does not forfeit its guarantee by keeping a test set that nobody needs.
        if (self.version == VERSION_2 && self.entryCount == 0) return IHoldout.Phase.NO_WINNER;
        if (self.claimsUntil == 0) return IHoldout.Phase.AWAITING_TEST_SET;
        if (block.timestamp < self.claimsUntil) return IHoldout.Phase.CLAIMS;
        return self.ranking.best() == 0 ? IHoldout.Phase.NO_WINNER : IHoldout.Phase.TURN;
    }

    function requirePhase(
        CompetitionRecord storage self,
        uint256 projectId,
        IModelSubmission market,
        IHoldout.Phase expected
    ) internal view {
        IHoldout.Phase phase = phaseOf(self, projectId, market);
        if (phase != expected) revert IHoldout.WrongPhase(phase);
    }

    /// @notice Revert unless models can be registered.
    function requireRegistration(CompetitionRecord storage self) internal view {
        // Only the deadline is checked, because querying the market for the phase would cost 50 % more gas.
        if (self.deadline == 0) revert IHoldout.WrongPhase(IHoldout.Phase.NONE);
        if (block.timestamp >= self.deadline) revert IHoldout.RegistrationOver(self.deadline);
    }

    function requireVersion(CompetitionRecord storage self, uint8 expected) internal view {
        if (self.version != expected) revert IHoldout.WrongVersion(self.version);
    }

    /// @notice Return the end of a timed phase. Nobody can release or enter during a pause, so those two periods last
    ///         at least one turn beyond it.
    function endOf(CompetitionRecord storage self, IHoldout.Phase phase, uint256 pausedUntil, uint32 turnTime)
        internal
        view
        returns (uint40)
    {
        if (phase == IHoldout.Phase.CLAIMS) return self.claimsUntil;
        uint256 until = phase == IHoldout.Phase.TURN ? self.turnFrom + turnTime : self.releaseUntil;
        return SafeCast.toUint40(Math.max(until, pausedUntil + turnTime));
    }

    /// @notice Return whether the phase is a period in which the owner or an entrant must act.
    function isTimed(IHoldout.Phase phase) internal pure returns (bool) {
        return
            phase == IHoldout.Phase.AWAITING_TEST_SET || phase == IHoldout.Phase.CLAIMS || phase == IHoldout.Phase.TURN;
    }

    function isOver(IHoldout.Phase phase) internal pure returns (bool) {
        return phase == IHoldout.Phase.WON || phase == IHoldout.Phase.NO_WINNER;
    }

    /// @notice Return whether the project has permanently stopped accepting submissions.
    function hasEnded(Project memory project) internal view returns (bool) {
        bool isLive = project.status == ProjectStatus.BASELINE || project.status == ProjectStatus.OPEN;
        return !isLive || block.number >= project.openUntil;
    }

    function currentTime() internal view returns (uint40) {
        return SafeCast.toUint40(block.timestamp);
    }
}
