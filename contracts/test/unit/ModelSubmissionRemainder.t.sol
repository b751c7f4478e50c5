// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {
    Code,
    Outcome,
    ProjectParams,
    RewardRule,
    SubmissionStatus,
    TaskFunds,
    TaskRequest
} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev A CAPPED project whose pool holds one reward, and the submissions that wait while a rival wins part of it.
contract ModelSubmissionRemainderTest is MarketTest {
    uint96 private constant FIRST_REWARD = RATE * 3_000;
    uint96 private constant LEFT = MAX_REWARD - FIRST_REWARD;

    uint40 private id;

    function setUp() public override {
        super.setUp();
        id = openProject(capped());
    }

    // ---- the pool

    function test_one_reward_is_sold_in_steps_and_never_exceeded() public {
        submitSealed(id, alice, 0);
        winFirstReward();
        uint32 second = submitSealed(id, bob, LEFT);
        assertEq(market.getProject(id).reserved, LEFT);
        settleHead(id, Code.VALID, 3_000, 9_000, 6_000);

        assertEq(market.withheldReward(id, second).reward, LEFT);
        assertEq(market.getProject(id).rewardsPaid, MAX_REWARD);
        assertEq(market.coveredEntries(id), 0);
        assertSolvent();
    }

    function test_top_up_during_a_task_raises_only_the_next_reward() public {
        submitSealed(id, alice, 0);
        winFirstReward();
        uint32 second = submitSealed(id, bob, 0);
        vm.prank(owner);
        market.topUp{value: MAX_REWARD}(id, MAX_REWARD, 0);
        settleHead(id, Code.VALID, 3_000, 9_000, 6_000);
        assertEq(market.withheldReward(id, second).reward, LEFT);
        submitSealed(id, alice, MAX_REWARD);
        assertEq(market.getProject(id).reserved, MAX_REWARD);
    }

    function test_expiry_returns_the_reservation_and_no_more() public {
        submitSealed(id, alice, 0);
        winFirstReward();
        submitSealed(id, bob, 0);
        expireHead(id);
        assertEq(market.getProject(id).poolFree, LEFT);
        assertEq(market.getProject(id).reserved, 0);
        assertSolvent();
    }

    function test_others_can_queue_while_a_task_has_reserved_the_whole_pool() public {
        submitSealed(id, alice, 0);
        assertEq(market.getProject(id).poolFree, 0);
        assertEq(market.coveredEntries(id), (BUDGET - 2 * FEE) / FEE);
    }

    function test_remainder_below_the_smallest_reward_buys_nothing() public {
        submitSealed(id, alice, 0);
        uint32 second = submitSealed(id, bob, 0);
        settleHead(id, Code.VALID, 0, 4_400, 4_400);
        market.advance(id, 1);
        assertFinal(id, second, Outcome.CANCELLED);
        assertEq(market.coveredEntries(id), 0);
    }

    function test_owner_pays_no_miss_with_the_fee_that_the_remainder_needs() public {
        ProjectParams memory params = capped();
        (params.ownerPaysMisses, params.budget) = (true, 3 * FEE);
        id = openProject(params);
        submitSealed(id, alice, 0);
        winFirstReward();
        submitSealed(id, bob, 0);
        settleMissed(id);
        assertEq(market.getProject(id).budgetFree, FEE);
        assertEq(creditOf(bob), BOND - FEE);
    }

    // ---- overtaken offers

    function test_offer_is_returned_unscored_once_rewards_exceed_its_limit() public {
        uint32 first = submitSealed(id, alice, 0);
        uint32 second = commit(id, bob, BETTER);
        offer(id, second, bob, 7, FIRST_REWARD - 1);
        winFirstReward();
        uint96 budget = market.getProject(id).budgetFree;

        vm.expectEmit();
        emit IModelSubmission.SubmissionReturned(id, second, first, FIRST_REWARD, LEFT, 7, FIRST_REWARD - 1);
        market.advance(id, 1);
        assertFinal(id, second, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
        assertEq(market.getProject(id).budgetFree, budget);
        assertEq(market.latestTaskOf(id, second), bytes32(0));
        assertSolvent();
    }

    function test_offer_at_its_limit_and_at_the_remainder_is_scored() public {
        submitSealed(id, alice, 0);
        uint32 second = commit(id, bob, BETTER);
        offer(id, second, bob, LEFT, FIRST_REWARD);
        winFirstReward();
        market.advance(id, 1);
        assertStatus(id, second, SubmissionStatus.EVALUATING);
    }

    function test_offer_above_the_remainder_is_returned_unscored() public {
        submitSealed(id, alice, 0);
        uint32 second = submitSealed(id, bob, LEFT + 1);
        winFirstReward();
        market.advance(id, 1);
        assertFinal(id, second, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
    }

    function test_limit_also_applies_to_linear_rewards() public {
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, RATE);
        id = openProject(params);
        submitSealed(id, alice, 0);
        uint32 second = commit(id, bob, BETTER);
        offer(id, second, bob, 0, 0);
        winFirstReward();
        market.advance(id, 1);
        assertFinal(id, second, Outcome.CANCELLED);
    }

    function test_offer_that_was_prepared_before_a_recent_win_is_returned() public {
        submitSealed(id, alice, 0);
        winFirstReward();
        skipBlocks(STALE_BLOCKS - 1);
        uint32 second = commit(id, bob, BETTER);
        skipBlocks(REVEAL_BLOCKS);
        offer(id, second, bob, 0, 0);
        market.advance(id, 1);
        assertFinal(id, second, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
    }

    function test_outdated_offer_cannot_hold_a_place_for_free_without_a_recent_win() public {
        uint32 first = submitSealed(id, alice, 0);
        winFirstReward();
        market.publishKey(id, first, KEY);
        skipBlocks(STALE_BLOCKS);
        uint32 second = commit(id, bob, BETTER);
        bytes memory outdated = abi.encodeWithSelector(IModelSubmission.OfferOutdated.selector, FIRST_REWARD, LEFT);
        vm.expectRevert(outdated);
        offer(id, second, bob, 0, FIRST_REWARD - 1);
        vm.expectRevert(outdated);
        offer(id, second, bob, LEFT + 1, NO_LIMIT);

        waitOutHead(id);
        market.advance(id, 1);
        assertFinal(id, second, Outcome.UNREVEALED);
        assertEq(creditOf(bob), BOND - FEE);
    }

    function test_winner_that_withholds_its_key_cannot_hold_the_queue_with_commits() public {
        submitSealed(id, alice, 0);
        uint32 blocker = commit(id, alice, BETTER);
        winFirstReward();
        waitOutHead(id);
        assertEq(market.advance(id, 1), 1);
        assertEq(market.getProject(id).head, blocker + 1);
    }

    function test_late_offer_is_not_returned_for_free_after_a_recent_win() public {
        submitSealed(id, alice, 0);
        uint32 late = commit(id, bob, BETTER);
        winFirstReward();
        skipBlocks(REVEAL_BLOCKS + 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.OfferOutdated.selector, FIRST_REWARD, LEFT));
        offer(id, late, bob, 0, 0);
    }

    // ---- plain models

    function test_remainder_does_not_buy_a_plain_model_which_times_out_with_its_whole_bond() public {
        uint32 plain = overtakePlainModel();
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(id, plain, bob, BETTER);
        waitOutHead(id);
        market.advance(id, 1);
        assertFinal(id, plain, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
    }

    function test_overtaken_plain_model_is_forfeited_for_free() public {
        uint32 plain = overtakePlainModel();
        vm.prank(bob);
        market.forfeit(id, plain);
        assertFinal(id, plain, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
    }

    // ---- undone wins

    function test_budget_pays_any_score_against_a_champion_that_is_undone() public {
        int64[3] memory gains = [int64(2_000), 0, -9_000];
        for (uint256 i = 0; i < gains.length; ++i) {
            id = openProject(capped());
            undoWinDuringNextTask();
            settleHead(id, Code.VALID, 3_000, 3_000 + gains[i], gains[i]);
            assertEq(market.getProject(id).championIndex, 0);
            assertEq(creditOf(bob), (i + 1) * BOND);
            assertEq(market.getProject(id).budgetFree, BUDGET - 3 * FEE);
            assertEq(market.getProject(id).poolFree, MAX_REWARD);
        }
        assertSolvent();
    }

    function test_invalid_model_pays_its_own_fee_although_the_champion_is_undone() public {
        undoWinDuringNextTask();
        settleHead(id, Code.INVALID, 0, 0, 0);
        assertEq(creditOf(bob), BOND - FEE);
    }

    // ---- the task's input

    function test_input_has_the_rewards_at_the_opening_even_after_a_win_is_undone() public {
        undoWinDuringNextTask();
        TaskFunds memory funds = market.taskFundsOf(id, 1);
        assertEq(funds.rewardsPaid, FIRST_REWARD);
        assertEq(funds.reserved, LEFT);

        TaskRequest memory request = center.requests()[2];
        bytes32 model = keccak256(bytes(BETTER));
        bytes32 root = Digests.inputRoot(request.taskId, market.getProject(id).termsHash, model, model, 1);
        assertEq(request.inputRoot, Digests.inputRootWithRewards(root, FIRST_REWARD, RATE, MIN_GAIN));
    }

    function capped() private view returns (ProjectParams memory params) {
        params = defaultParams();
        (params.rewardRule, params.rewardRate, params.pool) = (RewardRule.CAPPED, RATE, MAX_REWARD);
        params.openUntil = 1_000_000;
    }

    function winFirstReward() private {
        settleHead(id, Code.VALID, 0, 3_000, 3_000);
    }

    function overtakePlainModel() private returns (uint32 plain) {
        uint32 first = submitSealed(id, alice, 0);
        plain = commit(id, bob, BETTER);
        winFirstReward();
        market.publishKey(id, first, KEY);
        skipBlocks(1);
    }

    function undoWinDuringNextTask() private {
        uint32 first = submitSealed(id, alice, 0);
        winFirstReward();
        skipBlocks(KEY_BLOCKS);
        submitSealed(id, bob, 0);
        market.undoWin(id, first);
    }
}
