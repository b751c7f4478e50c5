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
    uint256 private constant KEY = 0xa11ce;
    uint256 private constant OTHER_KEY = 0xb0b;

    uint40 private projectId;
    address private author; // has no ETH, and sends no transactions

    function setUp() public override {
        super.setUp();
        author = vm.addr(KEY);
        accounts.push(author);
        projectId = openProject();
    }

    // ---- who pays and who wins

    function test_commitFor__improved__reward_and_name_are_the_authors() public {
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionPaidFor(projectId, 1, bob);
        uint32 index = _enter(bob, author, KEY, BETTER);
        assertEq(market.getSubmission(projectId, index).contributor, author);
        skipBlocks(1);
        _revealFor(index, author, KEY, BETTER);
        settleImproved(projectId);
        assertEq(creditOf(author), MAX_REWARD);
        assertEq(creditOf(bob), BOND);
        assertSolvent();
    }

    function test_commitFor__missed__payer_bears_the_fee() public {
        uint32 index = _enter(bob, author, KEY, BETTER);
        skipBlocks(1);
        _revealFor(index, author, KEY, BETTER);
        settleMissed(projectId);
        assertEq(creditOf(author), 0);
        assertEq(creditOf(bob), BOND - FEE);
        assertSolvent();
    }

    function test_commit__own_model__no_payer_is_announced() public {
        vm.recordLogs();
        commit(projectId, bob, BETTER);
        assertEq(vm.getRecordedLogs().length, 1); // SubmissionCommitted alone
    }

    function test_commitFor__wallet_with_code__signs_by_erc1271() public {
        address wallet = address(new Wallet(author));
        accounts.push(wallet);
        uint32 index = _enter(bob, wallet, KEY, BETTER);
        skipBlocks(1);
        _revealFor(index, wallet, KEY, BETTER);
        settleImproved(projectId);
        assertEq(creditOf(wallet), MAX_REWARD);
        assertSolvent();
    }

    // ---- consent

    function test_commitFor__another_payer_or_key__refused() public {
        bytes32 commitment = commitmentOf(projectId, author, BETTER);
        bytes memory forBob =
            signEcdsa(KEY, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, bob));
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
    function test_commitFor__signature_used_again__refused() public {
        uint32 index = _enter(bob, author, KEY, BETTER);
        skipBlocks(1);
        _revealFor(index, author, KEY, BETTER);
        settleMissed(projectId);
        bytes32 commitment = commitmentOf(projectId, author, BETTER);
        bytes memory signature =
            signEcdsa(KEY, Digests.entryDigest(separatorOn(block.chainid, address(market)), commitment, bob));
        vm.expectRevert(IModelSubmission.SignatureUsed.selector);
        vm.prank(bob);
        market.commitFor{value: BOND}(projectId, commitment, author, signature);
    }

    // ---- places

    function test_commitFor__one_payer__has_the_places_of_one_account() public {
        _expectPlacesOfOneAccount(bob);
    }

    function test_commitFor__many_payers__author_has_the_places_of_one_account() public {
        _enter(bob, author, KEY, BETTER);
        _enter(carol, author, KEY, BETTER);
        _expectNoPlace(stranger, KEY, MAX_PENDING_PER_ACCOUNT);
    }

    /// @dev An owner must not shut anybody out.
    function test_setSponsor__fewer_places_than_others_have__changes_nothing() public {
        vm.prank(owner);
        market.setSponsor(projectId, bob, 1);
        _expectPlacesOfOneAccount(bob);
    }

    function test_setSponsor__many_authors__as_many_places_as_the_owner_gave() public {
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

    function test_setSponsor__others_who_pay__keep_the_places_of_one_account() public {
        vm.prank(owner);
        market.setSponsor(projectId, bob, 3);
        _expectPlacesOfOneAccount(carol);
    }

    function test_setSponsor__own_submissions_first__has_its_places_for_others() public {
        vm.prank(owner);
        market.setSponsor(projectId, bob, 3);
        commit(projectId, bob, BETTER);
        commit(projectId, bob, "bafybob");
        _enter(bob, author, KEY, BETTER);
    }

    function test_setSponsor__not_the_owner__refused() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, bob));
        vm.prank(bob);
        market.setSponsor(projectId, bob, 3);
    }

    // ---- reveals that others send

    /// @dev The signature covers the submission's index, because the same commitment can be submitted twice.
    function test_revealFor__signature_for_another_submission__refused() public {
        uint32 index = _enter(bob, author, KEY, BETTER);
        bytes32 commitment = commitmentOf(projectId, author, BETTER);
        bytes memory signature =
            signEcdsa(KEY, Digests.revealDigest(separatorOn(block.chainid, address(market)), commitment, index + 1));
        skipBlocks(1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        vm.prank(stranger);
        market.revealFor(projectId, index, BETTER, SALT, signature);
    }

    function test_commitFor__never_revealed__payer_loses_the_bond() public {
        uint32 index = _enter(bob, author, KEY, BETTER);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertFinal(projectId, index, Outcome.UNREVEALED);
        assertEq(creditOf(bob), 0);
        assertEq(creditOf(treasury), BOND);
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
        vm.prank(stranger);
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
