// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {CertifiedTask, Code, Evaluation, TaskStatus} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {CenterTest} from "../support/CenterTest.sol";

/// @dev Batches of certificates in one `submitTasks` call, whose signature is the sum of the certificates' signatures.
contract AttestationCenterSeveralTest is CenterTest {
    uint256 private constant COUNT = 3;

    bytes32[] private taskIds;
    CertifiedTask[] private tasks;
    bytes private signature;

    /// @dev Two approvals and a rejection, each with different signers.
    function setUp() public override {
        super.setUp();
        for (uint32 i = 0; i < COUNT; ++i) {
            taskIds.push(openAndStart(i));
        }
        certifyTask(taskIds[0], 3, true);
        certifyTask(taskIds[1], 6, true);
        certifyTask(taskIds[2], ALL, false);
    }

    function test_submitTasks_applies_every_certificate_with_its_own_signers() public {
        post();
        assertTrue(taskOf(taskIds[0]).status == TaskStatus.SETTLED, "first");
        assertTrue(taskOf(taskIds[1]).status == TaskStatus.SETTLED, "second");
        assertTrue(taskOf(taskIds[2]).status == TaskStatus.OPEN, "rejected");
        assertEq(taskOf(taskIds[2]).attempt, 1);
        assertEq(stakeOf(performerIndex(taskIds[2], 0)), STAKE);
        assertEq(market.verdicts().length, 2);
    }

    function test_submitTasks_with_one_task_behaves_like_submitTask() public {
        while (tasks.length != 1) tasks.pop();
        signature = tasks[0].certificate.signature;
        post();
        assertTrue(taskOf(taskIds[0]).status == TaskStatus.SETTLED, "settled");
    }

    function test_whole_batch_reverts_if_one_signature_is_missing() public {
        signature = BlsSigner.addG2(tasks[0].certificate.signature, tasks[1].certificate.signature);
        expectReason(abi.encodeWithSelector(IAttestationCenter.BadAggregateSignature.selector));
        assertTrue(taskOf(taskIds[0]).status == TaskStatus.OPEN, "first");
    }

    function test_submitTasks_rejects_a_bitmap_naming_a_non_signer() public {
        tasks[1].certificate.bitmap = ALL;
        expectReason(abi.encodeWithSelector(IAttestationCenter.BadAggregateSignature.selector));
    }

    /// @dev An empty bitmap gives the identity as the aggregate key, which would need no signature at all.
    function test_submitTasks_rejects_a_certificate_without_signers() public {
        tasks[1].certificate.bitmap = 0;
        expectReason(abi.encodeWithSelector(IAttestationCenter.NoSigners.selector));
    }

    function test_submitTasks_rejects_a_duplicate_task() public {
        tasks[1] = tasks[0];
        expectReason(abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, taskIds[0]));
        tasks[0] = tasks[2]; // a rejection
        tasks[1] = tasks[2];
        expectReason(abi.encodeWithSelector(IAttestationCenter.NotEffectiveAttempt.selector, 0, 1));
    }

    function test_whole_batch_reverts_if_one_task_is_already_settled() public {
        decide(taskIds[1], 0, ALL, true);
        expectReason(abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, taskIds[1]));
    }

    function test_submitTasks_reverts_if_the_sender_is_not_the_named_poster() public {
        vm.prank(operatorOf(1));
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.NotInOperatorSet.selector, operatorOf(1)));
        center.submitTasks(tasks, signature);
    }

    function test_submitTasks_reverts_while_paused() public {
        pause();
        expectReason(abi.encodeWithSelector(IAdministration.PausedUntil.selector, administration.pausedUntil()));
    }

    function test_submitTasks_with_an_empty_batch_does_nothing() public {
        while (tasks.length != 0) tasks.pop();
        signature = new bytes(256);
        vm.recordLogs();
        post();
        assertEq(vm.getRecordedLogs().length, 0);
    }

    // ---- steps

    function certifyTask(bytes32 taskId, uint128 bitmap, bool approved) private {
        Evaluation memory evaluation = evaluationOf(taskId, 0);
        evaluation.code = Code.VALID;
        CertifiedTask memory task = CertifiedTask(infoOf(evaluation), certify(evaluation, bitmap, approved));
        bytes memory added = task.certificate.signature;
        signature = signature.length == 0 ? added : BlsSigner.addG2(signature, added);
        tasks.push(task);
    }

    function post() private {
        vm.prank(operatorOf(0));
        center.submitTasks(tasks, signature);
    }

    function expectReason(bytes memory reason) private {
        vm.expectRevert(reason);
        post();
    }
}
