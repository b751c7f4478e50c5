// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC1271} from "@openzeppelin/contracts/interfaces/IERC1271.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Outcome} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev An ERC-1271 wallet that accepts the signatures of one key.
contract Wallet is IERC1271 {
    address private immutable _signer;

    constructor(address signer) {
        _signer = signer;
    }

    function isValidSignature(bytes32 digest, bytes calldata signature) external view returns (bytes4) {
        return ECDSA.recoverCalldata(digest, signature) == _signer ? this.isValidSignature.selector : bytes4(0);
    }
}

/// @dev Commits and reveals on behalf of an author: `commitFor` and `revealFor`.
contract ModelSubmissionAuthorsTest is MarketTest {
    uint256 private constant AUTHOR_KEY = 0xa11ce;
    uint256 private constant OTHER_KEY = 0xb0b;

    uint40 private projectId;
    address private author; // has no ETH, and sends no transactions

    function setUp() public override {
        super.setUp();
        author = vm.addr(AUTHOR_KEY);
        accounts.push(author);
        projectId = openProject();
    }

    // ---- who pays and who wins

    function test_commitFor_gives_the_reward_and_attribution_to_the_author() public {
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionPaidFor(projectId, 1, bob);
        uint32 index = _enter(bob, author, AUTHOR_KEY, BETTER);
        assertEq(market.getSubmission(projectId, index).contributor, author);
        skipBlocks(1);
        _revealFor(index, author, AUTHOR_KEY, BETTER);
        settleImproved(projectId);
        assertEq(creditOf(author), MAX_REWARD);
        assertEq(creditOf(bob), BOND);
        assertSolvent();
    }

    function test_commitFor_charges_the_payer_if_the_model_does_not_improve() public {
        uint32 index = _enter(bob, author, AUTHOR_KEY, BETTER);
        skipBlocks(1);
        _revealFor(index, author, AUTHOR_KEY, BETTER);
        settleMissed(projectId);
        assertEq(creditOf(author), 0);
        assertEq(creditOf(bob), BOND - FEE);
        assertSolvent();
    }

    function test_commit_of_an_own_model_emits_no_payer_event() public {
        vm.recordLogs();
        commit(projectId, bob, BETTER);
        assertEq(vm.getRecordedLogs().length, 1); // SubmissionCommitted alone
    }

    function test_commitFor_accepts_an_erc1271_wallet_signature() public {
        address wallet = address(new Wallet(author));
        accounts.push(wallet);
        uint32 index = _enter(bob, wallet, AUTHOR_KEY, BETTER);
        skipBlocks(1);
        _revealFor(index, wallet, AUTHOR_KEY, BETTER);
        settleImproved(projectId);
        assertEq(creditOf(wallet), MAX_REWARD);
        assertSolvent();
    }

    // ---- consent

    function test_commitFor_rejects_a_different_payer_or_key() public {
        bytes32 commitment = commitmentOf(projectId, author, BETTER);
        bytes memory forBob =
            signEcdsa(AUTHOR_KEY, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, bob));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        vm.prank(carol);
        market.commitFor{value: BOND}(projectId, commitment, author, forBob);

        bytes memory forged =
            signEcdsa(OTHER_KEY, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, bob));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        vm.prank(bob);
        market.commitFor{value: BOND}(projectId, commitment, author, forged);
    }

    /// @dev Attack: replay a known model's commit in its author's name, which costs the author queue slots and
    ///      reputation.
    function test_commitFor_rejects_a_reused_signature() public {
        uint32 index = _enter(bob, author, AUTHOR_KEY, BETTER);
        skipBlocks(1);
        _revealFor(index, author, AUTHOR_KEY, BETTER);
        settleMissed(projectId);
        bytes32 commitment = commitmentOf(projectId, author, BETTER);
        bytes memory signature =
            signEcdsa(AUTHOR_KEY, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, bob));
        vm.expectRevert(IModelSubmission.SignatureUsed.selector);
        vm.prank(bob);
        market.commitFor{value: BOND}(projectId, commitment, author, signature);
    }

    // ---- places

    function test_commitFor_limits_a_payer_to_the_slots_of_one_account() public {
        _expectPlacesOfOneAccount(bob);
    }

    function test_commitFor_limits_an_author_with_many_payers_to_one_accounts_slots() public {
        _enter(bob, author, AUTHOR_KEY, BETTER);
        _enter(carol, author, AUTHOR_KEY, BETTER);
        _expectNoPlace(outsider, AUTHOR_KEY, MAX_PENDING_PER_ACCOUNT);
    }

    /// @dev An owner must not shut anybody out.
    function test_setSponsor_below_the_default_limit_changes_nothing() public {
        vm.prank(owner);
        market.setSponsor(projectId, bob, 1);
        _expectPlacesOfOneAccount(bob);
    }

    function test_setSponsor_grants_as_many_slots_as_the_owner_sets() public {
        vm.expectEmit(address(market));
        emit IModelSubmission.SponsorChanged(projectId, bob, 3);
        vm.prank(owner);
        market.setSponsor(projectId, bob, 3);
        for (uint256 key = 1; key <= 3; ++key) {
            _enter(bob, vm.addr(key), key, BETTER);
        }
        _expectNoPlace(bob, 4, 3);
        commit(projectId, alice, BETTER); // others keep theirs
    }

    function test_setSponsor_leaves_other_payers_at_the_default_limit() public {
        vm.prank(owner);
        market.setSponsor(projectId, bob, 3);
        _expectPlacesOfOneAccount(carol);
    }

    function test_sponsor_can_pay_for_others_after_its_own_submissions() public {
        vm.prank(owner);
        market.setSponsor(projectId, bob, 3);
        commit(projectId, bob, BETTER);
        commit(projectId, bob, "bafybob");
        _enter(bob, author, AUTHOR_KEY, BETTER);
    }

    function test_setSponsor_rejects_a_non_owner() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, bob));
        vm.prank(bob);
        market.setSponsor(projectId, bob, 3);
    }

    // ---- reveals that others send

    /// @dev The signature covers the submission's index, because the same commitment can be submitted twice.
    function test_revealFor_rejects_a_signature_for_another_submission() public {
        uint32 index = _enter(bob, author, AUTHOR_KEY, BETTER);
        bytes32 commitment = commitmentOf(projectId, author, BETTER);
        bytes memory signature = signEcdsa(
            AUTHOR_KEY, Digests.revealDigest(separatorOn(block.chainid, address(market)), commitment, index + 1)
        );
        skipBlocks(1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        vm.prank(outsider);
        market.revealFor(projectId, index, BETTER, SALT, signature);
    }

    function test_payer_loses_a_fee_if_the_model_is_never_revealed() public {
        uint32 index = _enter(bob, author, AUTHOR_KEY, BETTER);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertFinal(projectId, index, Outcome.UNREVEALED);
        assertEq(creditOf(bob), BOND - FEE);
        assertEq(creditOf(treasury), FEE);
    }

    // ---- helpers

    function _enter(address payer, address account, uint256 key, string memory cid) private returns (uint32) {
        bytes32 commitment = commitmentOf(projectId, account, cid);
        bytes memory signature =
            signEcdsa(key, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, payer));
        vm.prank(payer);
        return market.commitFor{value: BOND}(projectId, commitment, account, signature);
    }

    function _revealFor(uint32 index, address account, uint256 key, string memory cid) private {
        bytes32 commitment = commitmentOf(projectId, account, cid);
        bytes memory signature =
            signEcdsa(key, Digests.revealDigest(separatorOn(block.chainid, address(market)), commitment, index));
        vm.prank(outsider);
        market.revealFor(projectId, index, cid, SALT, signature);
    }

    /// @dev `payer` has paid for nobody yet.
    function _expectPlacesOfOneAccount(address payer) private {
        _enter(payer, vm.addr(1), 1, BETTER);
        _enter(payer, vm.addr(2), 2, BETTER);
        _expectNoPlace(payer, 3, MAX_PENDING_PER_ACCOUNT);
    }

    function _expectNoPlace(address payer, uint256 key, uint256 places) private {
        bytes32 commitment = commitmentOf(projectId, vm.addr(key), BETTER);
        bytes memory signature =
            signEcdsa(key, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, payer));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.TooManyPendingOfAccount.selector, places));
        vm.prank(payer);
        market.commitFor{value: BOND}(projectId, commitment, vm.addr(key), signature);
    }
}
