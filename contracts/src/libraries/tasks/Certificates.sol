// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {MessageHashUtils} from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {Certificate, Code, Evaluation, SealedSet, SignedVote, Task, TaskInfo, TaskStatus} from "../../types/Types.sol";
import {Attempts} from "./Attempts.sol";
import {BLS12381} from "./BLS12381.sol";
import {Bits} from "../Bits.sol";
import {Digests} from "../Digests.sol";
import {OperatorSet} from "../operators/OperatorSet.sol";
import {Quorum} from "./Quorum.sol";

/// @title Validates certificates and evidence of conflicting votes. Each check reverts with a specific error.
library Certificates {
    using Bits for uint128;

    /// The values that the checks of one certificate share. They are kept in memory because they do not fit on the
    /// stack.
    struct Posting {
        Task task;
        Evaluation evaluation;
        bytes32 evaluationHash;
        uint8 effectiveAttempt;
        uint8 performerSlot;
        SealedSet set;
        bytes blob;
        uint96 signedStake;
        bool isUnfinished; // set for an approval of the code UNFINISHED
        bytes vote; // the signers' aggregate key and the signed digest's hash in G2
    }

    /// @notice Return the effective attempt of an open task.
    function effectiveAttempt(Task memory task, bytes32 taskId) internal view returns (uint8) {
        if (task.status != TaskStatus.OPEN) revert IAttestationCenter.TaskNotOpen(taskId);
        uint64 deadline = Attempts.deadlineOf(task);
        if (block.number >= deadline) revert IAttestationCenter.DeadlinePassed(deadline);
        if (block.number < task.seedBlock) revert IAttestationCenter.AttemptNotStarted(0);
        return Attempts.effectiveAt(block.number, task);
    }

    /// @dev Check the attempt. An approval is accepted for any attempt that has begun, so that a slow network does not
    ///      waste a correct evaluation. A rejection ends its attempt, so it is accepted only for the effective one.
    function checkAttempt(Posting memory self, bool isApproval) internal view {
        Task memory task = self.task;
        uint8 attempt = self.evaluation.attempt;
        uint8 effective = effectiveAttempt(task, self.evaluation.taskId);
        if (attempt > effective) revert IAttestationCenter.AttemptNotStarted(attempt);
        if (!isApproval && attempt != effective) revert IAttestationCenter.NotEffectiveAttempt(attempt, effective);
        self.effectiveAttempt = effective;
        if (isApproval && self.evaluation.code == Code.UNFINISHED) _noteUnfinished(self);
    }

    /// @dev Accept UNFINISHED only in the task's last `attemptBlocks`, because an operator may still finish before
    ///      then.
    function _noteUnfinished(Posting memory self) private view {
        uint64 from = Attempts.deadlineOf(self.task) - self.task.attemptBlocks;
        if (block.number < from) revert IAttestationCenter.UnfinishedTooEarly(from);
        self.isUnfinished = true;
    }

    function checkPoster(Posting memory self, uint8 slot) internal view {
        if (OperatorSet.operatorAt(self.blob, slot) != msg.sender) {
            revert IAttestationCenter.NotInOperatorSet(msg.sender);
        }
    }

    function checkPerformer(
        Posting memory self,
        bytes32 domain,
        bytes32 seed,
        TaskInfo calldata info,
        bytes calldata signature
    ) internal pure {
        Evaluation memory evaluation = self.evaluation;
        uint256 number = Attempts.performerNumber(seed, evaluation.attempt, self.set.count);
        self.performerSlot = self.set.occupied.select(number);
        address expected = OperatorSet.operatorAt(self.blob, self.performerSlot);
        if (evaluation.performer != expected) {
            revert IAttestationCenter.NotThePerformer(evaluation.performer, expected);
        }
        if (info.taskPerformer != expected) revert IAttestationCenter.NotThePerformer(info.taskPerformer, expected);

        self.evaluationHash = Digests.evaluationHash(evaluation);
        bytes32 digest = MessageHashUtils.toTypedDataHash(domain, self.evaluationHash);
        // slither-disable-next-line unused-return A failure gives the zero address, which no operator has.
        (address signer,,) = ECDSA.tryRecoverCalldata(digest, signature);
        if (signer != expected) revert IAttestationCenter.BadPerformerSignature();
    }

    function checkContent(Posting memory self, bytes32 seed, string calldata proofOfTask) internal pure {
        if (self.evaluation.code == Code.NONE) revert IAttestationCenter.BadCode();
        if (self.evaluation.reportHash != Digests.reportHash(proofOfTask)) revert IAttestationCenter.WrongReportHash();
        checkInput(self.evaluation, self.task, seed);
    }

    function checkInput(Evaluation memory evaluation, Task memory task, bytes32 seed) internal pure {
        if (evaluation.inputHash != Digests.inputHash(task.inputRoot, seed)) {
            revert IAttestationCenter.WrongInputHash();
        }
    }

    /// @dev Check the signers and the quorum. `requireSigned` verifies the signature later, for one or more
    ///      certificates.
    function checkVotes(Posting memory self, bytes32 domain, Certificate calldata certificate) internal view {
        if (certificate.bitmap == 0) revert IAttestationCenter.NoSigners();
        (bytes memory key, uint96 signed) = OperatorSet.aggregate(self.blob, self.set, certificate.bitmap);
        uint96 total = self.set.totalStake;
        // UNFINISHED needs only as much stake as a rejection: enough that the rest cannot reach the quorum.
        bool isReached = certificate.approved && !self.isUnfinished
            ? Quorum.isApproved(signed, total, self.task.quorumBps)
            : Quorum.isRejected(signed, total, self.task.quorumBps);
        if (!isReached) revert IAttestationCenter.QuorumNotReached(signed, total);

        bytes32 digest = Digests.voteDigest(
            domain, self.evaluation.taskId, self.evaluation.attempt, self.evaluationHash, certificate.approved
        );
        self.vote = BLS12381.pairOf(key, digest, BLS12381.VOTE_TAG);
        self.signedStake = signed;
    }

    /// @notice Revert unless `signature` is the sum of valid signatures for all `count` votes.
    function requireSigned(bytes memory votes, uint256 count, bytes calldata signature) internal view {
        if (!BLS12381.verifySum(votes, count, signature)) revert IAttestationCenter.BadAggregateSignature();
    }

    /// @notice Return whether it is the turn of the operator in `slot` to post certificates.
    function hasTurn(Posting memory self, uint8 slot, uint32 turnBlocks) internal view returns (bool) {
        uint256 number = Attempts.aggregatorNumber(block.number, turnBlocks, self.set.count);
        return self.set.occupied.rankOf(slot) == number;
    }

    // ---- evidence

    /// @notice Verify that two signed votes on the task's input conflict, and return the slots that signed both.
    function checkConflict(
        SignedVote calldata first,
        SignedVote calldata second,
        Task memory task,
        bytes32 seed,
        bytes32 domain,
        IAvsGovernance governance
    ) internal view returns (uint128 culprits) {
        bytes32 firstHash = Digests.evaluationHash(first.evaluation);
        bytes32 secondHash = Digests.evaluationHash(second.evaluation);
        _requireConflict(first, second, firstHash == secondHash);
        checkInput(first.evaluation, task, seed);
        checkInput(second.evaluation, task, seed);

        (SealedSet memory set, bytes memory blob) = OperatorSet.load(address(governance), task.setVersion);
        _checkSigned(first, firstHash, domain, blob, set);
        _checkSigned(second, secondHash, domain, blob, set);
        culprits = first.bitmap & second.bitmap;
    }

    function _requireConflict(SignedVote calldata first, SignedVote calldata second, bool isSameEvaluation)
        private
        pure
    {
        bool isSameAttempt = first.evaluation.taskId == second.evaluation.taskId
            && first.evaluation.attempt == second.evaluation.attempt;
        bool isOpposite = first.approved != second.approved;
        bool isConflict = isSameEvaluation ? isOpposite : first.approved && second.approved;
        if (!isSameAttempt || !isConflict) revert IAttestationCenter.NotConflicting();
    }

    function _checkSigned(
        SignedVote calldata vote,
        bytes32 evaluationHash,
        bytes32 domain,
        bytes memory blob,
        SealedSet memory set
    ) private view {
        // slither-disable-next-line unused-return A conflict needs no quorum: the stake does not matter.
        (bytes memory key,) = OperatorSet.aggregate(blob, set, vote.bitmap);
        bytes32 digest =
            Digests.voteDigest(domain, vote.evaluation.taskId, vote.evaluation.attempt, evaluationHash, vote.approved);
        requireSigned(BLS12381.pairOf(key, digest, BLS12381.VOTE_TAG), 1, vote.signature);
    }
}
