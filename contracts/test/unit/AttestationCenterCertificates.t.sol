// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {ISeedSource} from "../../src/interfaces/ISeedSource.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Certificate, Code, Evaluation, TaskInfo, TaskRequest, TaskStatus} from "../../src/types/Types.sol";
import {CenterTest} from "../support/CenterTest.sol";

/// @dev The checks of submitTask. Forged certificates are in `Attacks.t.sol`.
contract AttestationCenterCertificatesTest is CenterTest {
    // ---- time

    function test_submitTask_reverts_for_an_unknown_task() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        Certificate memory certificate = certify(evaluation, ALL, true);
        evaluation.taskId = keccak256("unknown");
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, evaluation.taskId);
        expectRefusal(reason, infoOf(evaluation), certificate);
    }

    function test_submitTask_reverts_for_a_settled_or_expired_task() public {
        bytes32 taskId = settleBy(1, ALL);
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, taskId);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, false));

        taskId = openAndStart(2);
        evaluation = evaluationOf(taskId, 0);
        expire(taskId);
        reason = abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, taskId);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    function test_submitTask_reverts_while_paused() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        pause();
        bytes memory reason = abi.encodeWithSelector(IAdministration.PausedUntil.selector, administration.pausedUntil());
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    function test_submitTask_reverts_before_the_seed_block() public {
        TaskRequest memory request = requestOf(1);
        market.open(center, request);
        vm.roll(taskOf(request.taskId).seedBlock - 1);
        Evaluation memory evaluation = evaluationOf(request.taskId, 0);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.AttemptNotStarted.selector, 0);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    function test_submitTask_reverts_in_the_seed_block_because_its_hash_is_unavailable() public {
        TaskRequest memory request = requestOf(1);
        market.open(center, request);
        uint256 seedBlock = taskOf(request.taskId).seedBlock;
        vm.roll(seedBlock);
        Evaluation memory evaluation = evaluationOf(request.taskId, 0);
        bytes memory reason = abi.encodeWithSelector(ISeedSource.BlockHashUnavailable.selector, seedBlock);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    function test_submitTask_settles_in_the_last_block_before_the_deadline() public {
        bytes32 taskId = openWithSeed();
        vm.roll(deadlineOf(taskId) - 1);
        Evaluation memory evaluation = evaluationOf(taskId, 2);
        Certificate memory certificate = certify(evaluation, ALL, true);
        certificate.header = "";
        submitAs(0, infoOf(evaluation), certificate);
        assertTrue(taskOf(taskId).status == TaskStatus.SETTLED, "settled");
    }

    function test_submitTask_reverts_at_the_deadline() public {
        // That block belongs to no attempt: in it, the task can only expire.
        bytes32 taskId = openWithSeed();
        uint64 deadline = deadlineOf(taskId);
        assertEq(deadline, taskOf(taskId).seedBlock + uint64(MAX_ATTEMPTS) * ATTEMPT_BLOCKS);
        vm.roll(deadline);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.DeadlinePassed.selector, deadline);
        for (uint8 attempt = 0; attempt <= MAX_ATTEMPTS; ++attempt) {
            Evaluation memory evaluation = evaluationOf(taskId, attempt);
            expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
            expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, false));
        }
    }

    // ---- attempts

    function test_submitTask_reverts_for_a_future_attempt() public {
        bytes32 taskId = openAndStart(1);
        vm.roll(taskOf(taskId).seedBlock + ATTEMPT_BLOCKS - 1);
        Evaluation memory evaluation = evaluationOf(taskId, 1);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.AttemptNotStarted.selector, 1);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, false));
        vm.roll(taskOf(taskId).seedBlock + ATTEMPT_BLOCKS);
        submit(0, evaluation, ALL, true);
        assertEq(market.verdicts()[0].evaluation.attempt, 1);
    }

    function test_late_approval_of_an_earlier_attempt_settles_the_task() public {
        bytes32 taskId = openAndStart(1);
        vm.roll(taskOf(taskId).seedBlock + 2 * ATTEMPT_BLOCKS);
        decide(taskId, 0, ALL, true);
        assertEq(market.verdicts()[0].evaluation.attempt, 0);
    }

    function test_later_approval_of_a_rejected_attempt_settles_the_task() public {
        // Two thirds rejected it, and one of them took part in the approval: the quorum still decides.
        bytes32 taskId = openAndStart(1);
        decide(taskId, 0, 6, false);
        decide(taskId, 0, 3, true);
        assertTrue(taskOf(taskId).status == TaskStatus.SETTLED, "settled");
    }

    function test_rejecting_an_attempt_that_has_ended_reverts() public {
        bytes32 taskId = openAndStart(1);
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        vm.roll(taskOf(taskId).seedBlock + ATTEMPT_BLOCKS);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.NotEffectiveAttempt.selector, 0, 1);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, false));
    }

    function test_rejecting_an_attempt_twice_reverts() public {
        bytes32 taskId = openAndStart(1);
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        submit(0, evaluation, ALL, false);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.NotEffectiveAttempt.selector, 0, 1);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, false));
    }

    function test_attempt_255_can_be_approved_but_not_rejected() public {
        bytes32 taskId = openAndStart(1);
        for (uint8 attempt = 0; attempt < 255; ++attempt) {
            decide(taskId, attempt, ALL, false);
        }
        assertEq(center.effectiveAttempt(taskId), 255);
        vm.roll(vm.getBlockNumber() + ATTEMPT_BLOCKS);
        assertEq(center.effectiveAttempt(taskId), 255); // an evaluation cannot name a later one
        Evaluation memory evaluation = evaluationOf(taskId, 255);
        bytes memory overflow = abi.encodeWithSignature("Panic(uint256)", 0x11);
        expectRefusal(overflow, infoOf(evaluation), certify(evaluation, ALL, false));
        submit(0, evaluation, ALL, true);
        assertTrue(taskOf(taskId).status == TaskStatus.SETTLED, "settled");
    }

    // ---- poster

    function test_submitTask_reverts_for_a_foreign_empty_or_out_of_range_poster_slot() public {
        deployWithGaps();
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        Certificate memory certificate = certify(evaluation, GAPPED, true);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.NotInOperatorSet.selector, operatorOf(0));
        uint8[6] memory slots = [2, 1, 4, 6, 127, 255];
        for (uint256 i = 0; i < slots.length; ++i) {
            certificate.posterSlot = slots[i];
            expectRefusal(reason, infoOf(evaluation), certificate);
        }
        submitAs(5, infoOf(evaluation), certificate); // the last slot of the set
        assertEq(center.settlementCount(), 1);
    }

    function test_submitTask_reverts_for_a_poster_outside_the_operator_set() public {
        deployWithGaps();
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        TaskInfo memory info = infoOf(evaluation);
        Certificate memory certificate = certify(evaluation, GAPPED, true);
        certificate.posterSlot = 1; // it left this slot before the set was sealed
        vm.prank(operatorOf(1));
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.NotInOperatorSet.selector, operatorOf(1)));
        center.submitTask(info, certificate);

        certificate.posterSlot = 0;
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.NotInOperatorSet.selector, address(this)));
        center.submitTask(info, certificate);
    }

    // ---- performer

    function test_performers_rotate_over_the_occupied_slots_of_a_set_with_gaps() public {
        deployWithGaps();
        uint8[4] memory occupied = [0, 2, 3, 5];
        bytes32 taskId = openAndStart(1);
        uint256 first = uint256(seedFor(taskId)) % 4;
        for (uint8 attempt = 0; attempt < 5; ++attempt) {
            address expected = operatorOf(occupied[(first + attempt) % 4]);
            for (uint256 i = 0; i < 4; ++i) {
                if (operatorOf(occupied[i]) != expected) refusePerformer(taskId, attempt, occupied[i], expected);
            }
            Evaluation memory evaluation = evaluationOf(taskId, attempt);
            assertEq(evaluation.performer, expected);
            evaluation.code = Code.UNAVAILABLE; // so that no performer is slashed
            submit(0, evaluation, GAPPED, false);
        }
    }

    // ---- seed

    function test_submitTask_with_a_block_header_stores_no_seed() public {
        bytes32 taskId = openAndStart(1);
        vm.recordLogs();
        decide(taskId, 0, ALL, true);
        assertEq(vm.getRecordedLogs().length, 1); // TaskSubmitted alone
        assertEq(center.seedOf(taskId), bytes32(0));
    }

    function test_submitTask_needs_no_header_if_the_seed_is_stored() public {
        bytes32 taskId = openWithSeed();
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        Certificate memory certificate = certify(evaluation, ALL, true);
        certificate.header = "";
        vm.roll(vm.getBlockNumber() + 280); // the header could not be proven any longer
        submitAs(0, infoOf(evaluation), certificate);
        assertEq(center.settlementCount(), 1);
    }

    function test_submitTask_reverts_without_a_header_or_stored_seed() public {
        bytes32 taskId = openAndStart(1);
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        Certificate memory certificate = certify(evaluation, ALL, true);
        certificate.header = "";
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.SeedNotFixed.selector, taskId);
        expectRefusal(reason, infoOf(evaluation), certificate);
    }

    function test_submitTask_rejects_a_wrong_header_even_with_a_stored_seed() public {
        bytes32 taskId = openWithSeed();
        uint256 seedBlock = taskOf(taskId).seedBlock;
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        Certificate memory certificate = certify(evaluation, ALL, true);
        certificate.header = headerOf(seedBlock - 1);
        bytes memory reason = abi.encodeWithSelector(
            ISeedSource.WrongHeader.selector,
            seedBlock,
            keccak256(headerOf(seedBlock)),
            keccak256(headerOf(seedBlock - 1))
        );
        expectRefusal(reason, infoOf(evaluation), certificate);
    }

    // ---- content

    function test_submitTask_rejects_the_code_NONE() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        evaluation.code = Code.NONE;
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.BadCode.selector);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    function test_submitTask_rejects_a_wrong_input_hash() public {
        bytes32 taskId = openAndStart(1);
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.WrongInputHash.selector);
        evaluation.inputHash = Digests.inputHash(INPUT_ROOT, keccak256("a seed of my own"));
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
        evaluation.inputHash = Digests.inputHash(keccak256("another input"), seedFor(taskId));
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    function test_submitTask_rejects_malformed_data_or_an_unknown_code() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        TaskInfo memory info = infoOf(evaluation);
        Certificate memory certificate = certify(evaluation, ALL, true);
        bytes[2] memory malformed = [bytes(hex"1234"), abi.encode(evaluation)];
        malformed[1][4 * 32 + 31] = 0x05; // the fifth field; the last code is 4
        for (uint256 i = 0; i < 2; ++i) {
            info.data = malformed[i];
            vm.prank(operatorOf(0));
            vm.expectRevert();
            center.submitTask(info, certificate);
        }
    }

    // ---- quorum

    function test_one_of_three_operators_can_neither_approve_nor_reject() public {
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        expectNoQuorum(evaluation, 4, true, STAKE, 3 * STAKE);
        expectNoQuorum(evaluation, 4, false, STAKE, 3 * STAKE);
    }

    function test_exactly_66_percent_of_the_stake_does_not_approve() public {
        deployWithStakes(66 ether, 17 ether, 17 ether);
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        expectNoQuorum(evaluation, 1, true, 66 ether, 100 ether);
        submit(0, evaluation, 6, false); // 34 %
        assertEq(taskOf(evaluation.taskId).attempt, 1);
    }

    function test_more_than_66_percent_of_the_stake_approves() public {
        deployWithStakes(66 ether, 17 ether, 17 ether - 1);
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        expectNoQuorum(evaluation, 6, false, 34 ether - 1, 100 ether - 1); // less than 34 %
        submit(0, evaluation, 1, true);
        assertEq(center.settlementCount(), 1);
    }

    function test_submitTask_uses_the_quorum_of_the_task() public {
        TaskRequest memory request = requestOf(1);
        request.quorumBps = 6_667; // two thirds are below it, and one third is enough to reject
        market.open(center, request);
        goToStart(request.taskId);
        Evaluation memory evaluation = evaluationOf(request.taskId, 0);
        expectNoQuorum(evaluation, 3, true, 2 * STAKE, 3 * STAKE);
        submit(0, evaluation, 1, false);
        assertEq(taskOf(request.taskId).attempt, 1);
    }

    function test_few_operators_holding_most_of_the_stake_can_decide() public {
        deployWithStakes(70 ether, 20 ether, 10 ether);
        Evaluation memory evaluation = evaluationOf(openAndStart(1), 0);
        expectNoQuorum(evaluation, 6, true, 30 ether, 100 ether);
        submit(0, evaluation, 1, true);
        assertEq(center.settlementCount(), 1);
    }

    function test_submitTask_uses_the_stakes_of_the_task_despite_later_increases() public {
        bytes32 taskId = openAndStart(1);
        vm.deal(address(this), 1_000 * STAKE);
        governance.increaseStake{value: 1_000 * STAKE}(operatorOf(0), 1_000 * STAKE);
        deregister(2); // so that the next set can be sealed at once
        governance.sealOperatorSet();
        expectNoQuorum(evaluationOf(taskId, 0), 1, true, STAKE, 3 * STAKE);
    }

    // ---- steps

    function openWithSeed() private returns (bytes32 taskId) {
        taskId = openAndStart(1);
        center.fixSeed(taskId, headerFor(taskId));
    }

    function refusePerformer(bytes32 taskId, uint8 attempt, uint256 index, address expected) private {
        Evaluation memory evaluation = evaluationOf(taskId, attempt);
        evaluation.performer = operatorOf(index);
        Certificate memory certificate = certify(evaluation, GAPPED, true);
        certificate.performerSignature =
            signEcdsa(signingSecret(index), Digests.evaluationDigest(separatorOf(address(center)), evaluation));
        bytes memory reason =
            abi.encodeWithSelector(IAttestationCenter.NotThePerformer.selector, operatorOf(index), expected);
        expectRefusal(reason, infoOf(evaluation), certificate);
    }

    function expectNoQuorum(Evaluation memory evaluation, uint128 bitmap, bool approved, uint96 signed, uint96 total)
        private
    {
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.QuorumNotReached.selector, signed, total);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, bitmap, approved));
    }
}
