// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {Code, Evaluation, TaskStatus, Verdict} from "../../src/types/Types.sol";
import {CenterTest} from "../support/CenterTest.sol";

/// @dev UNFINISHED: operators certify it in a task's last attempt, and the expiry reports it to the market.
contract AttestationCenterUnfinishedTest is CenterTest {
    bytes32 private taskId;
    uint64 private lastAttempt;

    function setUp() public override {
        super.setUp();
        taskId = openAndStart(7);
        lastAttempt = deadlineOf(taskId) - ATTEMPT_BLOCKS;
    }

    function test_unfinished_verdict_is_delivered_at_the_deadline_and_pays_nobody() public {
        vm.roll(lastAttempt);
        Evaluation memory evaluation = unfinished(1);
        vm.expectEmit(address(center));
        emit IAttestationCenter.TaskUnfinished(taskId, 1, evaluation.performer, 5);
        submit(0, evaluation, 5, true);
        assertTrue(taskOf(taskId).status == TaskStatus.OPEN, "open");
        assertEq(market.verdicts().length, 0);

        expire(taskId);
        assertTrue(taskOf(taskId).status == TaskStatus.EXPIRED, "expired");
        assertEq(market.expired().length, 0);
        Verdict memory expected;
        (expected.projectId, expected.submissionIndex) = (1, 7);
        (expected.evaluation.taskId, expected.evaluation.code) = (taskId, Code.UNFINISHED);
        assertEq(abi.encode(market.verdicts()[0]), abi.encode(expected));
        assertEq(center.settlementCount(), 0);
    }

    function test_task_certified_as_unfinished_can_still_be_settled() public {
        vm.roll(lastAttempt);
        submit(0, unfinished(2), ALL, true);
        decide(taskId, 1, ALL, true);
        assertTrue(market.verdicts()[0].evaluation.code == Code.VALID, "valid");
        assertTrue(taskOf(taskId).status == TaskStatus.SETTLED, "settled");
    }

    function test_unfinished_certificate_is_rejected_before_the_last_attempt() public {
        vm.roll(lastAttempt - 1);
        Evaluation memory evaluation = unfinished(0);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.UnfinishedTooEarly.selector, lastAttempt);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, ALL, true));
    }

    /// @dev The others could still approve an evaluation.
    function test_third_of_the_stake_cannot_certify_a_task_as_unfinished() public {
        vm.roll(lastAttempt);
        Evaluation memory evaluation = unfinished(2);
        bytes memory reason = abi.encodeWithSelector(IAttestationCenter.QuorumNotReached.selector, STAKE, 3 * STAKE);
        expectRefusal(reason, infoOf(evaluation), certify(evaluation, 1, true));
    }

    function test_stake_of_34_percent_can_certify_a_task_as_unfinished() public {
        deployWithStakes(34 ether, 33 ether, 33 ether);
        taskId = openAndStart(1);
        vm.roll(deadlineOf(taskId) - ATTEMPT_BLOCKS);
        submit(0, unfinished(0), 1, true);
        expire(taskId);
        assertTrue(market.verdicts()[0].evaluation.code == Code.UNFINISHED, "unfinished");
    }

    function test_performer_is_not_slashed_for_a_rejected_unfinished_evaluation() public {
        submit(0, unfinished(0), ALL, false);
        assertEq(governance.pot() + governance.creditOf(treasury), 0);
        assertEq(taskOf(taskId).attempt, 1);
    }

    function test_task_without_a_certificate_expires_without_a_verdict() public {
        expire(taskId);
        assertEq(market.expired().length, 1);
        assertEq(market.verdicts().length, 0);
    }

    /// @dev Build the UNFINISHED evaluation of an attempt's performer.
    function unfinished(uint8 attempt) private view returns (Evaluation memory evaluation) {
        evaluation = evaluationOf(taskId, attempt);
        evaluation.code = Code.UNFINISHED;
        (evaluation.championScore, evaluation.challengerScore, evaluation.gainLowerBound) = (0, 0, 0);
    }
}
