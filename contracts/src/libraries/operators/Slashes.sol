// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Center} from "../../types/Center.sol";
import {Evaluation, Offence, Task} from "../../types/Types.sol";
import {Bits} from "../Bits.sol";
import {Certificates} from "../tasks/Certificates.sol";
import {OperatorSet} from "./OperatorSet.sol";
import {Settlements} from "../tasks/Settlements.sol";

/// @title AttestationCenter's side of slashing: decides which operators are slashed and who receives the stake.
library Slashes {
    using Bits for uint128;
    using Settlements for Center;

    bytes32 internal constant GUILTY = "GUILTY";
    bytes32 internal constant CONFLICT = "CONFLICT";
    bytes32 internal constant OVERTURNED = "OVERTURNED";

    /// @notice Slash the performer of an evaluation that more than the quorum rejected. This never jails the performer.
    /// @dev The rejecting operators earn as much as they would for approving a true result: part of the slash, up to
    ///      the attesters' half of the fee. If the fee and the stake are in different tokens, the limit is half of the
    ///      slash.
    function punish(
        Center storage self,
        Certificates.Posting memory posting,
        uint128 rejecters,
        IAvsGovernance governance,
        IModelSubmission modelSubmission,
        address treasury
    ) internal {
        Evaluation memory evaluation = posting.evaluation;
        bytes32 caseId = caseOf(GUILTY, evaluation.taskId);
        uint96 amount = governance.slashPerformer(evaluation.performer, self.guiltySlashBps, caseId);
        if (amount == 0) return; // the slash is disabled or rate-limited, or the performer has exited
        // slither-disable-next-line reentrancy-events As in `proveConflict`.
        emit IAttestationCenter.PerformerGuilty(evaluation.taskId, evaluation.attempt, evaluation.performer, amount);

        uint96 forRejecters = _rejectersPart(amount, posting.task.projectId, governance, modelSubmission);
        uint96 stake = posting.signedStake;
        if (rejecters.has(posting.performerSlot)) {
            // The performer rejected its own evaluation, and must not get part of its slash back.
            rejecters ^= Bits.only(posting.performerSlot);
            stake -= OperatorSet.stakeAt(posting.blob, posting.performerSlot);
        }
        self.recordRejection(rejecters, posting.task.setVersion, SafeCast.toUint88(forRejecters));
        uint96 promised = Settlements.partOf(forRejecters, stake, posting.set.totalStake);
        governance.payFromPot(treasury, amount - promised);
    }

    /// @notice Slash the operators in `culprits` for casting conflicting votes, and return the total amount.
    function punishCulprits(
        Center storage self,
        bytes32 taskId,
        uint32 setVersion,
        uint128 culprits,
        IAvsGovernance governance,
        address treasury
    ) internal returns (uint96) {
        bytes32 caseId = caseOf(CONFLICT, taskId);
        Offence memory offence = Offence(caseId, setVersion, culprits, self.conflictSlashBps, false, msg.sender);
        return governance.slashAll(offence, treasury);
    }

    /// @notice Slash all signers of a verdict that the resolver overturned.
    function punishSigners(
        Center storage self,
        bytes32 taskId,
        Task memory task,
        IAvsGovernance governance,
        address disputer,
        address treasury
    ) internal {
        bytes32 caseId = caseOf(OVERTURNED, taskId);
        uint128 signers = self.settlements[task.settlement].bitmap;
        Offence memory offence = Offence(caseId, task.setVersion, signers, self.overturnedSlashBps, true, disputer);
        // slither-disable-next-line unused-return The ruling stands even if nobody has stake left.
        governance.slashAll(offence, treasury);
    }

    /// @notice Return the case id of an offence in a task. AvsGovernance slashes an operator only once per case.
    function caseOf(bytes32 reason, bytes32 taskId) internal pure returns (bytes32) {
        return keccak256(abi.encode(reason, taskId));
    }

    function _rejectersPart(
        uint96 amount,
        uint40 projectId,
        IAvsGovernance governance,
        IModelSubmission modelSubmission
    ) private view returns (uint96) {
        (address token, uint96 fee) = modelSubmission.feeOf(projectId);
        uint96 limit = token == governance.stakeToken() ? fee / 2 : amount / 2;
        if (limit > type(uint88).max) limit = type(uint88).max;
        return amount < limit ? amount : limit;
    }
}
