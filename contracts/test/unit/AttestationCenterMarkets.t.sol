// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {AvsLogic} from "../../src/AvsLogic.sol";
import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Roles} from "../../src/libraries/Roles.sol";
import {CertifiedTask, Evaluation, TaskRequest, Verdict} from "../../src/types/Types.sol";
import {CenterTest} from "../support/CenterTest.sol";
import {RecordingMarket} from "../support/RecordingMarket.sol";

/// @dev A second market with the same operators, and the validation of markets' task requests.
contract AttestationCenterMarketsTest is CenterTest {
    uint40 private constant PROJECT = 3 * 2 ** 32 + 1; // the first project of market 3
    RecordingMarket private next;
    AvsLogic private nextLogic;
    bytes private callback; // the call that this contract makes when it acts as the market

    function setUp() public override {
        super.setUp();
        next = new RecordingMarket();
        nextLogic = new AvsLogic(address(center), IModelSubmission(address(next)));
    }

    // ---- admitMarket

    function test_market_admitted_by_the_timelock_serves_only_its_own_project_ids() public {
        vm.expectEmit(address(center));
        emit IAttestationCenter.MarketAdmitted(3, address(next), address(nextLogic));
        admit(3, nextLogic);
        assertEq(address(center.marketOf(PROJECT)), address(next));
        assertEq(address(center.marketOf(PROJECT - 2)), address(0)); // the last of market 2
        assertEq(address(center.marketOf(2 ** 32 - 1)), address(market));
    }

    function test_admitMarket_reverts_for_other_callers() public {
        vm.expectRevert(abi.encodeWithSelector(IAdministration.MissingRole.selector, address(this), Roles.PARAMETERS));
        center.admitMarket(3, nextLogic);
    }

    function test_admitMarket_rejects_a_number_that_is_taken() public {
        admit(3, nextLogic);
        uint8[2] memory taken = [0, 3];
        for (uint256 i = 0; i < 2; ++i) {
            vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.MarketAlreadyAdmitted.selector, taken[i]));
            admit(taken[i], nextLogic);
        }
    }

    function test_admitMarket_rejects_the_logic_of_another_attestation_center() public {
        AvsLogic other = new AvsLogic(address(this), IModelSubmission(address(next)));
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.BadParameter.selector, "avsLogic"));
        admit(3, other);
    }

    // ---- tasks of two markets

    function test_market_can_open_tasks_only_for_its_own_projects() public {
        expectNotTheMarket(next);
        next.open(center, nextRequest(1));
        admit(3, nextLogic);
        next.open(center, nextRequest(1));
        expectNotTheMarket(next);
        next.open(center, requestOf(1));
        expectNotTheMarket(market);
        market.open(center, nextRequest(2));
    }

    /// @dev Otherwise a market could take the id first, and the other market's task could never open.
    function test_task_with_an_id_of_another_market_is_rejected() public {
        admit(3, nextLogic);
        TaskRequest memory request = nextRequest(1);
        request.taskId = requestOf(1).taskId;
        vm.expectRevert(IAttestationCenter.BadTask.selector);
        next.open(center, request);
    }

    function test_verdict_expiry_and_dispute_go_to_the_market_of_the_task() public {
        admit(3, nextLogic);
        bytes32 settled = openNext(1);
        decide(settled, 0, ALL, true);
        expire(openNext(2));
        center.dispute{value: 0}(settled);
        vm.prank(resolver);
        center.resolve(settled, true);
        assertEq(next.verdicts()[0].projectId, PROJECT);
        assertEq(next.expired()[0].projectId, PROJECT);
        assertEq(next.disputes()[0].place.projectId, PROJECT);
        assertEq(next.resolutions().length, 1);
        assertEq(market.verdicts().length + market.expired().length + market.disputes().length, 0);
    }

    // ---- several certificates

    /// @dev Attack: a market reverts or burns gas to undo the certificates of another market in the same batch.
    function test_submitTasks_rejects_tasks_of_two_markets() public {
        admit(3, nextLogic);
        (CertifiedTask[] memory tasks, bytes memory signature) = certifyBoth([openAndStart(1), openNext(1)], ALL);
        vm.prank(operatorOf(0));
        vm.expectRevert(IAttestationCenter.TasksOfTwoMarkets.selector);
        center.submitTasks(tasks, signature);
    }

    function test_submitTasks_settles_two_tasks_of_a_later_market() public {
        admit(3, nextLogic);
        (CertifiedTask[] memory tasks, bytes memory signature) = certifyBoth([openNext(1), openNext(2)], ALL);
        vm.prank(operatorOf(0));
        center.submitTasks(tasks, signature);
        assertEq(next.verdicts().length, 2);
    }

    /// @dev Attack: while its first task is being settled, a market reenters to have the second one settled too.
    function test_reentrant_market_cannot_make_a_task_end_twice() public {
        admit(3, new AvsLogic(address(center), IModelSubmission(address(this))));
        (CertifiedTask[] memory tasks, bytes memory signature) = certifyBoth([openOwn(1), openOwn(2)], ALL);
        callback = abi.encodeCall(center.submitTask, (tasks[1].info, tasks[1].certificate));
        bytes32 second = abi.decode(tasks[1].info.data, (Evaluation)).taskId;
        vm.prank(operatorOf(0));
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, second));
        center.submitTasks(tasks, signature);
    }

    function settle(Verdict calldata) external {
        bytes memory call = callback;
        if (call.length == 0) return;
        callback = "";
        vm.prank(operatorOf(0));
        (bool succeeded,) = address(center).call(call);
        assertTrue(succeeded, "the second task ends");
    }

    // ---- claims

    function test_market_that_cannot_pay_does_not_block_fees_of_other_markets() public {
        settleBy(1, ALL);
        admit(3, nextLogic);
        decide(openNext(1), 0, ALL, true);
        settleBy(2, ALL);
        next.refuse();

        center.claim(operatorOf(1), 3);
        assertEq(market.payments().length, 2);
        vm.expectRevert(RecordingMarket.Refused.selector);
        center.claimIn(3, operatorOf(1), 3);
        assertEq(center.cursorOf(operatorOf(1)), 3);
        assertEq(center.cursorIn(3, operatorOf(1)), 1); // the first after the admission
    }

    function test_claimIn_pays_the_fees_of_a_later_market_once() public {
        settleBy(1, ALL);
        admit(3, nextLogic);
        decide(openNext(1), 0, ALL, true);
        vm.expectEmit(address(center));
        emit IAttestationCenter.FeesClaimedIn(3, operatorOf(1), 1, 2);
        center.claimIn(3, operatorOf(1), 9);
        assertEq(next.payments().length, 1);
        assertEq(next.payments()[0].receiver, receiverOf(1));
        assertEq(next.payments()[0].share.projectId, PROJECT);
        assertEq(market.payments().length, 0);
        vm.expectRevert(IAttestationCenter.NothingToClaim.selector);
        center.claimIn(3, operatorOf(1), 9);
    }

    // ---- limits

    function test_openTask_rejects_out_of_range_task_parameters() public {
        TaskRequest memory request = requestOf(1);
        request.quorumBps = 5_000; // three of five operators could slash the others
        expectRefused(request);
        request = requestOf(1);
        request.quorumBps = 9_001;
        expectRefused(request);
        request = requestOf(1);
        request.seedDelay = 1;
        expectRefused(request);
        request = requestOf(1);
        request.maxAttempts = 0;
        expectRefused(request);
        request = requestOf(1);
        request.attemptBlocks = 0;
        expectRefused(request);
        (request.attemptBlocks, request.seedDelay) = (2_665, 6); // 8,001 blocks
        expectRefused(request);
        request.seedDelay = 5;
        market.open(center, request);
    }

    // ---- steps

    function admit(uint8 number, AvsLogic logic) private {
        vm.prank(timelock);
        center.admitMarket(number, logic);
    }

    function nextRequest(uint32 submissionIndex) private view returns (TaskRequest memory request) {
        request = requestOf(submissionIndex);
        request.projectId = PROJECT;
        request.taskId = Digests.taskId(block.chainid, address(next), PROJECT, submissionIndex, 0);
    }

    function openNext(uint32 submissionIndex) private returns (bytes32 taskId) {
        TaskRequest memory request = nextRequest(submissionIndex);
        next.open(center, request);
        goToStart(request.taskId);
        return request.taskId;
    }

    function openOwn(uint32 submissionIndex) private returns (bytes32 taskId) {
        TaskRequest memory request = nextRequest(submissionIndex);
        taskId = request.taskId = Digests.taskId(block.chainid, address(this), PROJECT, submissionIndex, 0);
        center.openTask(request);
        goToStart(taskId);
    }

    function expectRefused(TaskRequest memory request) private {
        vm.expectRevert(IAttestationCenter.BadTask.selector);
        market.open(center, request);
    }

    function expectNotTheMarket(RecordingMarket caller) private {
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.NotModelSubmission.selector, address(caller)));
    }
}
