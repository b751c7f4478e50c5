// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev Several payers of one entry, moved claims, and payees. Claims are open, and the author has no funds.
contract GuaranteePayersTest is PrizeTest {
    uint256 private constant AUTHOR_KEY = 0xa11ce;

    address private author = vm.addr(AUTHOR_KEY);
    address private relayer = makeAddress("relayer");
    address private wallet = makeAddress("wallet");
    bytes32[2] private entries; // the author's, by salt and in the order of registration

    function setUp() public override {
        super.setUp();
        fund(relayer);
        publish(HALF, 1);
        for (uint256 salt = 0; salt < entries.length; ++salt) {
            pass(12);
            entries[salt] = commitmentBy(author, salt);
            holdout.register(id, author, entries[salt]);
        }
        releaseAndCheck(Code.VALID);
    }

    // ---- payers

    function test_payer_that_overstates_the_gain_loses_only_its_own_bond() public {
        sponsor(rival, 0, FULL_GAIN + 1);
        sponsor(relayer, 0, FULL_GAIN);
        pass(CLAIM_TIME);
        enterModel(0);
        certifyHead(Code.VALID, FULL_GAIN);
        holdout.settle(id);
        win(FULL_GAIN);
        drain();
        assertEq(abi.encode(wealthOf(author), wealthOf(relayer)), abi.encode(PRIZE, FUNDS));
        assertEq(wealthOf(rival), FUNDS - CLAIM_BOND);
    }

    function test_entryOf_prefers_the_authors_claim_and_never_names_one_that_moved_away() public {
        sponsor(rival, 0, 1);
        assertEq(reportedClaim(0), 1);
        move(rival, 1, 1, 2);
        assertEq(abi.encode(reportedClaim(0), reportedClaim(1)), abi.encode(0, 1));
        assertEq(uint256(holdout.claimOf(id, author, entries[0], rival)), 0);
        fund(author);
        claimAs(author, 1, 2);
        sponsor(relayer, 1, 2);
        assertEq(reportedClaim(1), 2);
        assertEq(uint256(holdout.claimOf(id, author, entries[1], relayer)), 3);
    }

    function test_earliest_registration_wins_a_tie_whatever_the_order_of_the_claims() public {
        sponsor(relayer, 1, FULL_GAIN);
        sponsor(relayer, 0, FULL_GAIN);
        sponsor(rival, 1, FULL_GAIN);
        assertEq(uint256(competition().best), 2);
    }

    // ---- moves

    function test_moved_claim_wins_for_its_new_author_and_is_refunded_to_its_payer() public {
        claimAs(rival, 1, 1);
        claimAs(winner, 0, 2);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimMoved(id, 1, author, entries[0], FULL_GAIN, rival);
        move(rival, 1, 0, FULL_GAIN);
        pass(CLAIM_TIME);
        win(FULL_GAIN);
        drain();
        assertEq(abi.encode(wealthOf(author), wealthOf(rival), wealthOf(winner)), abi.encode(PRIZE, FUNDS, FUNDS));
    }

    function test_claim_moves_only_to_a_higher_rank() public {
        sponsor(relayer, 1, 10);
        vm.expectRevert(IHoldout.NotBetter.selector);
        move(relayer, 1, 0, 9);
        move(relayer, 1, 0, 10); // registered earlier
        for (uint256 salt = 0; salt < entries.length; ++salt) {
            vm.expectRevert(IHoldout.NotBetter.selector);
            move(relayer, 1, salt, 10);
        }
    }

    function test_move_needs_the_payer_the_authors_consent_a_free_entry_and_open_claims() public {
        sponsor(relayer, 1, 1);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.NotPayer.selector, relayer));
        move(author, 1, 0, 2);
        bytes memory signature = signClaim(AUTHOR_KEY, entries[0], 0, rival);
        vm.startPrank(relayer);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        holdout.moveClaim(id, 1, author, entries[0], 2, 0, signature);
        vm.expectRevert(IHoldout.NotRegistered.selector);
        holdout.moveClaim(id, 1, relayer, entries[0], 2, 0, "");
        vm.stopPrank();
        sponsor(relayer, 0, 2);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.AlreadyClaimed.selector, 2));
        move(relayer, 1, 0, 3);
        pass(CLAIM_TIME);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.WrongPhase.selector, IHoldout.Phase.TURN));
        move(relayer, 1, 1, 3);
    }

    // ---- payees

    function test_payee_gets_all_earnings_even_if_a_hostile_payer_understates_the_gain() public {
        sponsor(rival, 0, 1);
        pass(CLAIM_TIME);
        uint32 index = enterModel(0);
        setPayee(wallet, 1);
        submissions.extend{value: TASK_FEE}(id, index, 1);
        center.dispute{value: DISPUTE_BOND}(certifyHead(Code.VALID, FULL_GAIN));
        pass(30 days);
        submissions.release(id, index);
        vm.expectRevert(IHoldout.PrizeCredited.selector);
        setPayee(rival, 2);
        submissions.withdrawFor(wallet, token);
        assertEq(abi.encode(wallet.balance, wealthOf(author)), abi.encode(PRIZE + DISPUTE_BOND + TASK_FEE, 0));
    }

    function test_payee_can_change_after_the_verdict_until_the_prize_is_credited() public {
        setPayee(rival, 1);
        sponsor(relayer, 0, FULL_GAIN);
        pass(CLAIM_TIME);
        enterModel(0);
        certifyHead(Code.VALID, FULL_GAIN);
        passBlocks(WITHHELD_BLOCKS);
        setPayee(wallet, 2);
        holdout.settle(id);
        assertEq(abi.encode(wealthOf(wallet), wealthOf(rival)), abi.encode(PRIZE, FUNDS));
    }

    function test_signatures_stay_valid_when_the_author_becomes_a_smart_account() public {
        vm.etch(author, hex"fe"); // uses up all gas that it is given
        sponsor(relayer, 0, FULL_GAIN);
        setPayee(wallet, 1);
        pass(CLAIM_TIME);
        win(FULL_GAIN);
        assertEq(wealthOf(wallet), PRIZE);
    }

    function test_malformed_signature_is_valid_for_neither_the_zero_address_nor_a_precompile() public {
        for (uint160 signer = 0; signer <= 4; signer += 4) {
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, signer));
            holdout.setPayee(id, address(signer), wallet, 1, new bytes(65));
        }
    }

    function test_earlier_payee_cannot_be_replayed() public {
        setPayee(wallet, 2);
        for (uint64 sequence = 1; sequence <= 2; ++sequence) {
            vm.expectRevert(abi.encodeWithSelector(IHoldout.StaleSequence.selector, 2));
            setPayee(rival, sequence);
        }
    }

    function test_payee_needs_the_authors_signature_for_this_competition() public {
        bytes memory signature = signPayee(AUTHOR_KEY, wallet, 1);
        bytes memory refusal = abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author);
        vm.expectRevert(refusal);
        holdout.setPayee(id, author, rival, 1, signature);
        publish(HALF, 0);
        vm.expectRevert(refusal);
        holdout.setPayee(id, author, wallet, 1, signature);
        vm.prank(author);
        holdout.setPayee(id, author, wallet, 1, "");
    }

    function test_payee_that_could_never_withdraw_is_rejected() public {
        address[3] memory payees = [address(0), address(holdout), address(submissions)];
        for (uint256 i = 0; i < payees.length; ++i) {
            expectBad("payee");
            setPayee(payees[i], 1);
        }
    }

    function test_desk_rejects_direct_calls() public {
        IHoldout desk = IHoldout(address(holdoutDesk));
        assertTrue(address(desk).code.length != 0, "the desk is deployed");
        vm.expectRevert();
        desk.claim{value: CLAIM_BOND}(id, entries[0], 1);
        vm.expectRevert();
        desk.addBond{value: CLAIM_BOND}(id);
    }

    // ---- helpers

    function sponsor(address payer, uint256 salt, uint32 gain) private {
        bytes memory signature = signClaim(AUTHOR_KEY, entries[salt], 0, payer);
        vm.prank(payer);
        holdout.claimFor{value: CLAIM_BOND}(id, author, entries[salt], gain, 0, signature);
    }

    function move(address payer, uint32 number, uint256 salt, uint32 gain) private {
        bytes memory signature = signClaim(AUTHOR_KEY, entries[salt], 0, payer);
        vm.prank(payer);
        holdout.moveClaim(id, number, author, entries[salt], gain, 0, signature);
    }

    function setPayee(address payee, uint64 sequence) private {
        holdout.setPayee(id, author, payee, sequence, signPayee(AUTHOR_KEY, payee, sequence));
    }

    function reportedClaim(uint256 salt) private view returns (uint256 number) {
        (, number) = holdout.entryOf(id, author, entries[salt]);
    }
}
