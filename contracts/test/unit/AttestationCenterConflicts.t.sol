// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Evaluation, SignedVote} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {CenterTest} from "../support/CenterTest.sol";

/// @dev An operator that voted both ways loses 10 % of 32 ether, and the informer's reward.
contract AttestationCenterConflictsTest is CenterTest {
    uint96 private constant SLASHED = 3.2 ether + INFORMER_REWARD;
    bytes32 private constant REASON = "CONFLICT";
    address private informer = makeAddress("informer");

    bytes32 private taskId;
    Evaluation private first;
    Evaluation private second;

    function setUp() public override {
        super.setUp();
        taskId = openAndStart(1);
        first = evaluationOf(taskId, 0);
        second = first;
        second.challengerScore += 1;
    }

    // ---- conflicting votes

    function test_operator_approving_two_evaluations_is_slashed() public {
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorSlashed(operatorOf(1), caseOf(), SLASHED, STAKE - SLASHED);
        vm.expectEmit(address(center));
        emit IAttestationCenter.ConflictProven(taskId, 0, 2, SLASHED);
        prove(voteOf(first, true, 2), voteOf(second, true, 2));
        checkStakes(STAKE, STAKE - SLASHED, STAKE);
        assertEq(governance.creditOf(informer), INFORMER_REWARD);
        assertEq(governance.creditOf(treasury), SLASHED - INFORMER_REWARD);
        assertEq(governance.pot(), 0);
    }

    function test_operator_approving_and_rejecting_one_evaluation_is_slashed() public {
        prove(voteOf(first, true, 4), voteOf(first, false, 4));
        checkStakes(STAKE, STAKE, STAKE - SLASHED);
    }

    function test_proveConflict_accepts_rejection_and_approval_in_either_order() public {
        prove(voteOf(first, false, 4), voteOf(first, true, 4));
        checkStakes(STAKE, STAKE, STAKE - SLASHED);
    }

    function test_proveConflict_slashes_the_common_signers_of_two_certificates() public {
        vm.expectEmit(address(center));
        emit IAttestationCenter.ConflictProven(taskId, 0, 2, SLASHED);
        prove(voteOf(first, true, 3), voteOf(first, false, 6));
        checkStakes(STAKE, STAKE - SLASHED, STAKE);
    }

    function test_proveConflict_slashes_all_operators_if_all_signed_both_votes() public {
        vm.expectEmit(address(center));
        emit IAttestationCenter.ConflictProven(taskId, 0, ALL, 3 * SLASHED);
        prove(voteOf(first, true, ALL), voteOf(second, true, ALL));
        checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE - SLASHED);
        assertEq(governance.creditOf(informer), INFORMER_REWARD);
    }

    function test_conflicting_votes_on_a_future_attempt_are_also_an_offence() public {
        first.attempt = 2;
        second.attempt = 2;
        vm.expectEmit(address(center));
        emit IAttestationCenter.ConflictProven(taskId, 2, 1, SLASHED);
        prove(voteOf(first, true, 1), voteOf(second, true, 1));
    }

    function test_proveConflict_works_after_settlement_or_expiry_and_while_paused() public {
        decide(taskId, 0, ALL, true);
        prove(voteOf(first, true, 1), voteOf(first, false, 1));
        pause();
        prove(voteOf(first, true, 2), voteOf(first, false, 2));
        checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE);
    }

    function test_proveConflict_slashes_an_operator_that_has_left() public {
        center.fixSeed(taskId, headerFor(taskId));
        deregister(0);
        governance.sealOperatorSet();
        vm.roll(vm.getBlockNumber() + UNBONDING_BLOCKS - 1);
        proveWith(voteOf(first, true, 1), voteOf(second, true, 1), "");
        checkStakes(STAKE - SLASHED, STAKE, STAKE);
    }

    // ---- rate limits

    function test_second_proof_for_the_same_task_slashes_only_new_offenders() public {
        prove(voteOf(first, true, 1), voteOf(second, true, 1));
        SignedVote memory third = voteOf(first, false, 1);
        expectRefused(voteOf(first, true, 1), third, IAttestationCenter.NothingToSlash.selector);
        vm.expectEmit(address(center));
        emit IAttestationCenter.ConflictProven(taskId, 0, 3, SLASHED);
        prove(voteOf(first, true, 3), voteOf(second, true, 3));
        checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE);
    }

    function test_conflict_in_another_task_is_slashed_again_only_in_a_later_epoch() public {
        prove(voteOf(first, true, 1), voteOf(second, true, 1));
        taskId = openAndStart(2);
        first = evaluationOf(taskId, 0);
        center.fixSeed(taskId, headerFor(taskId));
        (SignedVote memory yes, SignedVote memory no) = (voteOf(first, true, 1), voteOf(first, false, 1));
        expectRefused(yes, no, IAttestationCenter.NothingToSlash.selector);
        vm.roll(vm.getBlockNumber() + 2 * (EPOCH_BLOCKS + 1));
        center.proveConflict(yes, no, "");
        checkStakes(STAKE - SLASHED - (STAKE - SLASHED) / 10 - INFORMER_REWARD, STAKE, STAKE);
    }

    /// @dev The contract cannot tell who controls the informer's account.
    function test_offender_reporting_itself_from_another_account_loses_the_full_slash() public {
        prove(voteOf(first, true, 1), voteOf(second, true, 1));
        uint256 left = stakeOf(0) + governance.creditOf(informer);
        assertEq(left, STAKE - STAKE / 10);
    }

    function test_proveConflict_takes_nothing_if_the_slash_rate_is_zero() public {
        IAttestationCenter.Parameters memory next = defaultParameters();
        next.conflictSlashBps = 0;
        setParameters(next);
        expectRefused(voteOf(first, true, 1), voteOf(second, true, 1), IAttestationCenter.NothingToSlash.selector);
    }

    // ---- votes that do not conflict

    function test_two_rejections_are_not_a_conflict() public {
        expectNoConflict(voteOf(first, false, 1), voteOf(second, false, 1));
    }

    function test_approving_one_evaluation_and_rejecting_another_is_not_a_conflict() public {
        expectNoConflict(voteOf(first, true, 1), voteOf(second, false, 1));
        expectNoConflict(voteOf(first, false, 1), voteOf(second, true, 1));
    }

    function test_same_vote_twice_is_not_a_conflict() public {
        expectNoConflict(voteOf(first, true, 1), voteOf(first, true, 1));
        expectNoConflict(voteOf(first, false, 1), voteOf(first, false, 1));
        expectNoConflict(voteOf(first, true, 1), voteOf(first, true, 3)); // in two aggregates
    }

    function test_votes_on_different_attempts_are_not_a_conflict() public {
        second.attempt = 1;
        expectNoConflict(voteOf(first, true, 1), voteOf(second, true, 1));
    }

    function test_votes_on_different_tasks_are_not_a_conflict() public {
        bytes32 other = openAndStart(2);
        second.taskId = other;
        expectNoConflict(voteOf(first, true, 1), voteOf(second, true, 1));
    }

    function test_proveConflict_slashes_nobody_without_a_common_signer() public {
        SignedVote memory approved = voteOf(first, true, 3);
        SignedVote memory rejected = voteOf(first, false, 4);
        expectRefused(approved, rejected, IAttestationCenter.NothingToSlash.selector);
    }

    function test_proveConflict_slashes_nobody_for_votes_on_another_fork() public {
        // Before a reorg, honest operators approved an evaluation for the other branch's seed.
        second.inputHash = Digests.inputHash(INPUT_ROOT, keccak256("the seed of a branch that is gone"));
        bytes4 reason = IAttestationCenter.WrongInputHash.selector;
        expectRefused(voteOf(first, true, 1), voteOf(second, true, 1), reason);
        expectRefused(voteOf(second, true, 1), voteOf(first, true, 1), reason);
        expectRefused(voteOf(second, true, 1), voteOf(second, false, 1), reason);
    }

    // ---- evidence

    function test_proveConflict_rejects_a_bad_signature() public {
        SignedVote memory approved = voteOf(first, true, 1);
        SignedVote memory rejected = voteOf(first, false, 1);
        bytes4 reason = IAttestationCenter.BadAggregateSignature.selector;
        (approved.signature, rejected.signature) = (rejected.signature, approved.signature);
        expectRefused(approved, rejected, reason);
        approved.signature = BlsSigner.signVote(blsSecret(0), voteDigestOf(first, true));
        expectRefused(approved, rejected, reason); // the second is still wrong
        expectRefused(rejected, approved, reason);
    }

    function test_proveConflict_rejects_a_bitmap_naming_another_operator() public {
        SignedVote memory approved = voteOf(first, true, 1);
        approved.bitmap = 3;
        expectRefused(approved, voteOf(first, false, 3), IAttestationCenter.BadAggregateSignature.selector);
    }

    function test_proveConflict_rejects_a_vote_without_signers() public {
        SignedVote memory empty = voteOf(first, true, 1);
        (empty.bitmap, empty.signature) = (0, new bytes(256));
        expectRefused(empty, voteOf(first, false, 1), IAttestationCenter.BadAggregateSignature.selector);
    }

    function test_proveConflict_rejects_an_empty_slot() public {
        SignedVote memory approved = voteOf(first, true, 1);
        approved.bitmap = 9;
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.EmptySlotSigned.selector, 3);
        expectRevertOf(approved, voteOf(first, false, 1), headerFor(taskId), reason);
        expectRevertOf(voteOf(first, false, 1), approved, headerFor(taskId), reason);
    }

    function test_proveConflict_rejects_an_unknown_task() public {
        bytes memory header = headerFor(taskId);
        first.taskId = keccak256("unknown");
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.UnknownTask.selector, first.taskId);
        expectRevertOf(voteOf(first, true, 1), voteOf(first, false, 1), header, reason);
    }

    // ---- seed

    function test_proveConflict_needs_no_header_if_the_seed_is_stored() public {
        center.fixSeed(taskId, headerFor(taskId));
        proveWith(voteOf(first, true, 1), voteOf(second, true, 1), "");
        checkStakes(STAKE - SLASHED, STAKE, STAKE);
    }

    // ---- steps

    function prove(SignedVote memory one, SignedVote memory other) private {
        proveWith(one, other, headerFor(taskId));
    }

    function proveWith(SignedVote memory one, SignedVote memory other, bytes memory header) private {
        vm.prank(informer);
        center.proveConflict(one, other, header);
    }

    function expectNoConflict(SignedVote memory one, SignedVote memory other) private {
        expectRefused(one, other, IAttestationCenter.NotConflicting.selector);
    }

    function expectRefused(SignedVote memory one, SignedVote memory other, bytes4 reason) private {
        expectRevertOf(one, other, headerFor(taskId), abi.encodeWithSelector(reason));
    }

    function expectRevertOf(SignedVote memory one, SignedVote memory other, bytes memory header, bytes memory reason)
        private
    {
        vm.expectRevert(reason);
        center.proveConflict(one, other, header);
    }

    function caseOf() private view returns (bytes32) {
        return keccak256(abi.encode(REASON, taskId));
    }
}
