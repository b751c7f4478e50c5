// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Cases} from "../../src/libraries/operators/Cases.sol";
import {Code, Evaluation, RewardStatus, SignedVote} from "../../src/types/Types.sol";
import {KeeperActions} from "./KeeperActions.sol";

/// @dev Actions that rule on disputes and prove conflicting votes. Half of the proofs are invalid.
abstract contract DisputeActions is KeeperActions {
    function actResolve(uint256 seed) external counted("resolve") {
        (uint256 id, uint32 index) = anyHeld(seed, RewardStatus.DISPUTED);
        if (id == 0) return;
        Held storage held = helds[id][index];
        if (chance(seed, 1, 8)) waitUntil(held.until);
        address sender = chance(seed, 2, 6) ? outsider : resolver;
        bool isOverturned = chance(seed, 3, 2);
        bytes memory call = abi.encodeCall(IAttestationCenter.resolve, (held.taskId, isOverturned));
        (bool succeeded,) = attempt(sender, address(center), 0, call);
        if (succeeded != (sender == resolver && vm.getBlockNumber() < held.until)) blame(5, "ruling on a dispute");
        if (!succeeded) return;
        if (isOverturned) return noteOverturning(id, index);
        noteReward(id, index);
        mark("upheld");
    }

    /// @dev Submit two votes as a conflict proof, in any task whose seed can be proved.
    function actProveConflict(uint256 seed) external counted("prove conflict") {
        if (works.length == 0) return;
        Work storage work = works[draw(seed, 1, 0, works.length - 1)];
        if (vm.getBlockNumber() <= taskOf(work.taskId).seedBlock || !hasSeed(work.taskId)) return;
        (SignedVote memory first, SignedVote memory second, bool isConflict) = randomVotes(seed, work);
        if (first.bitmap == 0 || second.bitmap == 0) return;
        first.signature = voteOf(work.version, first.bitmap, first.evaluation, first.approved);
        second.signature = voteOf(work.version, second.bitmap, second.evaluation, second.approved);
        prove(work, first, second, isConflict);
    }

    // ---- steps

    function noteOverturning(uint256 id, uint32 index) private {
        Held storage held = helds[id][index];
        Due storage due = dues[works[workNumbers[held.taskId] - 1].settlement];
        noteOverturned(id, index);
        bytes32 caseId = keccak256(abi.encode("overturned", held.taskId));
        noteSlashAll(due.version, due.signers, overturnedSlashBps, caseId, held.disputer, Cases.Kind.RULING);
    }

    /// @dev Invariant 7: only operators that signed both conflicting votes are slashed, and only once.
    function prove(Work storage work, SignedVote memory first, SignedVote memory second, bool isConflict) private {
        bytes32 caseId = keccak256(abi.encode("conflict", work.taskId));
        uint128 culprits = first.bitmap & second.bitmap;
        bool hasStake = false;
        for (uint256 slot = 0; slot < SEATS; ++slot) {
            uint256 index = seatAt[work.version][slot];
            if (culprits & bit(slot) == 0 || seats[index].stake == 0) continue;
            if (isSlashable(index, conflictSlashBps, caseId, Cases.Kind.CONFLICT)) hasStake = true;
        }
        bytes memory header = headerIfNeeded(work.taskId);
        bytes memory call = abi.encodeCall(IAttestationCenter.proveConflict, (first, second, header));
        (bool succeeded,) = attempt(informer, address(center), 0, call);
        if (succeeded && !isConflict) blame(7, "honest votes were slashed");
        if (succeeded != (isConflict && hasStake)) blame(7, "a proof of conflicting votes");
        if (!succeeded) return mark(isConflict ? "conflict without a stake" : "honest votes defended");
        noteSlashAll(work.version, culprits, conflictSlashBps, caseId, informer, Cases.Kind.CONFLICT);
        mark("conflict proven");
    }

    // ---- choices

    /// @dev Generate two votes that either conflict or could both come from an honest operator.
    function randomVotes(uint256 seed, Work storage work)
        private
        view
        returns (SignedVote memory first, SignedVote memory second, bool isConflict)
    {
        uint256 kind = draw(seed, 2, 0, 5);
        first.evaluation = evaluationIn(work.taskId, 0, 7);
        second.evaluation = evaluationIn(work.taskId, 0, kind == 1 ? int64(7) : int64(8));
        (first.approved, second.approved) = (true, kind != 1);
        if (kind == 2) second.approved = false; // another evaluation
        if (kind == 3) first.approved = second.approved = false;
        if (kind == 4) second.evaluation.attempt = 1;
        // From a branch that a reorg removed.
        if (kind == 5) second.evaluation.inputHash = keccak256("another seed's input");
        isConflict = kind < 2;
        first.bitmap = randomSlots(seed, work.version, 2);
        second.bitmap = randomSlots(draw(seed, 3, 0, type(uint256).max), work.version, 2);
    }

    function evaluationIn(bytes32 taskId, uint8 number, int64 score)
        private
        view
        returns (Evaluation memory evaluation)
    {
        evaluation.taskId = taskId;
        evaluation.attempt = number;
        evaluation.inputHash = Digests.inputHash(taskOf(taskId).inputRoot, seedFor(taskId));
        evaluation.code = Code.VALID;
        evaluation.challengerScore = score;
    }
}
