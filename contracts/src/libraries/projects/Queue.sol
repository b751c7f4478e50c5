// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Market, Need, ProjectEntry, Wait} from "../../types/Market.sol";
import {Outcome, ProjectStatus, Submission, SubmissionStatus, TaskRequest} from "../../types/Types.sol";
import {Endings} from "./Endings.sol";
import {Extensions} from "./Extensions.sol";
import {Gates} from "./Gates.sol";
import {Projects} from "./Projects.sol";
import {Submissions} from "./Submissions.sol";

/// @title The head of a project's queue: it is shown and opens, waits, or is dropped.
/// @dev A model is public from its reveal on, so it is revealed only by the call that opens its task.
library Queue {
    using Endings for Market;
    using Gates for ProjectEntry;
    using Projects for Market;
    using Submissions for ProjectEntry;

    /// Blocks in which a new head can be revealed before its contributor's time starts. Most are, and nobody pays for a
    /// call that starts it.
    uint256 internal constant UNHURRIED_BLOCKS = 10;

    /// @notice Show the head's model and open its task, or revert.
    function reveal(
        Market storage self,
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        IAttestationCenter center
    ) internal {
        ProjectEntry storage entry = self.entries[projectId];
        entry.show(index, parametersCid);
        emit IModelSubmission.SubmissionRevealed(projectId, index, parametersCid);
        bool isLive = _canServe(entry, index) && entry.hasData(projectId, index);
        if (!isLive || !_tryOpen(entry, projectId, index, center)) revert IModelSubmission.OpeningFailed();
    }

    /// @notice End an overtaken head at its contributor's request, as its silence would have ended it later.
    function forfeit(Market storage self, uint256 projectId, uint32 index, address treasury) internal {
        ProjectEntry storage entry = self.entryOf(projectId);
        entry.requireNext(index);
        if (msg.sender != entry.submissions[index].contributor) revert IModelSubmission.NotContributor(msg.sender);
        if (!entry.isOvertaken(index)) revert IModelSubmission.NotOvertaken(index);
        self.drop(projectId, index, _canServe(entry, index) ? Outcome.UNREVEALED : Outcome.CANCELLED, treasury);
    }

    /// @notice Do one step at the head. Return false if there is nothing to do now.
    function step(
        Market storage self,
        uint256 projectId,
        IAttestationCenter center,
        uint64 pausedUntil,
        address treasury
    ) internal returns (bool) {
        ProjectEntry storage entry = self.entries[projectId];
        uint32 head = entry.project.head;
        SubmissionStatus status = entry.submissions[head].status;
        if (status == SubmissionStatus.NONE || status == SubmissionStatus.EVALUATING) return false;

        // What is hidden stays hidden, and its bond returns.
        if (!_canServe(entry, head)) {
            self.drop(projectId, head, Outcome.CANCELLED, treasury);
            return true;
        }
        if (status == SubmissionStatus.REVEALED && _tryOpen(entry, projectId, head, center)) {
            // For `expire`: has there been a pause since?
            if (entry.submissions[head].opening > 1) entry.wait.pausedUntil = pausedUntil;
            return true;
        }
        Need need = Need.OPERATORS;
        if (status == SubmissionStatus.COMMITTED && center.canOpen()) {
            need = entry.hasData(projectId, head) ? Need.REVEAL : Need.DATA;
        }
        return _wait(self, projectId, Wait(head, need, uint40(block.number), pausedUntil), treasury);
    }

    function _canServe(ProjectEntry storage entry, uint32 head) private view returns (bool) {
        return entry.project.status != ProjectStatus.SUSPENDED && entry.canPay(head);
    }

    /// @dev Open the head's next task, unless AttestationCenter refuses (too few operators, pause).
    ///      The effects follow the call, so that a refusal has none. This is safe: AttestationCenter is immutable and
    ///      part of this system, and the guard refuses all other calls meanwhile.
    function _tryOpen(ProjectEntry storage entry, uint256 projectId, uint32 head, IAttestationCenter center)
        private
        returns (bool)
    {
        TaskRequest memory request = entry.requestFor(projectId, head);
        try center.openTask(request) {}
        catch (bytes memory reason) {
            // Every refusal has a reason. An empty reason means out of gas: a caller that sends too little gas must not
            // cause the head to be cancelled.
            if (reason.length == 0) revert IModelSubmission.OpeningFailed();
            return false;
        }
        entry.start(head, request.k);
        return true;
    }

    // ---- the time limits of a head

    /// @notice Return what the head waits for, and the last block in which it may come.
    function waitOf(Market storage self, uint256 projectId) internal view returns (uint32, Need, uint256) {
        ProjectEntry storage entry = self.entryOf(projectId);
        Wait memory wait = entry.wait;
        SubmissionStatus status = entry.submissions[entry.project.head].status;
        bool isWaiting = status == SubmissionStatus.COMMITTED || status == SubmissionStatus.REVEALED;
        if (!isWaiting || wait.index != entry.project.head) return (entry.project.head, Need.NOTHING, 0);
        return (wait.index, wait.need, wait.need == Need.NOTHING ? 0 : _endOf(self, entry, wait));
    }

    /// @dev Start the time of a head that waits, or drop it when its time is over. Return false if there is nothing to do.
    function _wait(Market storage self, uint256 projectId, Wait memory wait, address treasury) private returns (bool) {
        if (block.timestamp < wait.pausedUntil) return false; // no time runs in a pause

        ProjectEntry storage entry = self.entries[projectId];
        bool isRevealDue = wait.need == Need.REVEAL;
        if (!_isSame(entry.wait, wait)) {
            if (isRevealDue && block.number <= entry.headSince() + UNHURRIED_BLOCKS) return false;
            entry.wait = wait;
            emit IModelSubmission.HeadWaits(projectId, wait.index, wait.need, _endOf(self, entry, wait));
            return true;
        }
        if (block.number <= _endOf(self, entry, entry.wait)) return false;
        // Operators can also block a verdict by leaving, so a prepaid fee buys a public model another wait for them.
        bool isPublic = entry.submissions[wait.index].status == SubmissionStatus.REVEALED;
        if (isPublic && Extensions.renew(self, projectId, wait.index, treasury)) entry.reopen(projectId, wait.index);
        else self.drop(projectId, wait.index, isRevealDue ? Outcome.UNREVEALED : Outcome.CANCELLED, treasury);
        return true;
    }

    /// @dev The last block in which what is needed may come.
    function _endOf(Market storage self, ProjectEntry storage entry, Wait memory wait) private view returns (uint256) {
        if (wait.need == Need.DATA) return entry.gate.until;
        return wait.since + (wait.need == Need.REVEAL ? entry.project.revealBlocks : self.limits.openTimeout);
    }

    function _isSame(Wait storage last, Wait memory wait) private view returns (bool) {
        return last.index == wait.index && last.need == wait.need && last.pausedUntil == wait.pausedUntil;
    }
}
