// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Market, Need, OfferRecord, ProjectEntry, ProjectRecord, Wait} from "../../types/Market.sol";
import {Outcome, ProjectStatus, Submission, SubmissionStatus, TaskRequest} from "../../types/Types.sol";
import {Endings} from "./Endings.sol";
import {Extensions} from "./Extensions.sol";
import {Gates} from "./Gates.sol";
import {Guarantees} from "./Guarantees.sol";
import {Offers} from "./Offers.sol";
import {Pools} from "./Pools.sol";
import {Projects} from "./Projects.sol";
import {Submissions} from "./Submissions.sol";

/// @title Processes the head of a project's queue: reveals it and opens its task, runs its timeouts, or drops it.
/// @dev A reveal makes a model public, so it succeeds only if the same call opens the model's task. An offer keeps the
///      model secret, so it can wait at any place in the queue.
library Queue {
    using Endings for Market;
    using Gates for ProjectEntry;
    using Offers for ProjectEntry;
    using Projects for Market;
    using Submissions for ProjectEntry;

    /// The grace period before a new head's reveal period can be started. Most heads are revealed within it, which
    /// saves the transaction that would start the period.
    uint256 internal constant UNHURRIED_BLOCKS = 10;
    /// The shortest reveal period of a sealed project's head. A plain model cannot be revealed before its turn, which
    /// may come after the time to offer is over.
    uint256 internal constant MIN_TURN_BLOCKS = 10;

    /// @notice Reveal the head's model and open its task. Reverts if the task cannot open.
    function reveal(
        Market storage self,
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        IAttestationCenter center
    ) internal {
        ProjectEntry storage entry = self.entries[projectId];
        entry.show(projectId, index, parametersCid);
        bool isChampionFinal = !_isChampionSecret(entry) && !Pools.awaitsUndoing(entry);
        bool isLive = _canServe(entry, index) && isChampionFinal && entry.hasData(projectId, index);
        if (!isLive || !_tryOpen(entry, projectId, index, center)) revert IModelSubmission.OpeningFailed();
    }

    /// @notice Open the task of a new offer if it is the head and the task can open. Otherwise it waits for `step`.
    function openOffer(ProjectEntry storage entry, uint256 projectId, uint32 index, IAttestationCenter center)
        internal
    {
        if (index != entry.project.head) return;
        if (_canServe(entry, index) && !Pools.awaitsUndoing(entry) && _tryOpen(entry, projectId, index, center)) {
            return;
        }
        entry.wait.need = Need.NOTHING; // ends its reveal period
    }

    /// @notice End an overtaken head at its contributor's request, with the same result as a reveal timeout.
    function forfeit(Market storage self, uint256 projectId, uint32 index, address treasury) internal {
        ProjectEntry storage entry = self.entryOf(projectId);
        entry.requireNext(index);
        if (msg.sender != entry.submissions[index].contributor) revert IModelSubmission.NotContributor(msg.sender);
        if (!entry.isOvertaken(index)) revert IModelSubmission.NotOvertaken(index);
        if (_canServe(entry, index)) _dropUnrevealed(self, projectId, index, treasury);
        else _cancel(self, projectId, index, entry.isOutdated(index), treasury);
    }

    /// @notice Advance the head by one step. Return false if there is nothing to do now.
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
        if (Pools.awaitsUndoing(entry)) return false;

        // The project is suspended, or cannot pay enough. The bond is refunded, and an unrevealed model stays hidden.
        if (!_canServe(entry, head)) {
            _cancel(self, projectId, head, entry.isOutdated(head), treasury);
            return true;
        }
        if (status == SubmissionStatus.REVEALED && _tryOpen(entry, projectId, head, center)) {
            // Lets `expire` detect a pause that overlaps this task.
            if (entry.submissions[head].opening > 1) entry.wait.pausedUntil = pausedUntil;
            return true;
        }
        // It may be a plain model, which cannot be revealed now. `publishKey` or `undoWin` ends this wait. The key
        // would not help it if the pool is short, and such a wait could then be free, so its timeout runs.
        if (status == SubmissionStatus.COMMITTED && _isChampionSecret(entry) && !Pools.isShort(entry)) return false;
        Need need = Need.OPERATORS;
        if (status == SubmissionStatus.COMMITTED && center.canOpen()) {
            need = entry.hasData(projectId, head) ? Need.REVEAL : Need.DATA;
        }
        return _wait(self, projectId, Wait(head, need, uint40(block.number), pausedUntil), treasury);
    }

    function _canServe(ProjectEntry storage entry, uint32 head) private view returns (bool) {
        return entry.project.status != ProjectStatus.SUSPENDED && entry.canPay(head) && !entry.isOutdated(head);
    }

    /// @dev End the head with its whole bond. `isReturned` says that other wins are the reason.
    function _cancel(Market storage self, uint256 projectId, uint32 head, bool isReturned, address treasury) private {
        if (isReturned) {
            ProjectRecord storage project = self.entries[projectId].project;
            OfferRecord storage offer = self.entries[projectId].offers[head];
            emit IModelSubmission.SubmissionReturned(
                projectId,
                head,
                project.championIndex,
                project.rewardsPaid,
                project.poolFree,
                offer.price,
                offer.paidLimit
            );
        }
        self.drop(projectId, head, Outcome.CANCELLED, treasury);
    }

    /// @dev End a head that was neither revealed nor offered. That costs a fee, unless it may be a plain model that a
    ///      rival's win has kept from being revealed.
    function _dropUnrevealed(Market storage self, uint256 projectId, uint32 head, address treasury) private {
        ProjectEntry storage entry = self.entries[projectId];
        if (Pools.isShort(entry) && entry.isSurprised(head)) _cancel(self, projectId, head, true, treasury);
        else self.drop(projectId, head, Outcome.UNREVEALED, treasury);
    }

    /// @dev Return whether the champion's win may still be undone. That would void any win against it, which a public
    ///      model must not risk.
    function _isChampionSecret(ProjectEntry storage entry) private view returns (bool) {
        return entry.isSecret(entry.project.championIndex);
    }

    /// @dev Open the head's next task. Return false if AttestationCenter rejects it (too few operators, or a pause).
    ///      State changes follow the external call, so that a rejection has no effects. This is safe because
    ///      AttestationCenter is a fixed, trusted contract, and the reentrancy guard blocks other calls meanwhile.
    function _tryOpen(ProjectEntry storage entry, uint256 projectId, uint32 head, IAttestationCenter center)
        private
        returns (bool)
    {
        TaskRequest memory request = entry.requestFor(projectId, head);
        try center.openTask(request) {}
        catch (bytes memory reason) {
            // Every rejection has revert data, so empty data means out of gas. A caller must not be able to get the
            // head cancelled by sending too little gas.
            if (reason.length == 0) revert IModelSubmission.OpeningFailed();
            return false;
        }
        entry.start(head, request.k);
        return true;
    }

    // ---- timeouts of the head

    /// @notice Return the head's index, what it is waiting for, and the last block before it times out.
    function waitOf(Market storage self, uint256 projectId) internal view returns (uint32, Need, uint256) {
        ProjectEntry storage entry = self.entryOf(projectId);
        Wait memory wait = entry.wait;
        SubmissionStatus status = entry.submissions[entry.project.head].status;
        bool isWaiting = status == SubmissionStatus.COMMITTED || status == SubmissionStatus.REVEALED;
        if (!isWaiting || wait.index != entry.project.head) return (entry.project.head, Need.NOTHING, 0);
        return (wait.index, wait.need, wait.need == Need.NOTHING ? 0 : _endOf(self, entry, wait));
    }

    /// @dev Start the waiting head's timeout, or drop the head once it has passed. Return false if there is nothing to
    ///      do.
    function _wait(Market storage self, uint256 projectId, Wait memory wait, address treasury) private returns (bool) {
        if (block.timestamp < wait.pausedUntil) return false; // timeouts do not run during a pause

        ProjectEntry storage entry = self.entries[projectId];
        bool isRevealDue = wait.need == Need.REVEAL;
        if (!_isSame(entry.wait, wait)) {
            if (isRevealDue && block.number <= _graceEndOf(entry, wait.index)) return false;
            entry.wait = wait;
            emit IModelSubmission.HeadWaits(projectId, wait.index, wait.need, _endOf(self, entry, wait));
            return true;
        }
        if (block.number <= _endOf(self, entry, entry.wait)) return false;
        // Operators can also block a verdict by leaving, so a prepaid fee gives a revealed model another timeout
        // period.
        bool isPublic = entry.submissions[wait.index].status == SubmissionStatus.REVEALED;
        if (isPublic && Extensions.renew(self, projectId, wait.index, treasury)) entry.reopen(projectId, wait.index);
        else if (isRevealDue) _dropUnrevealed(self, projectId, wait.index, treasury);
        else self.drop(projectId, wait.index, Outcome.CANCELLED, treasury);
        return true;
    }

    /// @dev Return the last block before the wait times out.
    function _endOf(Market storage self, ProjectEntry storage entry, Wait memory wait) private view returns (uint256) {
        if (wait.need == Need.DATA) return entry.gate.until;
        if (wait.need == Need.REVEAL) {
            if (!entry.isSealed()) return wait.since + entry.project.revealBlocks;
            return Math.max(_offerEndOf(entry, wait.index), wait.since + MIN_TURN_BLOCKS);
        }
        bool isCovered = Guarantees.isCovered(entry, wait.index);
        return wait.since + (isCovered ? entry.guarantee.idleBlocks : self.limits.openTimeout);
    }

    /// @dev Return the last block before the head's reveal period can be started.
    function _graceEndOf(ProjectEntry storage entry, uint32 head) private view returns (uint256) {
        uint256 end = entry.headSince() + UNHURRIED_BLOCKS;
        return entry.isSealed() ? Math.min(end, _offerEndOf(entry, head)) : end;
    }

    /// @dev Return the last block of the time to offer. It runs from the commit, so that absent contributors time out
    ///      together.
    function _offerEndOf(ProjectEntry storage entry, uint32 index) private view returns (uint256) {
        return uint256(entry.submissions[index].since) + entry.project.revealBlocks;
    }

    function _isSame(Wait storage last, Wait memory wait) private view returns (bool) {
        return last.index == wait.index && last.need == wait.need && last.pausedUntil == wait.pausedUntil;
    }
}
