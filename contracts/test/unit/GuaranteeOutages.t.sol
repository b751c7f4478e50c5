// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev A version 2 competition in a token while it is blocked: by a pause, too few operators or a frozen token.
contract GuaranteeOutagesTest is PrizeTest {
    function setUp() public override {
        super.setUp();
        token = address(dollar);
    }

    // ---- pauses

    function test_release_period_and_turn_last_one_turn_beyond_a_pause() public {
        publish(HALF, 0);
        passUntil(deadline + 6 days);
        pauseAndAssertTurnRemains();
        releaseAndCheck(Code.VALID);
        claimAs(winner, 0, FULL_GAIN);
        pass(7 days);
        pauseAndAssertTurnRemains();
        win(FULL_GAIN);
    }

    function test_task_that_meets_a_pause_does_not_count() public {
        goToTurn(HALF, FULL_GAIN, 0);
        uint32 index = enterModel(0);
        expireTasks(5);
        pause();
        expireTasks(1);
        assertEq(uint256(submissions.missedTasks(id, index)), 5);
        pass(7 days);
        submissions.advance(id, 8);
        uint256 before = vm.snapshotState();
        finishWin(FULL_GAIN);

        vm.revertToState(before);
        expireTasks(1);
        holdout.settle(id);
        assertEq(holdout.escrowOf(token), 0); // the pause excuses one task only
    }

    // ---- too few operators

    function test_revealed_claim_waits_89_days_for_operators_and_wins() public {
        revealAndLoseOperators();
        pass(89 days);
        submissions.advance(id, 8);
        setOperatorsMissing(false);
        submissions.advance(id, 8);
        finishWin(FULL_GAIN);
    }

    function test_everything_goes_back_if_a_revealed_claim_waits_90_days() public {
        revealAndLoseOperators();
        pass(90 days + 1 minutes);
        submissions.advance(id, 8);
        holdout.settle(id);
        assertEverythingGoesBack(2);
    }

    function test_everything_goes_back_if_the_check_waits_90_days() public {
        publish(HALF, 0);
        release();
        setOperatorsMissing(true);
        expireTasks(1);
        pass(90 days + 1 minutes);
        submissions.advance(id, 8);
        holdout.settle(id);
        assertEverythingGoesBack(1);
    }

    function test_blocked_turn_cannot_be_skipped_until_the_competition_is_abandoned() public {
        goToTurn(HALF, FULL_GAIN, 0);
        setOperatorsMissing(true);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        enterModel(0);
        pass(90 days - 12);
        vm.expectRevert(IHoldout.Blocked.selector);
        holdout.skip(id);
        pass(12);
        holdout.skip(id);
        assertEverythingGoesBack(2);
    }

    /// @dev Attack: a rival holds the turn with a false claim, and ends the competition in the next short outage.
    function test_each_claim_waits_its_own_90_days_for_operators() public {
        goToTurn(HALF, FULL_GAIN, 1);
        setOperatorsMissing(true);
        pass(89 days);
        setOperatorsMissing(false);
        holdout.skip(id); // the rival stayed silent

        setOperatorsMissing(true);
        pass(90 days - 12);
        vm.expectRevert(IHoldout.Blocked.selector);
        holdout.skip(id);
        setOperatorsMissing(false);
        win(FULL_GAIN);
    }

    function test_owner_who_cannot_release_for_90_days_keeps_the_guarantee() public {
        publish(HALF, 0);
        setOperatorsMissing(true);
        passUntil(deadline + 90 days);
        holdout.skip(id);
        assertEverythingGoesBack(1);
    }

    function test_release_period_does_not_end_while_the_baseline_is_pending() public {
        createGated(prizeParams(HALF));
        openFor(1 hours, HALF);
        holdout.register(id, winner, commitmentBy(winner, 0));
        pass(8 days);
        vm.expectRevert(IHoldout.Blocked.selector);
        holdout.skip(id);
    }

    // ---- frozen tokens

    function test_token_that_is_frozen_in_every_period_costs_nothing() public {
        publish(HALF, 0);
        passUntil(deadline);
        freezeFor(9 days, true, address(0));
        releaseAndCheck(Code.VALID);
        pass(CLAIM_TIME - 12);
        freezeFor(5 days, false, address(submissions));
        claimAs(winner, 0, FULL_GAIN);
        passUntil(competition().claimsUntil);
        freezeFor(3 days, false, address(holdout));
        enterModel(0);
        dollar.freeze(true, address(0));
        finishWin(FULL_GAIN);
        dollar.freeze(false, address(0));
        drain();
        assertEq(wealthOf(winner), FUNDS + PRIZE);
    }

    function test_prolong_needs_a_blocked_competition_with_less_than_a_turn_left() public {
        goToTurn(HALF, FULL_GAIN, 0);
        pass(12);
        vm.expectRevert(IHoldout.NotBlocked.selector);
        holdout.prolong(id);
        dollar.freeze(true, address(0));
        uint40 until = uint40(vm.getBlockTimestamp()) + 2 * TURN_TIME;
        vm.expectEmit(address(holdout));
        emit IHoldout.PeriodProlonged(id, IHoldout.Phase.TURN, until);
        holdout.prolong(id);
        assertEq(uint256(competition().turnUntil), until);
        pass(TURN_TIME);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.ProlongTooEarly.selector, until));
        holdout.prolong(id);
    }

    /// @dev Attack: a rival skips the best claim as soon as a prolonged claim period ends.
    function test_first_turn_starts_when_the_prolonged_claim_period_ends() public {
        publish(HALF, 0);
        releaseAndCheck(Code.VALID);
        claimAs(winner, 0, FULL_GAIN);
        pass(CLAIM_TIME - 12);
        freezeFor(5 days, true, address(0));
        uint40 turnUntil = competition().claimsUntil + TURN_TIME;
        passUntil(turnUntil - 12);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.TurnNotOver.selector, turnUntil));
        holdout.skip(id);
        win(FULL_GAIN);
    }

    function test_prolong_cannot_reopen_a_finished_competition() public {
        publish(HALF, 0);
        releaseAndCheck(Code.VALID);
        dollar.freeze(true, address(0));
        pass(CLAIM_TIME);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.WrongPhase.selector, IHoldout.Phase.NO_WINNER));
        holdout.prolong(id);
    }

    /// @dev Attack: a silent claimant makes the probe of the token run out of gas.
    function test_token_that_is_starved_of_gas_does_not_count_as_frozen() public {
        goToTurn(HALF, FULL_GAIN, 0);
        pass(90 days);
        for (uint256 gas = 20_000; gas < 800_000; gas += 1_000) {
            (bool isProlonged,) = address(holdout).call{gas: gas}(abi.encodeCall(IHoldout.prolong, (id)));
            assertFalse(isProlonged, "prolonged");
        }
        for (uint256 gas = 20_000; competition().phase == IHoldout.Phase.TURN; gas += 500) {
            (bool isSkipped,) = address(holdout).call{gas: gas}(abi.encodeCall(IHoldout.skip, (id)));
            assertTrue(!isSkipped || holdout.escrowOf(token) == 0, "abandoned");
        }
    }

    // ---- steps

    function pauseAndAssertTurnRemains() private {
        pause();
        pass(7 days + TURN_TIME - 12);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.TurnNotOver.selector, vm.getBlockTimestamp() + 12));
        holdout.skip(id);
    }

    function revealAndLoseOperators() private {
        goToTurn(HALF, FULL_GAIN, 0);
        enterModel(0);
        setOperatorsMissing(true);
        expireTasks(1);
    }

    /// @dev A keeper tries to prolong the period twice a day, and a rival tries to end it, also right after the thaw.
    function freezeFor(uint256 time, bool isPaused, address blocked) private {
        IHoldout.Phase phase = competition().phase;
        dollar.freeze(isPaused, blocked);
        for (uint256 passed = 0; passed < time; passed += 12 hours) {
            try holdout.prolong(id) {} catch {}
            pass(12 hours);
            vm.expectRevert(IHoldout.Blocked.selector);
            holdout.skip(id);
        }
        dollar.freeze(false, address(0));
        try holdout.skip(id) {} catch {}
        assertPhase(phase);
    }

    function assertEverythingGoesBack(uint256 fees) private {
        assertEnding(IHoldout.Ending.ABANDONED);
        drain();
        assertEq(wealthOf(winner), FUNDS);
        assertOwnerPaid(0, fees);
    }
}
