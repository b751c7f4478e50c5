// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Need} from "../../src/types/Market.sol";
import {
    Code,
    Outcome,
    ProjectParams,
    ProjectStatus,
    SubmissionStatus,
    TaskRequest,
    Terms
} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Opening tasks: `advance`, timeouts, funding, and expiry.
contract ModelSubmissionOpeningsTest is MarketTest {
    uint40 internal projectId;

    function setUp() public override {
        super.setUp();
        projectId = openProject();
    }

    // ---- advance

    function test_advance_stops_at_maxSteps() public {
        submit(projectId, alice, "1");
        commit(projectId, alice, "2");
        commit(projectId, bob, "3");
        commit(projectId, bob, "4");
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0); // the others are cancelled
        assertEq(market.advance(projectId, 0), 0);
        assertEq(market.advance(projectId, 2), 2);
        assertEq(market.getProject(projectId).head, 4);
        assertEq(market.advance(projectId, 9), 1);
    }

    function test_advance_does_nothing_on_an_empty_queue() public {
        assertEq(market.advance(projectId, 9), 0);
    }

    // ---- timeouts

    function test_submission_is_cancelled_and_refunded_after_openTimeout() public {
        uint32 index = commit(projectId, alice, BETTER);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        uint256 until = vm.getBlockNumber() + OPEN_TIMEOUT;
        vm.expectEmit(address(market));
        emit IModelSubmission.HeadWaits(projectId, index, Need.OPERATORS, until);
        assertEq(market.advance(projectId, 9), 1);
        vm.roll(until);
        assertEq(market.advance(projectId, 9), 0);
        skipBlocks(1);
        assertEq(market.advance(projectId, 9), 1);

        assertFinal(projectId, index, Outcome.CANCELLED);
        assertEq(creditOf(alice), BOND);
        assertFree(projectId, POOL, BUDGET - FEE);
        assertEq(market.getProject(projectId).evaluated, 0); // no task was opened, so no k is used up
        assertStatus(projectId, ProjectStatus.OPEN);
        assertSolvent();
    }

    /// @dev Attack: time in which no task could open is counted against a contributor that was unable to reveal.
    function test_reveal_window_restarts_when_operators_return() public {
        uint32 index = commit(projectId, alice, BETTER);
        waitOutHead(projectId);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        assertEq(market.advance(projectId, 9), 1); // the need changed: nothing is lost
        center.setMood(FakeAttestationCenter.Mood.WILLING);
        assertEq(market.advance(projectId, 9), 1);
        skipBlocks(MIN_TURN_BLOCKS);
        assertEq(market.advance(projectId, 9), 0);
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    /// @dev Behind a gate, each submission gets its full reveal period once it is the head.
    function test_second_submissions_timer_starts_when_it_reaches_the_head() public {
        projectId = openGatedProject(defaultParams());
        commit(projectId, alice, BETTER);
        uint32 second = commit(projectId, bob, "bafybob");
        waitOutHead(projectId);
        assertEq(market.advance(projectId, 9), 1);
        skipBlocks(UNHURRIED_BLOCKS);
        assertEq(market.advance(projectId, 9), 0);
        skipBlocks(1);
        assertEq(market.advance(projectId, 9), 1);
        skipBlocks(REVEAL_BLOCKS);
        assertEq(market.advance(projectId, 9), 0);
        skipBlocks(1);
        assertEq(market.advance(projectId, 9), 1);
        assertFinal(projectId, second, Outcome.UNREVEALED);
    }

    function test_reopened_submission_is_cancelled_if_operators_stay_unavailable() public {
        uint32 index = submit(projectId, alice, BETTER);
        skipBlocks(OPEN_TIMEOUT + 1);
        expireHead(projectId);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        assertEq(market.advance(projectId, 9), 1);
        skipBlocks(OPEN_TIMEOUT);
        assertEq(market.advance(projectId, 9), 0);
        skipBlocks(1);
        vm.expectEmit(address(market)); // the event has the id of its last task
        emit IModelSubmission.SubmissionSettled(
            projectId, index, taskOf(projectId, index, 0), Outcome.CANCELLED, 0, 0, 0
        );
        assertEq(market.advance(projectId, 9), 1);
        assertFinal(projectId, index, Outcome.CANCELLED);
        assertEq(creditOf(alice), BOND);
    }

    /// @dev Attack: a wait for operators before the reveal uses up the timeout for opening the second task.
    function test_wait_before_the_reveal_does_not_shorten_a_later_openTimeout() public {
        uint32 index = commit(projectId, alice, BETTER);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        market.advance(projectId, 1);
        center.setMood(FakeAttestationCenter.Mood.WILLING);
        skipBlocks(1);
        reveal(projectId, index, alice, BETTER);
        skipBlocks(OPEN_TIMEOUT + 1);
        expireHead(projectId);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        market.advance(projectId, 1);
        assertStatus(projectId, index, SubmissionStatus.REVEALED);
        skipBlocks(OPEN_TIMEOUT);
        assertEq(market.advance(projectId, 1), 0);
    }

    // ---- little gas

    /// @dev Attack: send too little gas, so that opening fails and another contributor's head is cancelled.
    function test_advance_reverts_instead_of_cancelling_if_opening_fails_without_a_reason() public {
        uint32 index = _reopenedAndTimedOut();
        center.setMood(FakeAttestationCenter.Mood.OUT_OF_GAS);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        market.advance(projectId, 9);
        assertStatus(projectId, index, SubmissionStatus.REVEALED);
    }

    function test_advance_with_too_little_gas_never_cancels_an_openable_submission() public {
        uint32 index = _reopenedAndTimedOut();
        center.setMood(FakeAttestationCenter.Mood.WILLING);
        uint256 opened = 0;
        uint256 before = vm.snapshotState();
        for (uint256 gasLimit = 20_000; gasLimit < 600_000; gasLimit += 5_000) {
            try market.advance{gas: gasLimit}(projectId, 1) {
                assertStatus(projectId, index, SubmissionStatus.EVALUATING);
                ++opened;
            } catch {}
            vm.revertToState(before);
        }
        assertTrue(opened > 0, "no amount of gas was enough");
    }

    // ---- funding the head's task

    /// @dev The first reward leaves one unit too little for the second: it is never evaluated, and keeps its bond.
    function test_submission_is_cancelled_unevaluated_if_the_pool_is_too_small() public {
        uint32 second = _secondInLine(2 * MAX_REWARD - 1, BUDGET);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionSettled(projectId, second, 0, Outcome.CANCELLED, 0, 0, 0);
        assertEq(market.advance(projectId, 9), 1);
        assertFinal(projectId, second, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
        assertEq(center.requests().length, 3); // two baselines' and the first one's
        assertEq(market.getProject(projectId).evaluated, 1);
        assertFree(projectId, MAX_REWARD - 1, BUDGET - 2 * FEE);
        assertSolvent();
    }

    function test_task_opens_if_the_pool_is_just_enough() public {
        uint32 second = _secondInLine(2 * MAX_REWARD, BUDGET);
        reveal(projectId, second, bob, "bafybob");
        assertStatus(projectId, second, SubmissionStatus.EVALUATING);
        assertEq(market.getProject(projectId).poolFree, 0);
    }

    function test_submission_is_cancelled_unevaluated_if_the_budget_is_too_small() public {
        uint32 second = _secondInLine(POOL, 3 * FEE - 1);
        assertEq(market.advance(projectId, 9), 1);
        assertFinal(projectId, second, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
        assertEq(center.requests().length, 3);
        assertFree(projectId, POOL - MAX_REWARD, FEE - 1);
        assertSolvent();
    }

    function test_task_opens_if_the_budget_is_just_enough() public {
        uint32 second = _secondInLine(POOL, 3 * FEE);
        reveal(projectId, second, bob, "bafybob");
        assertStatus(projectId, second, SubmissionStatus.EVALUATING);
        assertEq(market.getProject(projectId).budgetFree, 0);
    }

    /// @dev Nothing is reserved for queued submissions, so the second can win if the first does not.
    function test_second_task_opens_on_a_one_reward_pool_after_the_first_does_not_win() public {
        ProjectParams memory params = defaultParams();
        params.pool = MAX_REWARD;
        projectId = openProject(params);
        submit(projectId, alice, BETTER);
        uint32 second = commit(projectId, bob, "bafybob");
        settleMissed(projectId);
        skipBlocks(1);
        reveal(projectId, second, bob, "bafybob");
        assertStatus(projectId, second, SubmissionStatus.EVALUATING);
    }

    /// @dev Attack: an owner leaves the project unfunded for a whole reveal period, tops it up, and has the head
    ///      dropped.
    function test_reveal_window_starts_after_a_late_top_up() public {
        uint32 index = _secondInLine(POOL, 3 * FEE - 1);
        skipBlocks(10 * REVEAL_BLOCKS);
        vm.startPrank(owner);
        market.topUp{value: 1}(projectId, 0, 1);
        assertEq(market.advance(projectId, 9), 1);
        vm.stopPrank();
        reveal(projectId, index, bob, "bafybob");
        settleImproved(projectId);
        assertEq(creditOf(bob), BOND + MAX_REWARD);
    }

    /// @dev A reward can be paid even when nothing else is left: it was reserved when the task opened.
    function test_winner_is_paid_from_the_reserve_if_the_pool_is_otherwise_empty() public {
        ProjectParams memory params = defaultParams();
        params.pool = MAX_REWARD;
        params.budget = 2 * FEE;
        projectId = openProject(params);
        submit(projectId, alice, BETTER);
        assertFree(projectId, 0, 0);
        settleImproved(projectId);
        assertFree(projectId, 0, 0);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        assertSolvent();
    }

    // ---- openings

    function test_task_request_matches_the_digests_and_project_params() public {
        uint32 index = submit(projectId, alice, BETTER);

        bytes32 taskId = Digests.taskId(block.chainid, address(market), projectId, index, 0);
        TaskRequest memory expected = TaskRequest({
            taskId: taskId,
            projectId: projectId,
            submissionIndex: index,
            opening: 0,
            inputRoot: _inputRoot(taskId, _terms(), BETTER, 0),
            k: 0,
            championIndex: 0,
            quorumBps: 6_700,
            attemptBlocks: 50,
            seedDelay: 4,
            maxAttempts: 3
        });
        assertEq(abi.encode(center.requests()[1]), abi.encode(expected));
    }

    function test_task_input_has_the_new_champion_after_a_promotion() public {
        uint32 champion = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        submit(projectId, bob, "bafybest");
        TaskRequest memory request = center.requests()[2];
        assertEq(request.championIndex, champion);
        assertEq(request.inputRoot, _inputRoot(request.taskId, keccak256(bytes(BETTER)), "bafybest", 1));
    }

    function test_k_counts_challenger_tasks_and_never_repeats() public {
        submit(projectId, alice, "1");
        settleMissed(projectId);
        submit(projectId, alice, "2");
        expireHead(projectId);
        market.advance(projectId, 1);
        settleMissed(projectId);
        uint32 last = submit(projectId, alice, "3");

        assertEq(center.requests().length, 5);
        assertEq(center.requests()[0].k, 0); // the baseline's, which can't be promoted
        assertEq(center.requests()[1].k, 0);
        assertEq(center.requests()[2].k, 1);
        assertEq(center.requests()[3].k, 2); // the second one opened again: a new seed is a new chance
        assertEq(center.requests()[4].k, 3);
        assertEq(market.getProject(projectId).evaluated, 4);
        assertEq(market.getSubmission(projectId, last).k, 3);
    }

    function test_reopened_task_has_its_own_id_and_input() public {
        uint32 index = submit(projectId, alice, BETTER);
        expireHead(projectId);
        assertEq(market.getSubmission(projectId, index).opening, 1); // its latest task until the next one opens
        market.advance(projectId, 1);

        TaskRequest memory request = center.requests()[2];
        assertEq(request.taskId, taskOf(projectId, index, 1));
        assertEq(request.opening, 1);
        assertEq(request.inputRoot, _inputRoot(request.taskId, _terms(), BETTER, 1));
        assertEq(market.getSubmission(projectId, index).opening, 2);
    }

    // ---- expiry

    function test_submission_is_reopened_after_its_first_expiry_and_can_win() public {
        uint32 index = submit(projectId, alice, BETTER);
        skipBlocks(30);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionReopened(projectId, index);
        expireHead(projectId);
        assertStatus(projectId, index, SubmissionStatus.REVEALED);
        assertEq(market.getProject(projectId).headSince, START + 31);
        assertFree(projectId, POOL, BUDGET - FEE);
        assertSolvent();

        market.advance(projectId, 1);
        settleImproved(projectId);
        assertFinal(projectId, index, Outcome.IMPROVED);
    }

    function test_next_submission_opens_after_a_second_expiry() public {
        uint32 index = submit(projectId, alice, BETTER);
        uint32 next = commit(projectId, bob, "bafybob");
        expireHead(projectId);
        skipBlocks(1);
        market.advance(projectId, 1);
        expireHead(projectId);
        assertFinal(projectId, index, Outcome.EXPIRED);
        reveal(projectId, next, bob, "bafybob");
        assertStatus(projectId, next, SubmissionStatus.EVALUATING);
    }

    function test_expire_reverts_unless_called_by_avsLogic() public {
        uint32 index = submit(projectId, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotAvsLogic.selector, outsider));
        vm.prank(outsider);
        market.expire(projectId, index);
    }

    function test_expire_reverts_if_the_task_is_not_running() public {
        uint32 index = commit(projectId, alice, BETTER);
        _expectNotRunning(projectId, index);
        skipBlocks(1);
        reveal(projectId, index, alice, BETTER);
        center.expire(projectId, index);
        _expectNotRunning(projectId, index); // revealed again
        market.advance(projectId, 1);
        center.expire(projectId, index);
        _expectNotRunning(projectId, index); // final
        _expectNotRunning(projectId, 9);
        _expectNotRunning(99, 0);
    }

    // ---- helpers

    /// @dev Set up a revealed model whose wait for operators has timed out.
    function _reopenedAndTimedOut() private returns (uint32 index) {
        index = submit(projectId, alice, BETTER);
        expireHead(projectId);
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        market.advance(projectId, 1);
        skipBlocks(OPEN_TIMEOUT + 1);
    }

    /// @dev alice has won, and bob's hidden submission is the head.
    function _secondInLine(uint96 pool, uint96 budget) private returns (uint32 second) {
        ProjectParams memory params = defaultParams();
        params.pool = pool;
        params.budget = budget;
        projectId = openProject(params);
        submit(projectId, alice, BETTER);
        second = commit(projectId, bob, "bafybob");
        settleImproved(projectId);
        skipBlocks(1);
    }

    function _expectNotRunning(uint40 id, uint32 index) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotRunning.selector, id, index));
        center.expire(id, index);
    }

    /// @dev The terms' hash also stands for the baseline as champion.
    function _terms() private pure returns (bytes32) {
        return Digests.termsHash(Terms(ARCHITECTURE, INITIAL, EVALUATOR, 32, 10_000, 2));
    }

    function _inputRoot(bytes32 taskId, bytes32 champion, string memory challenger, uint32 k)
        private
        pure
        returns (bytes32)
    {
        return Digests.inputRoot(taskId, _terms(), champion, keccak256(bytes(challenger)), k);
    }
}
