// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome} from "../../src/types/Types.sol";
import {PrizeTest} from "../support/PrizeTest.sol";

/// @dev What the claims of a version 2 competition earn and lose. Each test runs with ETH and with a token.
contract GuaranteeClaimsTest is PrizeTest {
    uint256 private constant AUTHOR_KEY = 0xa11ce;

    // ---- true claims

    function test_winner_gets_the_guarantee_plus_rate_times_gain_up_to_the_prize() public {
        uint96[3] memory guarantees = [0, HALF, PRIZE];
        uint32[3] memory gains = [1, FULL_GAIN / 2, 3 * FULL_GAIN];
        uint96[9] memory rewards = [0.00002 ether, 1 ether, PRIZE, 1.00001 ether, 1.5 ether, PRIZE, PRIZE, PRIZE, PRIZE];
        for (uint256 i = 0; i < rewards.length; ++i) {
            uint256 before = vm.snapshotState();
            goToTurn(guarantees[i / 3], 1, 0);
            win(gains[i % 3]);
            assertEq(submissions.creditOf(winner, token), rewards[i]);
            drain();
            assertEq(wealthOf(winner), FUNDS + rewards[i]);
            assertOwnerPaid(rewards[i], 3);
            vm.revertToState(before);
        }
    }

    function test_entering_needs_the_model_and_salt_of_the_best_claim() public {
        goToTurn(HALF, FULL_GAIN, 1);
        vm.expectRevert(IModelSubmission.WrongCommitment.selector);
        enterModel(0);
        vm.expectRevert(IModelSubmission.WrongCommitment.selector);
        holdout.enterAndReveal(id, BEST_CID, bytes32(uint256(1)));
        assertEq(submissions.getSubmission(id, enterModel(1)).contributor, rival);
    }

    /// @dev Attack: a false claim commits without revealing, to hold its turn for the reveal period too.
    function test_enter_without_a_reveal_is_rejected() public {
        goToTurn(HALF, FULL_GAIN, 0);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.WrongVersion.selector, 2));
        vm.prank(winner);
        holdout.enter(id);
    }

    /// @dev Attack: the owner has seen the winning model, and tries every way to keep its money.
    function test_winner_is_paid_although_the_owner_closes_withdraws_and_disputes() public {
        goToTurn(HALF, FULL_GAIN, 0);
        enterModel(0);
        assertCannotCancel();
        expireTasks(2);
        bytes32 taskId = certifyHead(Code.VALID, FULL_GAIN);
        assertCannotCancel();
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.ProjectStillOpen.selector, id));
        vm.prank(projectOwner);
        submissions.withdrawEscrow(id);
        vm.prank(projectOwner);
        center.dispute{value: DISPUTE_BOND}(taskId);
        passBlocks(WITHHELD_BLOCKS);
        holdout.settle(id);
        assertEq(submissions.creditOf(winner, token), PRIZE + coin(DISPUTE_BOND));
    }

    // ---- false claims

    function test_false_claim_loses_its_bond_and_pays_its_own_fee() public {
        Code[4] memory codes = [Code.VALID, Code.INVALID, Code.UNAVAILABLE, Code.EVALUATOR_FAILED];
        goToTurn(HALF, FULL_GAIN, 1);
        for (uint256 i = 0; i < codes.length; ++i) {
            uint256 before = vm.snapshotState();
            enterModel(1);
            certifyHead(codes[i], FALSE_GAIN - 1);
            holdout.settle(id);
            assertWinnerIsPaidAndRivalLoses(1);
            assertOwnerPaid(PRIZE, 3);
            vm.revertToState(before);
        }
    }

    function test_overturn_takes_back_the_whole_prize_and_the_bond_replaces_the_last_fee() public {
        overturnClaimThatUsedTheLastFee();
        holdout.settle(id);
        assertWinnerIsPaidAndRivalLoses(1);
        assertOwnerPaid(PRIZE, 4);
    }

    function test_overturned_claim_adds_no_fee_to_a_project_that_has_ended() public {
        overturnClaimThatUsedTheLastFee();
        passBlocks(project().openUntil - vm.getBlockNumber());
        uint256 before = vm.snapshotState();
        settleAndAssertNoFeeIsReplaced();

        vm.revertToState(before);
        close(); // a closed project rejects top-ups, which would lock every bond
        settleAndAssertNoFeeIsReplaced();
    }

    function test_claim_without_a_verdict_loses_its_bond_after_six_days() public {
        goToTurn(HALF, FULL_GAIN, 1);
        uint256 start = vm.getBlockTimestamp();
        enterModel(1);
        expireTasks(6);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimEnded(id, 2, rival, Outcome.EXPIRED, false, CLAIM_BOND);
        holdout.settle(id);
        assertEq((vm.getBlockTimestamp() - start) / 1 days, 6);
        assertWinnerIsPaidAndRivalLoses(1);
    }

    /// @dev Attack: so many false claims that honest clients give up. Each takes its whole turn and all its tasks.
    function test_21_claims_without_a_verdict_cost_more_than_the_prize_and_only_delay() public {
        goToTurn(HALF, FULL_GAIN, 21);
        for (uint256 salt = 1; salt <= 21; ++salt) {
            passUntil(competition().turnUntil - 60);
            enterModel(salt);
            expireTasks(6);
            holdout.settle(id);
        }
        assertWinnerIsPaidAndRivalLoses(21);
    }

    function test_40_silent_claims_lose_their_bonds_and_only_delay() public {
        goToTurn(HALF, FULL_GAIN, 40);
        for (uint256 i = 0; i < 40; ++i) {
            pass(TURN_TIME);
            holdout.skip(id);
        }
        assertWinnerIsPaidAndRivalLoses(40);
    }

    // ---- silent operators

    function test_claim_wins_after_five_days_of_silence_without_its_author() public {
        goToTurn(HALF, FULL_GAIN, 0);
        uint32 index = enterModel(0);
        expireTasks(5);
        assertEq(uint256(submissions.missedTasks(id, index)), 5);
        finishWin(FULL_GAIN);
        drain();
        assertEq(wealthOf(winner), FUNDS + PRIZE);
    }

    function test_extension_is_charged_only_after_the_free_tasks() public {
        goToTurn(HALF, FULL_GAIN, 0);
        uint32 index = enterModel(0);
        vm.prank(winner);
        submissions.extend{value: coin(6 * TASK_FEE)}(id, index, 6);
        expireTasks(9);
        finishWin(FULL_GAIN);
        drain();
        assertEq(wealthOf(winner), FUNDS + PRIZE - 3 * TASK_FEE);
    }

    function test_further_bond_allows_six_more_tasks_and_comes_back_to_a_winner() public {
        goToTurn(HALF, FULL_GAIN, 0);
        uint32 index = enterModel(0);
        vm.startPrank(winner);
        for (uint256 bonded = 6; bonded <= 12; bonded += 6) {
            submissions.extend{value: coin(5 * TASK_FEE)}(id, index, 5);
            vm.expectRevert(IHoldout.BondNotNeeded.selector);
            holdout.addBond{value: coin(CLAIM_BOND)}(id);
            submissions.extend{value: coin(TASK_FEE)}(id, index, 1);
            expireTasks(7); // tasks that have run still count
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BondNeeded.selector, bonded));
            submissions.extend{value: coin(TASK_FEE)}(id, index, 1);
            holdout.addBond{value: coin(CLAIM_BOND)}(id);
        }
        vm.stopPrank();
        assertEq(holdout.sweep(token), 0);
        finishWin(FULL_GAIN);
        drain();
        assertEq(wealthOf(winner), FUNDS + PRIZE - 8 * TASK_FEE);
    }

    function test_stalling_claim_loses_all_its_bonds() public {
        goToTurn(HALF, FULL_GAIN, 1);
        uint32 index = enterModel(1);
        vm.startPrank(rival);
        submissions.extend{value: coin(6 * TASK_FEE)}(id, index, 6);
        holdout.addBond{value: coin(CLAIM_BOND)}(id);
        submissions.extend{value: coin(6 * TASK_FEE)}(id, index, 6);
        vm.stopPrank();
        expireTasks(18);
        assertFalse(holdout.needsBond(id), "an expired claim takes a bond");
        holdout.settle(id);
        win(FULL_GAIN);
        drain();
        assertEq(wealthOf(rival), FUNDS - 2 * CLAIM_BOND - 12 * TASK_FEE);
    }

    // ---- relayers

    function test_registerMany_skips_entries_that_are_registered() public {
        publish(HALF, 0);
        (address[] memory authors, bytes32[] memory commitments) = (new address[](2), new bytes32[](2));
        (authors[0], commitments[0]) = (winner, commitmentBy(winner, 0));
        (authors[1], commitments[1]) = (rival, commitmentBy(rival, 0));
        uint256 start = vm.getBlockTimestamp();
        pass(12);
        holdout.registerMany(id, authors, commitments);
        for (uint256 i = 0; i < 2; ++i) {
            (uint256 registeredAt,) = holdout.entryOf(id, authors[i], commitments[i]);
            assertEq(registeredAt, start + 12 * i);
        }

        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "commitments"));
        holdout.registerMany(id, oneAddress(rival), commitments);
        passUntil(deadline);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.RegistrationOver.selector, deadline));
        holdout.registerMany(id, authors, commitments);
    }

    function test_author_without_funds_wins_and_its_payer_is_refunded() public {
        (address author, bytes32 commitment) = goToRelayedClaim();
        bytes memory signature = signClaim(AUTHOR_KEY, commitment, 0, rival);
        vm.expectEmit(address(holdout));
        emit IHoldout.ClaimPaidFor(id, 1, rival);
        claimFor(rival, commitment, FULL_GAIN, 0, signature);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.AlreadyClaimed.selector, 1));
        claimFor(rival, commitment, FULL_GAIN, 0, signature);
        assertEq(holdout.payerOf(id, 1), rival);
        pass(CLAIM_TIME);
        win(FULL_GAIN);
        drain();
        assertEq(abi.encode(wealthOf(author), wealthOf(rival)), abi.encode(PRIZE, FUNDS));
    }

    /// @dev Attack: a payer's code burns the gas of the keeper that refunds it.
    function test_refund_to_a_payer_with_code_must_be_requested_by_the_payer() public {
        winWithRelayedClaim();
        vm.etch(rival, hex"00");
        vm.expectRevert(abi.encodeWithSelector(IHoldout.RefundNeedsAuthor.selector, rival));
        holdout.refund(id, 1);
        vm.prank(rival);
        holdout.refund(id, 1);
        assertEq(wealthOf(rival), FUNDS);
    }

    /// @dev Attack: an author delegates its account to code, so that keepers cannot refund its payer.
    function test_anyone_can_refund_the_payer_of_an_author_with_code() public {
        vm.etch(winWithRelayedClaim(), hex"00");
        holdout.refund(id, 1);
        assertEq(wealthOf(rival), FUNDS);
    }

    /// @dev Attack: a payer understates the gain so that another claim ranks higher, or an outsider uses the signature.
    function test_claimFor_is_bound_to_the_signed_minimum_and_payer() public {
        (address author, bytes32 commitment) = goToRelayedClaim();
        bytes memory signature = signClaim(AUTHOR_KEY, commitment, FULL_GAIN, rival);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.GainTooSmall.selector, FULL_GAIN));
        claimFor(rival, commitment, FULL_GAIN - 1, FULL_GAIN, signature);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        claimFor(rival, commitment, 1, 1, signature);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author));
        claimFor(winner, commitment, FULL_GAIN, FULL_GAIN, signature);
        claimFor(rival, commitment, FULL_GAIN, FULL_GAIN, signature);
    }

    /// @dev Attack: a submission in Holdout's name would pay no bond.
    function test_nobody_can_commit_or_claim_in_the_name_of_holdout() public {
        goToRelayedClaim();
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, holdout));
        holdout.claimFor(id, address(holdout), 0, 1, 0, "");
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadSignature.selector, holdout));
        submissions.commitFor(id, 0, address(holdout), "");
    }

    // ---- steps

    function overturnClaimThatUsedTheLastFee() private {
        publish(HALF, 1);
        releaseAndCheck(Code.UNAVAILABLE);
        releaseAndCheck(Code.VALID);
        claimAs(winner, 0, FULL_GAIN);
        claimAs(rival, 1, FALSE_GAIN);
        pass(CLAIM_TIME);
        enterModel(1);
        overturn(certifyHead(Code.VALID, FALSE_GAIN));
        assertEq(abi.encode(project().poolFree, project().budgetFree), abi.encode(PRIZE, 0));
    }

    function settleAndAssertNoFeeIsReplaced() private {
        holdout.settle(id);
        assertEq(uint256(project().budgetFree), 0);
        drain();
        assertEq(abi.encode(wealthOf(winner), wealthOf(rival)), abi.encode(FUNDS, FUNDS - CLAIM_BOND));
        assertOwnerPaid(0, 4);
    }

    /// @dev The rival pays the bond.
    function winWithRelayedClaim() private returns (address author) {
        bytes32 commitment;
        (author, commitment) = goToRelayedClaim();
        claimFor(rival, commitment, FULL_GAIN, 0, signClaim(AUTHOR_KEY, commitment, 0, rival));
        pass(CLAIM_TIME);
        win(FULL_GAIN);
    }

    function goToRelayedClaim() private returns (address author, bytes32 commitment) {
        publish(HALF, 0);
        author = vm.addr(AUTHOR_KEY);
        commitment = commitmentBy(author, 0);
        holdout.register(id, author, commitment);
        releaseAndCheck(Code.VALID);
    }

    function claimFor(address payer, bytes32 commitment, uint32 gain, uint32 minGain, bytes memory signature) private {
        address author = vm.addr(AUTHOR_KEY);
        vm.prank(payer);
        holdout.claimFor{value: coin(CLAIM_BOND)}(id, author, commitment, gain, minGain, signature);
    }

    function assertWinnerIsPaidAndRivalLoses(uint256 bonds) private {
        win(FULL_GAIN);
        drain();
        assertEq(wealthOf(winner), FUNDS + PRIZE);
        assertEq(wealthOf(rival), FUNDS - bonds * CLAIM_BOND);
    }
}

contract GuaranteeTokenClaimsTest is GuaranteeClaimsTest {
    function setUp() public override {
        super.setUp();
        token = address(dollar);
    }
}
