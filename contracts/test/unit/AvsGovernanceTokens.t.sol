// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20Errors} from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";

import {Tokens} from "../../src/libraries/Tokens.sol";
import {Offence, OperatorStatus, Registration} from "../../src/types/Types.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";
import {CallingToken, LyingToken, PlainToken, TaxedToken} from "../support/FakeTokens.sol";

/// @dev Stakes in an ERC-20 token. This contract owns all operators.
contract AvsGovernanceTokensTest is GovernanceTest {
    bytes private constant OVERFLOW = abi.encodeWithSignature("Panic(uint256)", 0x11);

    PlainToken private token;

    function setUp() public override {
        useToken(new PlainToken());
    }

    function test_register_increase_and_exit_transfer_exact_token_amounts() public {
        governance.registerOperator(registrationFor(address(this), 0));
        governance.increaseStake(operatorOf(0), 5);
        assertEq(token.balanceOf(address(governance)), STAKE + 5);
        assertEq(recordOf(0).stake, STAKE + 5);

        governance.deregisterOperator(operatorOf(0));
        governance.completeDeregistration(operatorOf(0), destination());
        assertEq(token.balanceOf(destination()), STAKE + 5);
        assertEq(token.balanceOf(address(governance)), 0);
    }

    function test_slash_and_withdraw_transfer_exact_token_amounts() public {
        governance.registerOperator(registrationFor(address(this), 0));
        slash(0, 1_000, CASE);
        payFromPot(treasury, 1 ether);
        withdrawAs(treasury, destination());
        assertEq(token.balanceOf(destination()), 1 ether);
        assertEq(token.balanceOf(address(governance)), STAKE - 1 ether);
        assertEq(governance.pot() + recordOf(0).stake, STAKE - 1 ether);
    }

    function test_anyone_can_increase_a_stake_with_their_own_tokens() public {
        governance.registerOperator(registrationFor(address(this), 0));
        address payer = makeAddress("payer");
        token.mint(payer, 7);
        vm.prank(payer);
        token.approve(address(governance), 7);
        vm.prank(payer);
        governance.increaseStake(operatorOf(0), 7);
        assertEq(token.balanceOf(payer), 0);
        assertEq(recordOf(0).stake, STAKE + 7);
    }

    /// @dev Attack: two stakes whose sum does not fit would block every later seal.
    function test_total_stake_over_uint96_is_rejected_and_sealing_still_works() public {
        token.mint(address(this), type(uint128).max);
        Registration memory first = registrationFor(address(this), 0);
        first.stake = type(uint96).max - STAKE + 1;
        governance.registerOperator(first);
        Registration memory second = registrationFor(address(this), 1);
        vm.expectRevert(OVERFLOW);
        governance.registerOperator(second);
        vm.expectRevert(OVERFLOW);
        governance.increaseStake(operatorOf(0), STAKE);

        activateAndSeal();
        assertEq(governance.sealedSet(1).totalStake, first.stake);
    }

    /// @dev Unjailing adds the operator's current stake back to the total, which must not overflow.
    function test_unjail_reverts_if_the_total_stake_would_overflow_uint96() public {
        token.mint(address(this), type(uint128).max);
        governance.registerOperator(registrationFor(address(this), 0));
        jail(0);
        Registration memory second = registrationFor(address(this), 1);
        second.stake = type(uint96).max;
        governance.registerOperator(second);
        vm.expectRevert(OVERFLOW);
        governance.unjail(operatorOf(0));

        slash(1, 10_000, CASE); // jailed too, so that its stake counts no more
        governance.unjail(operatorOf(0));
        activateAndSeal();
        assertEq(governance.sealedSet(1).totalStake, STAKE);
    }

    /// @dev Attack: if a jailed operator's huge stake counted towards the total, nobody else could register.
    function test_huge_stake_of_a_jailed_operator_does_not_block_registration() public {
        token.mint(address(this), type(uint128).max);
        governance.registerOperator(registrationFor(address(this), 0));
        jail(0);
        governance.increaseStake(operatorOf(0), type(uint96).max - STAKE);
        governance.registerOperator(registrationFor(address(this), 1));
        assertEq(recordOf(1).stake, STAKE);
    }

    function test_eth_sent_with_a_token_stake_is_rejected() public {
        Registration memory registration = registrationFor(address(this), 0);
        vm.deal(address(this), 1);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, 1, 0));
        governance.registerOperator{value: 1}(registration);

        governance.registerOperator(registration);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, 1, 0));
        governance.increaseStake{value: 1}(operatorOf(0), 1);
    }

    function test_fee_on_transfer_token_is_rejected() public {
        useToken(new TaxedToken());
        Registration memory registration = registrationFor(address(this), 0);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, STAKE - 1, STAKE));
        governance.registerOperator(registration);
        checkStatus(0, OperatorStatus.NONE);
    }

    function test_token_transfer_returning_false_reverts() public {
        useToken(new LyingToken());
        Registration memory registration = registrationFor(address(this), 0);
        vm.expectRevert(abi.encodeWithSelector(SafeERC20.SafeERC20FailedOperation.selector, address(token)));
        governance.registerOperator(registration);
    }

    function test_staking_without_token_approval_reverts() public {
        token.approve(address(governance), STAKE - 1);
        Registration memory registration = registrationFor(address(this), 0);
        vm.expectRevert(
            abi.encodeWithSelector(
                IERC20Errors.ERC20InsufficientAllowance.selector, address(governance), STAKE - 1, STAKE
            )
        );
        governance.registerOperator(registration);
    }

    // ---- a reentrant token

    /// @dev Every call that moves funds, or changes slots or sets, is protected against reentrancy.
    function test_every_reentrant_call_from_the_token_is_rejected() public {
        CallingToken calling = new CallingToken();
        useToken(calling);
        governance.registerOperator(registrationFor(address(this), 0));
        governance.registerOperator(registrationFor(address(this), 1));
        governance.deregisterOperator(operatorOf(1));
        bytes[] memory calls = guardedCalls();
        for (uint256 i = 0; i < calls.length; ++i) {
            calling.callOnTransfer(address(governance), calls[i]);
            governance.increaseStake(operatorOf(0), 1);
            checkRefused(calling);
        }
        assertEq(calling.balanceOf(address(governance)), 2 * STAKE + calls.length);
    }

    function test_token_reentrancy_is_rejected_in_every_payment() public {
        CallingToken calling = new CallingToken();
        useToken(calling);
        calling.callOnTransfer(address(governance), abi.encodeCall(governance.sealOperatorSet, ()));
        governance.registerOperator(registrationFor(address(this), 0));
        checkRefused(calling);
        slash(0, 100, CASE);
        payFromPot(treasury, 1);
        withdrawAs(treasury, destination());
        checkRefused(calling);
        governance.deregisterOperator(operatorOf(0));
        governance.completeDeregistration(operatorOf(0), destination());
        checkRefused(calling);
    }

    function test_reentrant_slash_from_a_token_acting_as_the_attestation_center_is_rejected() public {
        // Only AttestationCenter can slash, so the token takes its place here.
        CallingToken calling = new CallingToken();
        vm.mockCall(address(calling), abi.encodeCall(center.settlementCount, ()), abi.encode(0));
        vm.mockCall(address(calling), abi.encodeWithSelector(center.verifyPossession.selector), abi.encode(true));
        useToken(calling);
        governance = deployGovernance(address(calling), address(calling), true);
        calling.approve(address(governance), type(uint256).max);
        calling.callOnTransfer(
            address(governance), abi.encodeCall(governance.slash, (operatorOf(0), 10_000, CASE, false))
        );
        governance.registerOperator(registrationFor(address(this), 0));
        checkRefused(calling);
        assertEq(recordOf(0).stake, STAKE);

        Offence memory offence;
        calling.callOnTransfer(address(governance), abi.encodeCall(governance.slashAll, (offence, treasury)));
        governance.increaseStake(operatorOf(0), 1);
        checkRefused(calling);
    }

    // ---- steps

    /// @dev Deploy again with this stake token, and give this contract enough of it.
    function useToken(PlainToken token_) private {
        deploy();
        token = token_;
        governance = replaceGovernance(address(token));
        token.mint(address(this), 10 * STAKE);
        token.approve(address(governance), type(uint256).max);
    }

    function guardedCalls() private view returns (bytes[] memory calls) {
        calls = new bytes[](13);
        calls[0] = abi.encodeCall(governance.registerOperator, (registrationFor(address(token), 2)));
        calls[1] = abi.encodeCall(governance.increaseStake, (operatorOf(0), 0));
        calls[2] = abi.encodeCall(governance.deregisterOperator, (operatorOf(0)));
        calls[3] = abi.encodeCall(governance.completeDeregistration, (operatorOf(1), destination()));
        calls[4] = abi.encodeCall(governance.releaseSlot, (operatorOf(1)));
        calls[5] = abi.encodeCall(governance.sealOperatorSet, ());
        calls[6] = abi.encodeCall(governance.withdraw, (destination()));
        calls[7] = abi.encodeCall(governance.eject, (operatorOf(0)));
        calls[8] = abi.encodeCall(governance.unjail, (operatorOf(0)));
        calls[9] = abi.encodeCall(governance.rotateSigningKey, (operatorOf(0), operatorOf(2), "", ""));
        calls[10] = abi.encodeCall(governance.withdrawFor, (destination()));
        calls[11] = abi.encodeCall(governance.readBacking, (operatorOf(0)));
        calls[12] = abi.encodeCall(governance.slashBacking, (operatorOf(0), CASE));
    }

    function checkRefused(CallingToken calling) private view {
        assertFalse(calling.hasSucceeded(), "refused");
        assertEq(calling.answer(), abi.encodeWithSignature("ReentrancyGuardReentrantCall()"));
    }
}
