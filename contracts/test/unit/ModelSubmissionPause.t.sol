// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Outcome, ProjectParams, ProjectStatus, SubmissionStatus} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev A pause stops new work, but never withdrawals.
contract ModelSubmissionPauseTest is MarketTest {
    uint40 internal projectId;

    function setUp() public override {
        super.setUp();
        projectId = openProject(disputable());
    }

    function test_createProject_and_commit_revert_until_the_pause_ends() public {
        ProjectParams memory params = defaultParams();
        pause();
        uint64 until = uint64(block.timestamp + 7 days);
        vm.expectRevert(abi.encodeWithSelector(IAdministration.PausedUntil.selector, until));
        vm.prank(owner);
        market.createProject{value: POOL + BUDGET}(params);
        vm.expectRevert(abi.encodeWithSelector(IAdministration.PausedUntil.selector, until));
        commit(projectId, alice, BETTER);

        vm.warp(until);
        createProject(params);
        commit(projectId, alice, BETTER);
    }

    /// @dev Attack: a pause of seven days, longer than any timeout. No model is revealed, and no timeout runs.
    function test_reveal_reverts_during_a_pause_that_spans_its_window_and_works_afterwards() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(UNHURRIED_BLOCKS + 1);
        assertEq(market.advance(projectId, 9), 1); // her time starts
        pause();
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(projectId, index, alice, BETTER);
        skipBlocks(REVEAL_BLOCKS + OPEN_TIMEOUT);
        assertEq(market.advance(projectId, 9), 0);

        vm.warp(administration.pausedUntil());
        assertEq(market.advance(projectId, 9), 1); // it starts again, though the old one is over
        assertStatus(projectId, index, SubmissionStatus.COMMITTED);
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    /// @dev Attack: a short pause during the reveal period, which ends before anyone calls `advance`.
    function test_short_pause_restarts_the_reveal_window() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(UNHURRIED_BLOCKS + 1);
        market.advance(projectId, 9);
        pause();
        vm.warp(block.timestamp + 60);
        vm.prank(guardian);
        administration.unpause();
        skipBlocks(REVEAL_BLOCKS + 1);
        assertEq(market.advance(projectId, 9), 1);
        assertStatus(projectId, index, SubmissionStatus.COMMITTED);
    }

    /// @dev Attack: the reveal opened its task; a pause lets the task expire, and outlasts the time to open another one.
    function test_model_revealed_before_a_pause_waits_and_is_then_evaluated() public {
        uint32 index = submit(projectId, alice, BETTER);
        pause();
        skipBlocks(4 + 3 * 50);
        expireHead(projectId);
        skipBlocks(OPEN_TIMEOUT + 1);
        assertEq(market.advance(projectId, 9), 0);
        vm.warp(administration.pausedUntil());
        assertEq(market.advance(projectId, 9), 1);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    /// @dev Attack: the first task expires by itself, and a pause lets the second one expire.
    function test_pause_during_the_second_task_gives_the_model_another_task() public {
        uint32 index = submit(projectId, alice, BETTER);
        expireHead(projectId);
        market.advance(projectId, 1);
        pause();
        expireHead(projectId);
        assertStatus(projectId, index, SubmissionStatus.REVEALED);
        vm.warp(administration.pausedUntil());
        market.advance(projectId, 1);
        settleImproved(projectId);
        assertFinal(projectId, index, Outcome.IMPROVED);
    }

    /// @dev Attack: a pause lets the first task expire, so that one more missed deadline lets a copy come first.
    function test_pause_during_the_first_task_gives_the_model_two_more_tasks() public {
        uint32 index = submit(projectId, alice, BETTER);
        pause();
        skipBlocks(4 + 3 * 50);
        expireHead(projectId);
        vm.warp(administration.pausedUntil());
        market.advance(projectId, 1);
        expireHead(projectId);
        assertStatus(projectId, index, SubmissionStatus.REVEALED);
        market.advance(projectId, 1);
        expireHead(projectId);
        assertFinal(projectId, index, Outcome.EXPIRED);
    }

    function test_pause_that_ends_before_the_second_task_gives_no_extra_task() public {
        uint32 index = submit(projectId, alice, BETTER);
        expireHead(projectId);
        pause();
        vm.warp(administration.pausedUntil());
        market.advance(projectId, 1);
        expireHead(projectId);
        assertFinal(projectId, index, Outcome.EXPIRED);
        assertEq(creditOf(alice), BOND);
    }

    function test_settlement_and_payments_work_during_a_pause() public {
        uint32 index = submit(projectId, alice, BETTER);
        pause();
        settleImproved(projectId);
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        payAttester(attester, projectId, true, TOTAL);
        vm.prank(outsider);
        market.topUp{value: 3}(projectId, 1, 2);
        vm.prank(owner);
        market.setMetadata(projectId, "bafynew");
        closeBy(owner, projectId);
        withdrawEscrowBy(owner, projectId);
        vm.prank(timelock);
        market.setToken(address(token), 9);

        assertStatus(projectId, ProjectStatus.CLOSED);
        vm.prank(owner);
        assertEq(market.withdraw(COIN, owner), POOL + BUDGET - 2 * FEE + 3);
        assertEq(market.withdrawFor(alice, COIN), BOND);
        assertEq(market.withdrawFor(outsider, COIN), DISPUTE_BOND);
        assertEq(market.withdrawFor(attester, COIN), ATTESTERS_FEE);
        assertEq(market.minFeeOf(address(token)), 9);
        assertSolvent();
    }

    function test_reward_release_and_task_expiry_work_during_a_pause() public {
        uint32 index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        uint32 running = submit(projectId, bob, "bafybob");
        pause();
        skipBlocks(DISPUTE_BLOCKS);
        market.release(projectId, index);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        expireHead(projectId);
        assertStatus(projectId, running, SubmissionStatus.REVEALED);
        assertSolvent();
    }
}
