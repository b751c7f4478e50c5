// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20Errors} from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Tokens} from "../../src/libraries/Tokens.sol";
import {Code, FeeShare, Outcome, ProjectParams, ProjectStatus} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {CallingToken, ReenteringReceiver, RefusingReceiver, TaxedToken} from "../support/FakeTokens.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Deposits and withdrawals: hostile receivers and tokens, and recovering funds after all operators have left.
contract ModelSubmissionMoneyTest is MarketTest {
    uint256 private constant EARNED = uint256(BOND) + MAX_REWARD;

    // ---- withdraw

    function test_withdraw_pays_the_credit_once_to_the_chosen_recipient() public {
        _earn(alice);
        uint256 before = outsider.balance;
        vm.expectEmit(address(market));
        emit IModelSubmission.Withdrawn(alice, COIN, outsider, EARNED);
        vm.prank(alice);
        assertEq(market.withdraw(COIN, outsider), EARNED);

        assertEq(outsider.balance - before, EARNED);
        assertEq(creditOf(alice), 0);
        assertSolvent();
        vm.expectRevert(IModelSubmission.NothingToWithdraw.selector);
        vm.prank(alice);
        market.withdraw(COIN, alice);
    }

    function test_withdraw_to_the_zero_address_reverts() public {
        _earn(alice);
        vm.expectRevert(IModelSubmission.ZeroAddress.selector);
        vm.prank(alice);
        market.withdraw(COIN, address(0));
    }

    function test_withdrawFor_lets_anyone_pay_out_to_the_account_itself() public {
        _earn(alice);
        uint256 before = alice.balance;
        vm.expectEmit(address(market));
        emit IModelSubmission.Withdrawn(alice, COIN, alice, EARNED);
        vm.prank(outsider);
        assertEq(market.withdrawFor(alice, COIN), EARNED);
        assertEq(alice.balance - before, EARNED);
        assertEq(creditOf(alice), 0);
        assertSolvent();

        vm.expectRevert(IModelSubmission.NothingToWithdraw.selector);
        vm.prank(outsider);
        market.withdrawFor(alice, COIN);
    }

    /// @dev A receiver that cannot be paid blocks no other account, and can name another address.
    function test_credit_is_kept_if_the_receiver_rejects_the_transfer() public {
        RefusingReceiver receiver = new RefusingReceiver();
        vm.deal(address(receiver), 1 ether);
        accounts.push(address(receiver));
        _earn(address(receiver)); // settling transfers nothing, so a receiver cannot make it fail

        vm.expectRevert(Tokens.TransferFailed.selector);
        receiver.withdraw(market, address(receiver));
        vm.expectRevert(Tokens.TransferFailed.selector);
        market.withdrawFor(address(receiver), COIN);
        assertEq(creditOf(address(receiver)), EARNED);
        assertSolvent();

        receiver.withdraw(market, outsider);
        assertEq(creditOf(address(receiver)), 0);
        assertSolvent();
    }

    function test_withdraw_reverts_entirely_for_a_reentrant_receiver() public {
        ReenteringReceiver receiver = new ReenteringReceiver(market, false);
        vm.deal(address(receiver), 1 ether);
        _earn(address(receiver));
        vm.expectRevert(Tokens.TransferFailed.selector);
        receiver.withdraw();
        assertEq(creditOf(address(receiver)), EARNED);
    }

    function test_reentrant_receiver_that_swallows_the_revert_is_paid_once() public {
        _earn(alice); // another account's money, which an attack could take
        ReenteringReceiver receiver = new ReenteringReceiver(market, true);
        vm.deal(address(receiver), 1 ether);
        _earn(address(receiver));
        receiver.withdraw();
        assertEq(receiver.received(), EARNED);
        assertEq(receiver.creditWhilePaid(), 0); // the effects come before the payment, with or without the guard
        assertSolvent();
    }

    function test_plain_eth_transfer_is_rejected() public {
        vm.prank(outsider);
        (bool accepted,) = address(market).call{value: 1}("");
        assertFalse(accepted, "a plain transfer would belong to no account");
    }

    // ---- token deposits

    function test_token_payment_with_eth_attached_reverts() public {
        asset = address(token);
        uint40 projectId = openProject();
        ProjectParams memory params = defaultParams();
        vm.startPrank(alice);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, 1, 0));
        market.topUp{value: 1}(projectId, 1, 0);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, BOND, 0));
        market.commit{value: BOND}(projectId, 0);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, 1, 0));
        market.createProject{value: 1}(params);
        vm.stopPrank();
    }

    function test_token_payment_without_an_allowance_reverts() public {
        asset = address(token);
        uint40 projectId = openProject();
        vm.expectRevert(
            abi.encodeWithSelector(IERC20Errors.ERC20InsufficientAllowance.selector, address(market), 0, BOND)
        );
        commit(projectId, treasury, BETTER);
    }

    function test_token_and_eth_balances_are_accounted_separately() public {
        uint40 inCoin = openProject();
        submit(inCoin, bob, BETTER);
        asset = address(token);
        uint40 inToken = openProject();
        submit(inToken, alice, BETTER);
        settleMissed(inToken);
        settleImproved(inCoin);
        assertEq(market.creditOf(alice, address(token)), BOND - FEE);
        assertEq(market.creditOf(alice, COIN), 0);
        assertEq(market.creditOf(bob, COIN), EARNED);
        assertEq(market.creditOf(bob, address(token)), 0);
        assertSolvent();
    }

    /// @dev Attack: with a token that takes a fee on transfers, the contract would owe more than it holds.
    function test_fee_on_transfer_token_is_rejected() public {
        TaxedToken taxed = new TaxedToken();
        _allow(address(taxed));
        fund(owner, taxed);
        ProjectParams memory params = defaultParams();
        params.token = address(taxed);
        uint256 due = POOL + BUDGET;
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, due - 1, due));
        vm.prank(owner);
        market.createProject(params);
        assertEq(market.projectCount(), 0);
        assertEq(market.escrowOf(address(taxed)), 0);
    }

    // ---- a reentrant token

    /// @dev During a transfer, neither users nor AvsLogic can reenter, so a payee cannot post a certificate.
    function test_reentrant_calls_during_a_token_transfer_are_rejected() public {
        uint40 inCoin = openProject();
        submit(inCoin, alice, BETTER);
        CallingToken callback = new CallingToken();
        _allow(address(callback));
        fund(owner, callback);
        fund(outsider, callback);
        asset = address(callback);
        uint40 projectId = openProject();

        bytes[12] memory toMarket = [
            abi.encodeCall(market.withdraw, (COIN, outsider)),
            abi.encodeCall(market.withdrawFor, (performer, COIN)),
            abi.encodeCall(market.topUp, (inCoin, 0, 0)),
            abi.encodeCall(market.commit, (inCoin, 0)),
            abi.encodeCall(market.commitFor, (inCoin, 0, alice, "")),
            abi.encodeCall(market.reveal, (inCoin, 1, BETTER, SALT)),
            abi.encodeCall(market.revealFor, (inCoin, 1, BETTER, SALT, "")),
            abi.encodeCall(market.advance, (inCoin, 1)),
            abi.encodeCall(market.release, (inCoin, 1)),
            abi.encodeCall(market.closeProject, (inCoin)),
            abi.encodeCall(market.withdrawEscrow, (inCoin)),
            abi.encodeCall(market.createProject, (defaultParams()))
        ];
        for (uint256 i = 0; i < toMarket.length; ++i) {
            _expectRefusedWithin(callback, projectId, address(market), toMarket[i]);
        }
        bytes[5] memory toCenter = [
            abi.encodeCall(center.settle, (verdictOf(inCoin, Code.VALID, 0, 5_000, 4_000))),
            abi.encodeCall(center.expire, (inCoin, 1)),
            abi.encodeCall(center.dispute, (inCoin, 1, outsider)),
            abi.encodeCall(center.resolve, (inCoin, 1, true)),
            abi.encodeCall(center.payOperator, (attester, new FeeShare[](0)))
        ];
        for (uint256 i = 0; i < toCenter.length; ++i) {
            _expectRefusedWithin(callback, projectId, address(center), toCenter[i]);
        }
    }

    // ---- all operators leave

    /// @dev Invariant 5: without any operator, time and calls that anyone may make turn all money into credits.
    function test_all_funds_can_be_withdrawn_if_operators_never_return() public {
        uint40 projectId = openProject();
        submit(projectId, alice, BETTER); // EVALUATING
        commit(projectId, bob, "bafybob");
        commit(projectId, alice, "bafyhidden");
        expireHead(projectId);
        market.advance(projectId, 1);
        expireHead(projectId);
        waitOutHead(projectId); // bob never reveals
        market.advance(projectId, 1);
        center.setMood(FakeAttestationCenter.Mood.REFUSING); // too few operators are left for alice's second task
        waitOutHead(projectId);
        vm.startPrank(outsider);
        market.advance(projectId, 9);
        vm.roll(OPEN_UNTIL);
        market.closeProject(projectId);
        vm.warp(block.timestamp + market.ESCROW_GRACE());
        market.withdrawEscrow(projectId);
        vm.stopPrank();

        assertStatus(projectId, ProjectStatus.CLOSED);
        assertFinal(projectId, 1, Outcome.EXPIRED);
        assertEq(creditOf(owner), POOL + BUDGET - FEE);
        assertEq(creditOf(alice), 2 * BOND);
        assertEq(creditOf(bob), BOND - FEE);
        assertEq(creditOf(treasury), FEE);
        assertEq(escrowedIn(COIN), 0);
        assertSolvent();
    }

    // ---- helpers

    /// @dev One IMPROVED submission: credit EARNED.
    function _earn(address contributor) private {
        uint40 projectId = openProject();
        submit(projectId, contributor, BETTER);
        settleImproved(projectId);
    }

    function _allow(address money) private {
        vm.prank(timelock);
        market.setToken(money, 1);
    }

    function _expectRefusedWithin(CallingToken callback, uint40 projectId, address target, bytes memory call) private {
        callback.callOnTransfer(target, call);
        vm.prank(outsider);
        market.topUp(projectId, 1, 0);
        callback.callOnTransfer(address(0), "");
        assertFalse(callback.hasSucceeded(), "the market was entered twice");
        assertEq(callback.answer(), abi.encodeWithSignature("ReentrancyGuardReentrantCall()"));
    }
}
