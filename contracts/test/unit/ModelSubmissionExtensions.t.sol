// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome, SubmissionStatus} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Alice's model is public and on its second task, the last free one. Bob's copy of it waits behind her.
contract ModelSubmissionExtensionsTest is MarketTest {
    uint32 private constant ALICES = 1;
    uint32 private constant COPY = 2;

    uint40 private projectId;

    function setUp() public override {
        super.setUp();
        _startSecondTask();
    }

    /// @dev Attack: a third of the stake stays silent until the original has expired, and then votes for its copy.
    function test_extensions_keep_the_original_ahead_of_its_copy_when_tasks_expire() public {
        for (uint256 i = 0; i < 3; ++i) {
            _extend(1);
            _expireAndAdvance();
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotNext.selector, ALICES));
            reveal(projectId, COPY, bob, BETTER);
        }
        settleImproved(projectId);
        _assertEnd(Outcome.IMPROVED, BOND + MAX_REWARD + FEE, 2 * FEE); // the task with a verdict is refunded
    }

    function test_fee_of_each_expired_prepaid_task_goes_to_the_treasury() public {
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionExtended(projectId, ALICES, 2);
        _extend(2);
        _expireAndAdvance();
        assertEq(market.prepaidTasks(projectId, ALICES), 1);
        _expireAndAdvance();
        expireHead(projectId);
        _assertEnd(Outcome.EXPIRED, BOND, 2 * FEE);
    }

    /// @dev A third of the stake can also certify UNFINISHED.
    function test_unfinished_result_also_uses_up_a_prepaid_task() public {
        _extend(1);
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        market.advance(projectId, 1);
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        _assertEnd(Outcome.EXPIRED, BOND - FEE, 2 * FEE);
    }

    /// @dev Attack: so many operators leave that no task can open, and they return once the original is cancelled.
    function test_each_prepaid_fee_buys_another_wait_when_operators_are_too_few() public {
        _extend(2);
        expireHead(projectId);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertStatus(projectId, ALICES, SubmissionStatus.REVEALED);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        _assertEnd(Outcome.CANCELLED, BOND, 2 * FEE);
    }

    function test_unrevealed_submission_is_fully_refunded_when_operators_are_too_few() public {
        expireHead(projectId);
        vm.prank(bob);
        market.extend{value: FEE}(projectId, COPY, 1);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertFinal(projectId, COPY, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND + FEE);
        assertSolvent();
    }

    function test_anyone_may_prepay_for_a_revealed_model_and_its_contributor_gets_the_refund() public {
        vm.prank(carol);
        market.extend{value: FEE}(projectId, ALICES, 1);
        settleImproved(projectId);
        _assertEnd(Outcome.IMPROVED, BOND + MAX_REWARD + FEE, 0);
    }

    /// @dev Attack: the owner closes the project, to get the public model for nothing.
    function test_extensions_last_until_the_published_end_despite_early_closing() public {
        closeBy(owner, projectId);
        vm.roll(OPEN_UNTIL - 1);
        _extend(3);
        _expireAndAdvance();
        vm.roll(OPEN_UNTIL);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        _extend(1);
        expireHead(projectId);
        _assertEnd(Outcome.EXPIRED, BOND + 2 * FEE, FEE);
    }

    function test_prepaid_task_interrupted_by_a_pause_is_repeated_for_free() public {
        _extend(1);
        _expireAndAdvance();
        pause();
        expireHead(projectId);
        assertStatus(projectId, ALICES, SubmissionStatus.REVEALED);
        assertEq(creditOf(treasury), 0);
    }

    function test_prepaid_fees_are_refunded_if_the_project_is_suspended() public {
        projectId = openProject(disputable());
        uint32 lie = submit(projectId, carol, "bafylie");
        settleImproved(projectId);
        uint32 index = submit(projectId, alice, BETTER);
        vm.prank(alice);
        market.extend{value: 2 * FEE}(projectId, index, 2);
        _expireAndAdvance();
        _expireAndAdvance();
        disputeBy(outsider, projectId, lie);
        center.resolve(projectId, lie, true);
        expireHead(projectId);
        assertFinal(projectId, index, Outcome.EXPIRED);
        assertEq(creditOf(alice), BOND + 2 * FEE);
        assertSolvent();
    }

    /// @dev A 256th task would have no id. Not even a pause may grant one, or the queue would be stuck forever.
    function test_submission_gets_at_most_255_tasks() public {
        _extend(255);
        for (uint256 i = 2; i < 255; ++i) {
            _expireAndAdvance();
        }
        pause();
        expireHead(projectId);
        _assertEnd(Outcome.EXPIRED, BOND + 2 * FEE, 253 * FEE);
    }

    function test_extension_in_a_token_project_is_paid_and_refunded_in_the_token() public {
        asset = address(token);
        _startSecondTask();
        _extend(2);
        _expireAndAdvance();
        settleMissed(projectId);
        assertFinal(projectId, ALICES, Outcome.NOT_IMPROVED);
        assertEq(creditOf(alice), BOND + FEE);
        assertSolvent();
    }

    function test_extend_reverts_on_invalid_arguments() public {
        _expectBadParameter("tasks");
        _extend(0);
        _extend(200);
        _expectBadParameter("tasks");
        _extend(56);
        _expectBadParameter("index");
        market.extend(projectId, COPY + 1, 1);
        settleMissed(projectId);
        _expectBadParameter("index");
        _extend(1);

        uint40 young = createProject(defaultParams());
        _expectBadParameter("index");
        market.extend(young, 0, 1);
    }

    // ---- helpers

    function _startSecondTask() private {
        projectId = openProject();
        submit(projectId, alice, BETTER);
        commit(projectId, bob, BETTER);
        skipBlocks(1);
        _expireAndAdvance();
    }

    function _extend(uint8 tasks) private {
        vm.prank(alice);
        market.extend{value: coinIn(asset, tasks * FEE)}(projectId, ALICES, tasks);
    }

    function _expireAndAdvance() private {
        expireHead(projectId);
        assertEq(market.advance(projectId, 1), 1);
    }

    function _expectBadParameter(string memory name) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, name));
    }

    function _assertEnd(Outcome outcome, uint256 credited, uint256 charged) private view {
        assertFinal(projectId, ALICES, outcome);
        assertEq(market.prepaidTasks(projectId, ALICES), 0);
        assertEq(creditOf(alice), credited);
        assertEq(creditOf(treasury), charged);
        assertSolvent();
    }
}
