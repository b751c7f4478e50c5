// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {IAvsLogic} from "../../interfaces/IAvsLogic.sol";
import {AdmittedMarket, Center} from "../../types/Center.sol";
import {TaskRequest} from "../../types/Types.sol";
import {MAX_TASK_BLOCKS} from "./Attempts.sol";
import {Digests} from "../Digests.sol";
import {Quorum} from "./Quorum.sol";

/// @title Admits additional markets, and validates the task requests of all markets.
/// @dev A project's id determines its market. An admitted market is never replaced, so that its projects can always
///      finish there.
library Markets {
    /// @notice Return the number of a project's market. Market m numbers its projects from m · 2³².
    function numberOf(uint256 projectId) internal pure returns (uint256) {
        return projectId >> 32;
    }

    /// @notice Allow a market to open tasks. AttestationCenter reaches it through the market's own `avsLogic`.
    function admit(Center storage self, uint8 number, IAvsLogic avsLogic) internal {
        if (number == 0 || address(self.markets[number].avsLogic) != address(0)) {
            revert IAttestationCenter.MarketAlreadyAdmitted(number);
        }
        if (avsLogic.attestationCenter() != address(this)) revert IAttestationCenter.BadParameter("avsLogic");
        AdmittedMarket memory market = AdmittedMarket(avsLogic, self.settlementCount, avsLogic.modelSubmission());
        self.markets[number] = market;
        emit IAttestationCenter.MarketAdmitted(number, address(market.modelSubmission), address(avsLogic));
    }

    /// @notice Validate a task request, because a market may be faulty or malicious.
    function validate(TaskRequest calldata request) internal view {
        // A market that could use another market's task id could keep that task from opening.
        bytes32 taskId =
            Digests.taskId(block.chainid, msg.sender, request.projectId, request.submissionIndex, request.opening);
        uint256 life = request.seedDelay + uint256(request.maxAttempts) * request.attemptBlocks;
        bool hasTime = request.seedDelay > 1 && request.maxAttempts != 0 && request.attemptBlocks != 0;
        bool isFine = request.taskId == taskId && Quorum.isAllowed(request.quorumBps);
        if (!isFine || !hasTime || life > MAX_TASK_BLOCKS) revert IAttestationCenter.BadTask();
    }
}
