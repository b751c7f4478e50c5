// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code} from "../../src/types/Types.sol";
import {FreezingToken} from "../support/FakeTokens.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev A token whose issuer can turn on faults that a transfer of zero to the market does not show.
contract IssuedToken is FreezingToken {
    enum Fault {
        NONE,
        FEE,
        BLOCKS_SENDER,
        BURNS_GAS,
        EXPENSIVE
    }

    Fault private _fault;
    address private _sender;

    function setFault(Fault fault, address sender) external {
        (_fault, _sender) = (fault, sender);
    }

    function _update(address from, address to, uint256 amount) internal override {
        super._update(from, to, amount);
        if (from != _sender || amount == 0) return;
        require(_fault != Fault.BLOCKS_SENDER, "blocked");
        if (_fault == Fault.FEE) super._update(to, address(0), amount / 10_000);
        while (_fault == Fault.BURNS_GAS) {}
        uint256 start = gasleft();
        while (_fault == Fault.EXPENSIVE && start - gasleft() < 1_100_000) {}
    }
}

/// @dev The probe that tells whether a competition's token is blocked, and refunds in such a token.
contract GuaranteeTokensTest is PrizeTest {
    IssuedToken private issued;

    function setUp() public override {
        super.setUp();
        issued = new IssuedToken();
        (dollar, token) = (issued, address(issued));
        vm.prank(timelock);
        submissions.setToken(token, 1);
        fund(projectOwner);
        fund(winner);
    }

    /// @dev Runs while the market's reentrancy guard is held.
    receive() external payable {
        vm.expectRevert(IHoldout.NotBlocked.selector);
        holdout.prolong(id);
    }

    function test_true_claim_outlasts_every_fault_in_either_direction() public {
        goToTurn(HALF, FULL_GAIN, 0);
        for (uint256 i = 0; i < 6; ++i) {
            issued.setFault(IssuedToken.Fault(1 + i / 2), i % 2 == 0 ? address(holdout) : address(submissions));
            pass(2 * TURN_TIME);
            vm.expectRevert(IHoldout.Blocked.selector);
            holdout.skip(id);
            holdout.prolong{gas: 1_800_000}(id);
        }
        issued.setFault(IssuedToken.Fault.NONE, address(0));
        win(FULL_GAIN);
        drain();
        assertEq(wealthOf(winner), FUNDS + PRIZE);
    }

    function test_expensive_token_does_not_look_blocked_with_any_gas_limit() public {
        goToTurn(HALF, FULL_GAIN, 0);
        issued.setFault(IssuedToken.Fault.EXPENSIVE, address(holdout));
        pass(1 hours);
        vm.expectRevert(IHoldout.ProbeNeedsGas.selector);
        holdout.prolong{gas: 1_000_000}(id);
        vm.expectRevert(IHoldout.NotBlocked.selector);
        holdout.prolong(id);
    }

    function test_fee_prolongs_the_claim_period_before_any_bond_is_paid() public {
        publish(HALF, 0);
        releaseAndCheck(Code.VALID);
        issued.setFault(IssuedToken.Fault.FEE, address(holdout));
        pass(CLAIM_TIME - 1 hours);
        holdout.prolong(id);
        pass(TURN_TIME);
        assertPhase(IHoldout.Phase.CLAIMS);
    }

    function test_fee_on_the_bond_of_another_competition_does_not_cost_a_true_claim() public {
        refundEarlierWinnerWithTheStandingBond();
        issued.setFault(IssuedToken.Fault.FEE, address(submissions));
        holdout.sweep(token);
        issued.setFault(IssuedToken.Fault.NONE, address(0));
        pass(TURN_TIME);
        vm.expectRevert();
        enterModel(0);
        vm.expectRevert(IHoldout.Blocked.selector);
        holdout.skip(id);
        holdout.prolong(id);

        dollar.mint(address(holdout), CLAIM_BOND / 10_000);
        win(FULL_GAIN);
        drain();
        assertEq(wealthOf(winner), FUNDS + 2 * PRIZE);
    }

    function test_bond_that_is_a_credit_in_the_market_does_not_block_its_turn() public {
        refundEarlierWinnerWithTheStandingBond();
        pass(TURN_TIME);
        holdout.skip(id);
        assertEnding(IHoldout.Ending.NONE);
    }

    function test_call_from_within_the_market_does_not_make_a_token_look_blocked() public {
        token = COIN;
        publish(HALF, 0);
        drain(); // leaves the owner a credit in ETH
        token = address(issued);
        goToTurn(HALF, FULL_GAIN, 0);
        pass(1 hours);
        vm.prank(projectOwner);
        submissions.withdraw(COIN, address(this));
    }

    function test_probe_leaves_no_trace_and_is_only_for_holdout() public {
        goToTurn(HALF, FULL_GAIN, 0);
        pass(TURN_TIME);
        holdout.skip(id);
        assertEq(dollar.allowance(address(holdout), address(submissions)), 0);
        assertEq(dollar.balanceOf(address(holdout)), CLAIM_BOND);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotHoldout.selector, address(this)));
        submissions.probeToken(token, 1);
    }

    function test_standing_bond_is_refunded_although_the_market_is_blocked() public {
        fund(rival);
        goToTurn(HALF, FULL_GAIN, 1);
        enterModel(1);
        certifyHead(Code.VALID, 0); // leaves Holdout a credit in the market
        holdout.settle(id);
        issued.setFault(IssuedToken.Fault.BLOCKS_SENDER, address(submissions));
        pass(holdout.rules().idleTime);
        holdout.skip(id);
        assertEnding(IHoldout.Ending.ABANDONED);
        holdout.refund(id, 1);
        assertEq(wealthOf(winner), FUNDS);
    }

    function test_only_the_payer_can_have_its_bond_refunded_elsewhere() public {
        goToTurn(HALF, FULL_GAIN, 0);
        win(FULL_GAIN);
        dollar.freeze(false, winner);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.NotPayer.selector, winner));
        holdout.refundTo(id, 1, rival);
        vm.startPrank(winner);
        vm.expectRevert(IModelSubmission.ZeroAddress.selector);
        holdout.refundTo(id, 1, address(0));
        holdout.refundTo(id, 1, rival);
        vm.expectRevert(IModelSubmission.NothingToWithdraw.selector);
        holdout.refundTo(id, 1, rival);
        assertEq(wealthOf(rival), CLAIM_BOND);
    }

    /// @dev The turn of a second competition, in which Holdout has only its credit for the first winner's bond.
    function refundEarlierWinnerWithTheStandingBond() private {
        goToTurn(HALF, FULL_GAIN, 0);
        win(FULL_GAIN);
        uint256 earlier = id;
        goToTurn(HALF, FULL_GAIN, 0);
        holdout.refund(earlier, 1);
        assertEq(dollar.balanceOf(address(holdout)), 0);
    }
}
