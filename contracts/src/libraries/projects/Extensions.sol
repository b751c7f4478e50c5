// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Extension, Ledger, Market, ProjectEntry} from "../../types/Market.sol";
import {ProjectStatus, SubmissionStatus} from "../../types/Types.sol";
import {Escrow} from "./Escrow.sol";
import {Gates} from "./Gates.sol";
import {Guarantees} from "./Guarantees.sol";
import {Offers} from "./Offers.sol";
import {Projects} from "./Projects.sol";
import {Submissions} from "./Submissions.sol";

/// @title Prepaid tasks, which keep a revealed model first in the queue while it has no verdict.
/// @dev A third of the stake can block every verdict by staying silent. Without extensions, it could let a public model
///      expire and then win with a copy. The fees are paid in advance, so that the queue never waits for a payment.
library Extensions {
    using Escrow for Ledger;
    using Offers for ProjectEntry;
    using Projects for Market;
    using Projects for ProjectEntry;

    /// @notice Collect one fee from the caller for each further task.
    function prepay(Market storage self, uint256 projectId, uint32 index, uint8 tasks) internal {
        ProjectEntry storage entry = self.entryOf(projectId);
        bool isPending = index >= entry.project.head && index < entry.project.submissionCount;
        bool isChallenger = index != Submissions.BASELINE && !Guarantees.isCheck(entry, index);
        if (!isPending || !isChallenger) revert IModelSubmission.BadParameter("index");
        if (block.number >= entry.publishedUntil()) revert IModelSubmission.ProjectNotOpen(projectId);
        // Each task lets an evaluator write a few bytes of a sealed model into public scores, so its owner must not be
        // able to buy more of them.
        if (_mayBeSecret(entry, index) && msg.sender != entry.submissions[index].contributor) {
            revert IModelSubmission.NotContributor(msg.sender);
        }
        Extension storage extension = entry.extensions[index];
        if (tasks == 0 || tasks > Submissions.MAX_TASKS - extension.prepaid) {
            revert IModelSubmission.BadParameter("tasks");
        }
        // A claim delays a whole prize, which a fee alone does not price.
        if (Guarantees.isCovered(entry, index)) {
            uint256 bonded = IHoldout(entry.gate.where).bondedTasks(projectId);
            if (extension.bought + tasks > bonded) revert IModelSubmission.BondNeeded(bonded);
        }

        entry.project.hasExtras = true;
        extension.prepaid += tasks;
        extension.bought += tasks;
        emit IModelSubmission.SubmissionExtended(projectId, index, tasks);
        self.escrow.collect(self.tokenOf(entry.project), uint256(tasks) * entry.project.fee);
    }

    /// @notice Charge for the prepaid task that just ended without a verdict, if any, and start the next one.
    /// @return Whether the submission keeps its place.
    function renew(Market storage self, uint256 projectId, uint32 index, address treasury) internal returns (bool) {
        ProjectEntry storage entry = self.entries[projectId];
        // Nobody can win in a suspended project, so nobody is charged either.
        if (entry.project.status == ProjectStatus.SUSPENDED) return false;
        Extension storage extension = entry.extensions[index];
        if (extension.isRunning) self.slash(projectId, index, entry.project.fee, treasury);

        bool isRenewed = extension.prepaid != 0 && block.number < entry.publishedUntil()
            && entry.submissions[index].opening < Submissions.MAX_TASKS;
        extension.isRunning = isRenewed;
        if (isRenewed) --extension.prepaid;
        return isRenewed;
    }

    /// @notice Credit a final submission's unused prepaid fees to its contributor or payee.
    function refund(Market storage self, uint256 projectId, uint32 index) internal {
        ProjectEntry storage entry = self.entries[projectId];
        if (!entry.project.hasExtras) return;
        Extension memory extension = entry.extensions[index];
        uint256 fees = uint256(extension.prepaid) + (extension.isRunning ? 1 : 0);
        delete entry.extensions[index];
        if (fees == 0) return;
        address payee = Gates.payeeOf(entry, projectId, index);
        self.escrow.credit(payee, self.tokenOf(entry.project), fees * entry.project.fee);
    }

    /// @dev Return whether the submission is a sealed model, or can still be offered as one.
    function _mayBeSecret(ProjectEntry storage entry, uint32 index) private view returns (bool) {
        bool isCommitted = entry.submissions[index].status == SubmissionStatus.COMMITTED;
        return entry.isSecret(index) || (isCommitted && entry.isSealed());
    }
}
