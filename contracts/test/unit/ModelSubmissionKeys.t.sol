// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {
    Code,
    Outcome,
    ProjectParams,
    ProjectStatus,
    RewardRule,
    RewardStatus,
    SubmissionStatus,
    Verdict
} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The keys of sealed winners, and wins that are undone without one. Alice's submission 1 has won at the start.
contract ModelSubmissionKeysTest is MarketTest {
    int64 private constant STEP = 2_000;
    uint96 private constant REWARD = RATE * 2_000;
    uint64 private constant DUE = START + 3_600;

    uint40 private id;

    function setUp() public override {
        super.setUp();
        _open(DISPUTE_BLOCKS);
        _win(alice);
    }

    // ---- publishKey

    function test_win_awaits_its_key_even_without_a_dispute_period() public {
        _open(0);
        submitSealed(id, bob, 0);
        Verdict memory verdict = verdictOf(id, Code.VALID, 0, STEP, STEP);
        vm.expectEmit();
        emit IModelSubmission.KeyAwaited(id, 1, REWARD, DUE);
        center.settle(verdict);
        assertEq(creditOf(bob), BOND);

        market.publishKey(id, 1, KEY);
        assertEq(creditOf(bob), BOND + REWARD);
        _assertReward(1, RewardStatus.NONE);
        assertSolvent();
    }

    function test_reward_can_be_neither_released_nor_disputed_without_the_key() public {
        vm.deal(address(this), DISPUTE_BOND);
        _expectMissing(1);
        center.dispute{value: DISPUTE_BOND}(id, 1, owner);
        vm.roll(DUE);
        _expectMissing(1);
        market.release(id, 1);
    }

    function test_dispute_period_starts_with_the_key() public {
        skipBlocks(1_000);
        uint64 until = START + 1_000 + DISPUTE_BLOCKS;
        vm.expectEmit();
        emit IModelSubmission.KeyPublished(id, 1, KEY);
        vm.expectEmit();
        emit IModelSubmission.RewardWithheld(id, 1, REWARD, until);
        market.publishKey(id, 1, KEY);
        assertEq(market.getOffer(id, 1).key, KEY);

        vm.roll(until - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WithheldUntil.selector, until));
        market.release(id, 1);
        vm.roll(until);
        market.release(id, 1);
        assertEq(creditOf(alice), BOND + REWARD);
        assertSolvent();
    }

    function test_win_with_its_key_can_be_overturned() public {
        market.publishKey(id, 1, KEY);
        disputeBy(owner, id, 1);
        center.resolve(id, 1, true);
        _assertChampion(0, 0);
        assertSolvent();
    }

    function test_publishKey_rejects_a_wrong_key_and_a_second_call() public {
        vm.expectRevert(IModelSubmission.WrongKey.selector);
        market.publishKey(id, 1, KEY_HASH);
        market.publishKey(id, 1, KEY);
        _expectNotAwaited(1);
        market.publishKey(id, 1, KEY); // would restart the dispute period
    }

    function test_key_of_a_pending_offer_cannot_be_published() public {
        uint32 index = submitSealed(id, bob, 0);
        _expectNotAwaited(index);
        market.publishKey(id, index, KEY);
    }

    function test_late_key_is_accepted_during_a_pause_and_prevents_undoing() public {
        vm.roll(DUE + 1);
        pause();
        market.publishKey(id, 1, KEY);
        skipBlocks(KEY_BLOCKS);
        _expectNotAwaited(1);
        market.undoWin(id, 1);
    }

    function test_keys_are_published_in_the_order_of_the_wins() public {
        _win(bob);
        _expectMissing(1);
        market.publishKey(id, 2, KEY);
        market.publishKey(id, 1, KEY);
        market.publishKey(id, 2, KEY);
        _assertReward(2, RewardStatus.WITHHELD);
    }

    function test_plain_model_waits_for_the_champions_key_without_timing_out() public {
        uint32 index = commit(id, bob, BETTER);
        skipBlocks(1_000);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(id, index, bob, BETTER);
        assertEq(market.advance(id, 16), 0);

        market.publishKey(id, 1, KEY);
        assertEq(market.advance(id, 16), 1);
        reveal(id, index, bob, BETTER);
        assertStatus(id, index, SubmissionStatus.EVALUATING);
    }

    // ---- undoWin

    function test_overdue_win_is_undone_and_nobody_is_slashed() public {
        assertEq(market.KEY_BLOCKS(), KEY_BLOCKS);
        vm.roll(DUE - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WithheldUntil.selector, DUE));
        market.undoWin(id, 1);

        vm.roll(DUE);
        vm.expectEmit();
        emit IModelSubmission.WinUndone(id, 1);
        vm.expectEmit();
        emit IModelSubmission.RewardReturned(id, 1, REWARD);
        vm.expectEmit();
        emit IModelSubmission.ChampionRestored(id, 0);
        market.undoWin(id, 1);

        _assertChampion(0, 0);
        assertStatus(id, ProjectStatus.OPEN);
        assertFree(id, POOL, BUDGET - 2 * FEE);
        assertEq(creditOf(alice), BOND);
        assertEq(creditOf(treasury), 0);
        assertSolvent();
    }

    function test_undone_win_takes_no_key_and_is_not_undone_twice() public {
        _undoFirst();
        _expectNotAwaited(1);
        market.publishKey(id, 1, KEY);
        _expectNotAwaited(1);
        market.undoWin(id, 1);
    }

    function test_progress_of_an_undone_win_can_be_sold_again() public {
        _undoFirst();
        _win(bob);
        market.publishKey(id, 2, KEY);
        _assertChampion(2, 1);
    }

    function test_undoing_keeps_an_earlier_win_that_has_its_key() public {
        _win(bob);
        market.publishKey(id, 1, KEY);
        vm.roll(DUE);
        market.undoWin(id, 2);
        _assertChampion(1, 1);
    }

    function test_wins_on_an_undone_win_stay_secret_and_are_undone_in_order_at_once() public {
        vm.roll(DUE);
        _win(bob);
        _win(carol);
        _expectMissing(1);
        market.undoWin(id, 2);
        market.undoWin(id, 1);
        assertEq(market.getProject(id).championIndex, 0);

        _expectMissing(1);
        market.publishKey(id, 2, KEY);
        _expectMissing(2);
        market.undoWin(id, 3);
        market.undoWin(id, 2);
        _expectMissing(2);
        market.publishKey(id, 3, KEY);
        market.undoWin(id, 3);
        _assertChampion(0, 0);
        assertSolvent();
    }

    function test_no_task_opens_until_a_whole_chain_is_undone() public {
        _win(bob);
        _undoFirst();
        uint32 index = submitSealed(id, carol, 0);
        assertEq(market.advance(id, 16), 0);
        assertStatus(id, index, SubmissionStatus.REVEALED);

        market.undoWin(id, 2);
        assertEq(market.advance(id, 16), 1);
        assertEq(market.taskFundsOf(id, 2).rewardsPaid, 0);
        settleHead(id, Code.VALID, 0, 2 * STEP, STEP);
        assertFinal(id, index, Outcome.IMPROVED);
    }

    function test_task_that_runs_against_an_undone_champion_cannot_win() public {
        uint32 index = submitSealed(id, bob, 0);
        _undoFirst();
        settleHead(id, Code.VALID, STEP, 2 * STEP, STEP);
        assertFinal(id, index, Outcome.NOT_IMPROVED);
        assertEq(creditOf(bob), BOND);
        _assertChampion(0, 0);
    }

    function test_task_that_reopens_after_the_undoing_can_win() public {
        uint32 index = submitSealed(id, bob, 0);
        _undoFirst();
        expireHead(id);
        market.advance(id, 1);
        settleHead(id, Code.VALID, 0, STEP, STEP);
        _assertChampion(index, 1);
    }

    function test_withdrawing_the_escrow_leaves_an_awaited_reward() public {
        closeBy(owner, id);
        withdrawEscrowBy(owner, id);
        market.publishKey(id, 1, KEY);
        skipBlocks(DISPUTE_BLOCKS);
        market.release(id, 1);
        assertEq(creditOf(alice), BOND + REWARD);
        assertSolvent();
    }

    function test_reward_that_is_undone_after_the_withdrawal_can_be_withdrawn_too() public {
        closeBy(owner, id);
        withdrawEscrowBy(owner, id);
        _undoFirst();
        withdrawEscrowBy(owner, id);
        assertEq(creditOf(owner), POOL + BUDGET - 2 * FEE);
        assertSolvent();
    }

    function test_overturning_an_earlier_win_does_not_lock_an_awaited_reward() public {
        market.publishKey(id, 1, KEY);
        _win(bob);
        disputeBy(owner, id, 1);
        center.resolve(id, 1, true);
        vm.roll(DUE);
        market.undoWin(id, 2);
        assertStatus(id, ProjectStatus.SUSPENDED);
        assertEq(market.getProject(id).poolFree, POOL);
        assertSolvent();
    }

    function _open(uint24 disputeBlocks) private {
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate, params.disputeBlocks) = (RewardRule.CAPPED, RATE, disputeBlocks);
        id = openProject(params);
    }

    function _win(address contributor) private {
        int64 score = market.getProject(id).championScore;
        uint32 index = submitSealed(id, contributor, REWARD);
        settleHead(id, Code.VALID, score, score + STEP, STEP);
        _assertReward(index, RewardStatus.AWAITING_KEY);
    }

    function _undoFirst() private {
        vm.roll(DUE);
        market.undoWin(id, 1);
    }

    function _expectMissing(uint32 index) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.KeyMissing.selector, index));
    }

    function _expectNotAwaited(uint32 index) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NoKeyAwaited.selector, id, index));
    }

    function _assertReward(uint32 index, RewardStatus status) private view {
        assertEq(uint256(market.withheldReward(id, index).status), uint256(status));
    }

    /// @dev Assert the champion, and that its score and the cap's books are those of `wins` steps.
    function _assertChampion(uint32 index, uint8 wins) private view {
        assertEq(market.getProject(id).championIndex, index);
        assertEq(market.getProject(id).championScore, int256(uint256(wins)) * STEP);
        assertEq(market.getProject(id).rewardsPaid, wins * REWARD);
    }
}
