// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev `withdrawBySig`, with which an account that has no ETH moves its credit.
contract ModelSubmissionSignedWithdrawalsTest is MarketTest {
    uint256 private constant ACCOUNT_KEY = 0xa11ce;
    uint40 private constant EXPIRY = 1_000;

    address private account;
    address private wallet = makeAddress("wallet");

    function setUp() public override {
        super.setUp();
        asset = address(token);
        account = vm.addr(ACCOUNT_KEY);
        accounts.push(account);
        earn();
    }

    function test_anyone_can_send_a_signed_withdrawal_to_the_chosen_address() public {
        vm.warp(EXPIRY);
        vm.expectEmit(address(market));
        emit IModelSubmission.Withdrawn(account, asset, wallet, ATTESTERS_FEE);
        assertEq(market.withdrawBySig(account, asset, wallet, EXPIRY, sign(0)), ATTESTERS_FEE);
        assertEq(token.balanceOf(wallet), ATTESTERS_FEE);
        assertSolvent();
    }

    function test_signed_withdrawal_cannot_be_replayed() public {
        market.withdrawBySig(account, asset, wallet, EXPIRY, sign(0));
        earn();
        expectBadSignature(asset, wallet, EXPIRY);
        market.withdrawBySig(account, asset, wallet, EXPIRY, sign(market.nonceOf(account)));
        assertEq(market.nonceOf(account), 2);
    }

    function test_signature_binds_the_token_the_recipient_the_expiry_and_the_chain() public {
        expectBadSignature(COIN, wallet, EXPIRY);
        expectBadSignature(asset, outsider, EXPIRY);
        expectBadSignature(asset, wallet, EXPIRY + 1);
        bytes memory signature = sign(0);
        vm.chainId(5);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, account));
        market.withdrawBySig(account, asset, wallet, EXPIRY, signature);
    }

    function test_expired_signature_is_rejected() public {
        bytes memory signature = sign(0);
        vm.warp(EXPIRY + 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SignatureExpired.selector, EXPIRY));
        market.withdrawBySig(account, asset, wallet, EXPIRY, signature);
    }

    function earn() private {
        payAttester(account, openProject(), true, TOTAL);
    }

    /// @dev Sign `Withdrawal` without the contracts' own library.
    function sign(uint256 nonce) private view returns (bytes memory) {
        bytes32 kind = keccak256("Withdrawal(address account,address token,address to,uint256 nonce,uint40 expiry)");
        bytes32 content = keccak256(abi.encode(kind, account, asset, wallet, nonce, EXPIRY));
        bytes32 separator = separatorOn(block.chainid, address(market));
        return signEcdsa(ACCOUNT_KEY, keccak256(abi.encodePacked(hex"1901", separator, content)));
    }

    function expectBadSignature(address money, address to, uint40 expiry) private {
        bytes memory signature = sign(0);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, account));
        market.withdrawBySig(account, money, to, expiry, signature);
    }
}
