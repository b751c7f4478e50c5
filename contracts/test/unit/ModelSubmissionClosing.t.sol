// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome, ProjectParams, ProjectStatus} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The end of a project: closing, withdrawing the remaining escrow, and suspension.
contract ModelSubmissionClosingTest is MarketTest {
    uint256 private constant GRACE = 7 days;

    uint40 internal projectId;

    function setUp() public override {
        super.setUp();
        projectId = openProject();
    }

    // ---- closing

    function test_owner_can_close_a_project_early() public {
        skipBlocks(5);
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectClosed(projectId);
        closeBy(owner, projectId);
        assertStatus(projectId, ProjectStatus.CLOSED);
        assertEq(market.getProject(projectId).openUntil, START + 5);
    }

    function test_non_owner_can_close_a_project_only_from_openUntil() public {
        vm.roll(OPEN_UNTIL - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, outsider));
        closeBy(outsider, projectId);

        vm.roll(OPEN_UNTIL);
        closeBy(outsider, projectId);
        assertStatus(projectId, ProjectStatus.CLOSED);
    }

    function test_late_closeProject_leaves_openUntil_unchanged() public {
        vm.roll(OPEN_UNTIL + 9);
        closeBy(owner, projectId);
        assertEq(market.getProject(projectId).openUntil, OPEN_UNTIL);
    }

    function test_closeProject_reverts_while_the_baseline_is_pending() public {
        uint40 young = createProject(defaultParams());
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, young));
        closeBy(owner, young);
    }

    function test_closeProject_reverts_when_called_twice() public {
        closeBy(owner, projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        closeBy(owner, projectId);
    }

    /// @dev Attack: an owner sees a good challenger and closes the project. It is still evaluated and paid.
    function test_pending_submissions_finish_and_are_paid_after_closeProject() public {
        submit(projectId, alice, BETTER);
        uint32 hidden = commit(projectId, bob, "bafybob");
        closeBy(owner, projectId);

        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionsPending.selector, projectId));
        withdrawEscrowBy(owner, projectId);

        settleImproved(projectId);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        skipBlocks(1);
        reveal(projectId, hidden, bob, "bafybob");
        settleImproved(projectId);
        assertEq(creditOf(bob), BOND + MAX_REWARD);
        assertSolvent();
    }

    // ---- escrow

    function test_withdrawEscrow_credits_the_remainder_once_after_closing() public {
        submit(projectId, alice, BETTER);
        settleImproved(projectId);
        closeBy(owner, projectId);
        uint256 left = POOL - MAX_REWARD + BUDGET - 2 * FEE;
        vm.expectEmit(address(market));
        emit IModelSubmission.EscrowReturned(projectId, owner, left);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(owner, COIN, left);
        withdrawEscrowBy(owner, projectId);

        assertEq(creditOf(owner), left);
        assertFree(projectId, 0, 0);
        assertSolvent();
        vm.expectRevert(IModelSubmission.NothingToWithdraw.selector);
        withdrawEscrowBy(owner, projectId);
    }

    function test_withdrawEscrow_credits_the_budget_if_nothing_else_is_left() public {
        _spendPoolAndClose();
        assertFree(projectId, 0, BUDGET - 2 * FEE);
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), BUDGET - 2 * FEE);
    }

    function test_withdrawEscrow_reverts_while_the_project_is_open() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectStillOpen.selector, projectId));
        withdrawEscrowBy(owner, projectId);
        uint40 young = createProject(defaultParams());
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectStillOpen.selector, young));
        withdrawEscrowBy(owner, young);
    }

    function test_anyone_can_withdrawEscrow_for_the_owner_after_the_grace_period() public {
        skipBlocks(5);
        closeBy(owner, projectId);
        uint256 free = block.timestamp + GRACE;
        vm.warp(free - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, timelock));
        withdrawEscrowBy(timelock, projectId); // no admin path reaches escrow

        vm.warp(free);
        withdrawEscrowBy(outsider, projectId);
        assertEq(creditOf(owner), POOL + BUDGET - FEE);
        assertEq(creditOf(outsider), 0);
        assertSolvent();
    }

    function test_owner_has_a_week_to_withdrawEscrow_after_a_non_owner_closes() public {
        vm.roll(OPEN_UNTIL);
        closeBy(outsider, projectId);
        uint256 free = block.timestamp + GRACE;
        vm.warp(free - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, outsider));
        withdrawEscrowBy(outsider, projectId);
        vm.warp(free);
        withdrawEscrowBy(outsider, projectId);
        assertEq(creditOf(owner), POOL + BUDGET - FEE);
    }

    function test_withdrawEscrow_reverts_after_the_grace_period_with_pending_submissions() public {
        submit(projectId, alice, BETTER);
        closeBy(owner, projectId);
        vm.warp(block.timestamp + GRACE);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionsPending.selector, projectId));
        withdrawEscrowBy(outsider, projectId);
    }

    /// @dev A withheld reward is no longer the owner's.
    function test_withdrawEscrow_leaves_a_withheld_reward_for_the_contributor() public {
        projectId = openProject(disputable());
        uint32 index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        closeBy(owner, projectId);
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), POOL - MAX_REWARD + BUDGET - 2 * FEE);

        skipBlocks(DISPUTE_BLOCKS);
        market.release(projectId, index);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        assertSolvent();
    }

    // ---- suspension

    function test_suspended_project_cancels_pending_submissions_then_closes_and_refunds() public {
        submit(projectId, alice, BETTER);
        uint32 next = commit(projectId, bob, "bafybob");
        uint32 hidden = commit(projectId, alice, "bafyhidden");
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectSuspended(projectId);
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        assertStatus(projectId, ProjectStatus.SUSPENDED);

        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionsPending.selector, projectId));
        closeBy(owner, projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectStillOpen.selector, projectId));
        withdrawEscrowBy(owner, projectId);

        // A suspended project needs no reveal.
        assertEq(market.advance(projectId, 9), 2);
        assertFinal(projectId, next, Outcome.CANCELLED);
        assertFinal(projectId, hidden, Outcome.CANCELLED);
        assertEq(creditOf(alice), 2 * BOND);
        assertEq(creditOf(bob), BOND);
        assertEq(center.requests().length, 2); // of the baseline and of alice's first

        closeBy(owner, projectId);
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), POOL + BUDGET - 2 * FEE);
        assertSolvent();
    }

    /// @dev No task can open any more, so nothing may become public.
    function test_suspended_project_rejects_reveal() public {
        submit(projectId, alice, BETTER);
        uint32 hidden = commit(projectId, bob, "bafybob");
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        skipBlocks(1);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(projectId, hidden, bob, "bafybob");
    }

    function test_suspended_project_rejects_commit() public {
        submit(projectId, alice, BETTER);
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectNotOpen.selector, projectId));
        commit(projectId, bob, BETTER);
    }

    function test_non_owner_can_close_a_suspended_project_only_from_openUntil() public {
        submit(projectId, alice, BETTER);
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        vm.roll(OPEN_UNTIL - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, outsider));
        closeBy(outsider, projectId);
        vm.roll(OPEN_UNTIL);
        closeBy(outsider, projectId);
        assertStatus(projectId, ProjectStatus.CLOSED);
    }

    /// @dev A closed project is suspended as well, so that its pending submissions do not meet a failing evaluator.
    function test_project_suspended_after_closing_cancels_its_queue_and_anyone_can_close_it() public {
        submit(projectId, alice, BETTER);
        uint32 waiting = commit(projectId, bob, "bafybob");
        closeBy(owner, projectId);
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        assertStatus(projectId, ProjectStatus.SUSPENDED);
        market.advance(projectId, 9);
        assertFinal(projectId, waiting, Outcome.CANCELLED);

        closeBy(outsider, projectId); // openUntil was moved to the first closing
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), POOL + BUDGET - 2 * FEE);
    }

    // ---- helpers

    /// @dev `projectId` becomes a closed project that has only a budget left.
    function _spendPoolAndClose() private {
        ProjectParams memory params = defaultParams();
        params.pool = MAX_REWARD;
        projectId = openProject(params);
        submit(projectId, alice, BETTER);
        settleImproved(projectId);
        closeBy(owner, projectId);
    }
}
