// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";

import {ResetFirstToken} from "../../devtokens/ResetFirstToken.sol";
import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome, ProjectParams} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {HoldoutTest} from "../support/HoldoutTest.sol";

/// @dev Every way in which a turn can end, and where the bonds go. Each test starts with Alice's turn, and runs with ETH
///      and with a token.
contract HoldoutVerdictsTest is HoldoutTest {
    function setUp() public override {
        super.setUp();
        chooseAsset();
        ProjectParams memory params = competitionParams();
        params.disputeBlocks = DISPUTE_BLOCKS;
        openCompetition(params);
        rankThree();
    }

    function chooseAsset() internal virtual {}

    // ---- true claims

    function test_true_claim_wins_once_the_reward_is_released() public {
        enterAndReveal(alice);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionsPending.selector, projectId));
        holdout.settle(projectId);
        certifyGain(ALICE_GAIN);
        vm.expectPartialRevert(IModelSubmission.WithheldUntil.selector);
        holdout.settle(projectId);
        expectWrongPhase(IHoldout.Phase.VERIFICATION);
        holdout.refund(projectId, 2);

        skipBlocks(DISPUTE_BLOCKS);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimEnded(projectId, 1, alice, Outcome.IMPROVED, true, 0);
        holdout.settle(projectId);
        assertEq(abi.encode(competition().best, competition().index), abi.encode(1, 1));
        assertClaim(1, IHoldout.ClaimStatus.WON, BOND);
        assertEq(creditOf(alice), RATE * ALICE_GAIN);
        expectWrongPhase(IHoldout.Phase.WON);
        holdout.settle(projectId);
        assertDrains(3, 0);
    }

    function test_claim_wins_after_a_failed_dispute() public {
        enterAndReveal(alice);
        certifyGain(ALICE_GAIN);
        disputeBy(outsider, projectId, 1);
        center.resolve(projectId, 1, false);
        holdout.settle(projectId);
        assertPhase(IHoldout.Phase.WON);
        assertDrains(3, 0);
    }

    // ---- false claims and missed turns

    /// @dev Attack: a model that beats the baseline claims more than it has, to get ahead of a better one.
    function test_overstated_claim_loses_its_bond_and_the_next_claim_wins() public {
        enterAndReveal(alice);
        certifyGain(ALICE_GAIN - 1);
        assertFinal(projectId, 1, Outcome.NOT_IMPROVED);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimEnded(projectId, 1, alice, Outcome.NOT_IMPROVED, false, BOND);
        holdout.settle(projectId);
        assertClaim(1, IHoldout.ClaimStatus.FAILED, 0);
        assertTurn(2);

        win(bob, BOB_GAIN);
        assertEq(creditOf(alice), 0);
        assertDrains(2, BOND - FEE);
    }

    function test_competition_has_no_winner_if_every_claim_is_false() public {
        enterAndReveal(alice);
        settleHead(projectId, Code.VALID, 10_000, 0, -11_000);
        assertFinal(projectId, 1, Outcome.WORSE);
        holdout.settle(projectId);
        enterAndReveal(bob);
        settleHead(projectId, Code.INVALID, 0, 0, 0);
        holdout.settle(projectId);
        enterAndReveal(carol);
        settleHead(projectId, Code.UNAVAILABLE, 0, 0, 0);
        holdout.settle(projectId);

        assertPhase(IHoldout.Phase.NO_WINNER);
        assertEq(uint256(competition().best), 0);
        assertEq(creditOf(treasury), 2 * (BOND - FEE)); // the market keeps the first two bonds itself
        assertDrains(0, BOND - FEE);
    }

    function test_overturned_verdict_fails_the_claim_and_the_next_claim_wins() public {
        enterAndReveal(alice);
        certifyGain(ALICE_GAIN);
        disputeBy(outsider, projectId, 1);
        center.resolve(projectId, 1, true);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimEnded(projectId, 1, alice, Outcome.IMPROVED, false, BOND);
        holdout.settle(projectId);
        assertTurn(2);

        win(bob, BOB_GAIN);
        assertEq(uint256(center.requests()[2].championIndex), 0);
        assertDrains(2, BOND);
    }

    /// @dev The champion changes twice before Bob's entry, which must not give him a cheap way out of his claim.
    function test_forfeit_reverts_after_an_overturned_claim() public {
        enterAndReveal(alice);
        certifyGain(ALICE_GAIN);
        disputeBy(outsider, projectId, 1);
        center.resolve(projectId, 1, true);
        holdout.settle(projectId);
        uint32 index = enter(bob);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotOvertaken.selector, index));
        vm.prank(bob);
        market.forfeit(projectId, index);
    }

    function test_extended_claim_wins_after_two_task_expiries() public {
        uint32 index = enterAndReveal(alice);
        vm.startPrank(alice);
        if (asset != COIN) IERC20(asset).approve(address(market), FEE);
        market.extend{value: coinIn(asset, FEE)}(projectId, index, 1);
        vm.stopPrank();
        for (uint256 i = 0; i < 2; ++i) {
            expireHead(projectId);
            market.advance(projectId, 1);
        }
        certifyGain(ALICE_GAIN);
        assertEq(creditOf(alice), FEE); // the refund is not Holdout's, although Holdout paid the bond
        skipBlocks(DISPUTE_BLOCKS);
        holdout.settle(projectId);
        assertPhase(IHoldout.Phase.WON);
        assertDrains(3, 0);
    }

    function test_unrevealed_claim_loses_its_bond() public {
        enter(alice);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertFinal(projectId, 1, Outcome.UNREVEALED);
        holdout.settle(projectId);
        assertTurn(2);
        passOpenUntil();
        assertDrains(2, BOND - FEE);
    }

    /// @dev Attack: one huge claim, never entered, shuts everybody out.
    function test_claim_that_misses_its_turn_loses_its_bond_and_the_next_claim_wins() public {
        skipTime(TURN_TIME - 1);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.TurnNotOver.selector, vm.getBlockTimestamp() + 1));
        holdout.skip(projectId);
        skipTime(1);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimEnded(projectId, 1, alice, Outcome.UNREVEALED, false, BOND);
        holdout.skip(projectId);
        win(bob, BOB_GAIN);
        assertDrains(2, BOND);
    }

    function test_late_skip_starts_the_next_turn_at_the_time_of_the_call() public {
        skipTime(10 * TURN_TIME);
        holdout.skip(projectId);
        assertTurn(2);
    }

    function test_late_enter_succeeds_if_the_claim_was_not_skipped() public {
        skipTime(10 * TURN_TIME);
        enter(alice);
        expectWrongPhase(IHoldout.Phase.VERIFICATION);
        holdout.skip(projectId);
    }

    // ---- claims without a verdict

    function test_claim_keeps_its_rank_and_bond_when_its_tasks_expire() public {
        expireTwice(alice);
        skipTime(10 * TURN_TIME);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimRequeued(projectId, 1);
        holdout.settle(projectId);
        assertTurn(1);
        win(alice, ALICE_GAIN);
        assertDrains(3, 0);
    }

    /// @dev Attack: the owner publishes an architecture that no operator can finish, and claimants pay for it.
    function test_claim_with_two_unfinished_evaluations_pays_no_fee() public {
        enterAndReveal(alice);
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        market.advance(projectId, 1);
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        holdout.settle(projectId);
        assertTurn(1);
        passOpenUntil();
        assertDrains(3, 0);
    }

    function test_claim_keeps_its_rank_and_bond_when_there_are_too_few_operators() public {
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        enter(alice);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertFinal(projectId, 1, Outcome.CANCELLED);
        holdout.settle(projectId);
        center.setMood(FakeAttestationCenter.Mood.WILLING);
        win(alice, ALICE_GAIN);
        assertDrains(3, 0);
    }

    /// @dev Attack: a false claim gets no verdict once, and then leaves with its bond.
    function test_requeued_claim_loses_its_bond_when_skipped() public {
        expireTwice(alice);
        holdout.settle(projectId);
        skipTime(TURN_TIME);
        holdout.skip(projectId);
        assertClaim(1, IHoldout.ClaimStatus.FAILED, 0);
        win(bob, BOB_GAIN);
        assertDrains(2, BOND);
    }

    /// @dev Attack: a false claim that never gets a verdict holds the turn until the project ends.
    function test_claim_loses_its_bond_at_its_third_expiry_once_six_turns_have_passed() public {
        skipTime(6 * TURN_TIME);
        expireAndAssertTurn(alice, 1);
        expireAndAssertTurn(alice, 1);
        expireAndAssertTurn(alice, 2);
        assertClaim(1, IHoldout.ClaimStatus.FAILED, 0);
        skipTime(6 * TURN_TIME);
        expireAndAssertTurn(bob, 2); // the next claim has its own count
    }

    /// @dev Attack: the owner has chosen short tasks, so that an outage of a few hours uses them all.
    function test_claim_survives_any_number_of_expiries_within_six_turns() public {
        skipTime(6 * TURN_TIME - 1);
        for (uint256 i = 0; i < 5; ++i) {
            expireAndAssertTurn(alice, 1);
        }
        skipTime(1);
        expireAndAssertTurn(alice, 2);
    }

    function test_claim_found_false_after_a_requeue_loses_its_bond() public {
        expireTwice(alice);
        holdout.settle(projectId);
        verify(alice, ALICE_GAIN - 1);
        assertClaim(1, IHoldout.ClaimStatus.FAILED, 0);
    }

    function test_evaluator_failure_leaves_no_winner_and_refunds_every_bond() public {
        enterAndReveal(alice);
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        holdout.settle(projectId);
        assertPhase(IHoldout.Phase.NO_WINNER);
        assertDrains(3, 0);
    }

    // ---- pauses

    function test_turn_restarts_at_the_end_of_a_pause() public {
        skipTime(TURN_TIME - 1);
        pause();
        vm.expectRevert(abi.encodeWithSignature("PausedUntil(uint64)", vm.getBlockTimestamp() + 7 days));
        enter(alice);
        skipTime(3 days);
        vm.expectPartialRevert(IHoldout.TurnNotOver.selector);
        holdout.skip(projectId);
        vm.prank(guardian);
        administration.unpause();
        assertTurn(1);
    }

    function test_refund_is_paid_during_a_pause() public {
        verify(alice, 0);
        passOpenUntil();
        pause();
        assertDrains(2, BOND - FEE);
    }

    // ---- refunds

    function test_refund_reverts_for_a_standing_unknown_or_already_refunded_claim() public {
        expectWrongPhase(IHoldout.Phase.TURN);
        holdout.refund(projectId, 3);
        passOpenUntil();
        for (uint32 number = 0; number <= 4; number += 4) {
            vm.expectRevert(abi.encodeWithSelector(IHoldout.UnknownClaim.selector, projectId, number));
            holdout.refund(projectId, number);
        }
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimRefunded(projectId, 3, carol, BOND);
        holdout.refund(projectId, 3);
        vm.expectRevert(IModelSubmission.NothingToWithdraw.selector);
        holdout.refund(projectId, 3);
    }

    /// @dev Attack: an author's code burns the gas of the keeper that refunds it.
    function test_refund_to_a_contract_author_must_be_requested_by_the_author() public {
        passOpenUntil();
        vm.etch(alice, hex"00");
        vm.expectRevert(abi.encodeWithSelector(IHoldout.RefundNeedsAuthor.selector, alice));
        holdout.refund(projectId, 1);
        vm.prank(alice);
        holdout.refund(projectId, 1);
        assertDrains(2, 0);
    }

    /// @dev Attack: somebody moves a returned bond out of the market early and sweeps it.
    function test_sweep_does_not_take_a_bond_returned_before_settlement() public {
        expireTwice(alice);
        market.withdrawFor(address(holdout), asset);
        assertEq(holdout.sweep(asset), 0);
        holdout.settle(projectId);
        win(alice, ALICE_GAIN);
        assertDrains(3, 0);
    }

    // ---- steps

    function win(address author, uint32 gain) private {
        uint32 index = enterAndReveal(author);
        certifyGain(gain);
        skipBlocks(DISPUTE_BLOCKS);
        market.release(projectId, index);
        holdout.settle(projectId);
        assertPhase(IHoldout.Phase.WON);
        assertEq(creditOf(author), RATE * gain);
    }

    function expireAndAssertTurn(address author, uint32 number) private {
        expireTwice(author);
        holdout.settle(projectId);
        assertTurn(number);
    }

    function expireTwice(address author) private {
        uint32 index = enterAndReveal(author);
        expireHead(projectId);
        market.advance(projectId, 1);
        expireHead(projectId);
        assertFinal(projectId, index, Outcome.EXPIRED);
    }
}

/// @dev The token refuses to change an allowance that is not zero.
contract HoldoutTokenVerdictsTest is HoldoutVerdictsTest {
    function chooseAsset() internal override {
        ResetFirstToken money = new ResetFirstToken(address(this), 4 ether);
        asset = address(money);
        vm.prank(timelock);
        market.setToken(asset, TOKEN_MIN_FEE);
        address[4] memory payers = [owner, alice, bob, carol];
        for (uint256 i = 0; i < payers.length; ++i) {
            assertTrue(money.transfer(payers[i], 1 ether), "transfer");
        }
        vm.prank(owner);
        money.approve(address(market), 1 ether);
    }
}
