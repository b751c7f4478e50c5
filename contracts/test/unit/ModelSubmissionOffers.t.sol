// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Need} from "../../src/types/Market.sol";
import {Code, Offer, OfferTerms, Outcome, ProjectParams, RewardRule, SubmissionStatus} from "../../src/types/Types.sol";
import {FakeAttestationCenter} from "../support/FakeAttestationCenter.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Offers of sealed models: their place in the queue, their signatures, their prices and their timeouts.
contract ModelSubmissionOffersTest is MarketTest {
    uint256 private constant AUTHOR_KEY = 0xa07402;
    uint96 private constant PRICE = RATE * 2_000;

    uint40 private id;

    function setUp() public override {
        super.setUp();
        id = openProject(_terms(RewardRule.CAPPED));
    }

    // ---- offer

    function test_offer_at_the_head_stores_its_terms_and_opens_the_task() public {
        uint32 index = commit(id, alice, BETTER);
        skipBlocks(3);
        vm.expectEmit();
        emit IModelSubmission.SubmissionRevealed(id, index, BETTER);
        vm.expectEmit();
        emit IModelSubmission.SubmissionOffered(id, index, PRICE, KEY_HASH);
        offer(id, index, alice, PRICE);

        assertStatus(id, index, SubmissionStatus.EVALUATING);
        assertEq(market.getSubmission(id, index).since, START + 3);
        assertEq(market.getSubmission(id, index).content, keccak256(bytes(BETTER)));
        assertEq(abi.encode(market.getOffer(id, index)), abi.encode(Offer(PRICE, START + 3, KEY_HASH, 0, NO_LIMIT)));
        assertSolvent();
    }

    function test_plain_model_has_no_offer() public {
        uint32 index = submit(id, alice, BETTER);
        assertEq(abi.encode(market.getOffer(id, index)), abi.encode(Offer(0, 0, 0, 0, 0)));
    }

    function test_contributor_who_leaves_after_its_offer_is_evaluated_in_order_and_paid() public {
        uint32 first = commit(id, alice, BETTER);
        uint32 second = submitSealed(id, bob, PRICE);
        assertStatus(id, second, SubmissionStatus.REVEALED);
        offer(id, first, alice, 0);
        skipBlocks(1_000);
        settleMissed(id);
        assertEq(market.advance(id, 1), 1);
        settleHead(id, Code.VALID, 0, 2_000, 2_000);
        market.publishKey(id, second, KEY);
        assertEq(creditOf(bob), BOND + PRICE);
        assertSolvent();
    }

    function test_only_the_contributor_sets_the_price_and_only_once() public {
        commit(id, bob, BETTER);
        uint32 index = commit(id, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotContributor.selector, owner));
        offer(id, index, owner, 0);
        offer(id, index, alice, PRICE);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, index));
        offer(id, index, alice, 0);
    }

    function test_offer_rejects_a_wrong_salt_cid_index_or_project() public {
        uint32 index = commit(id, alice, BETTER);
        vm.startPrank(alice);
        vm.expectRevert(IModelSubmission.WrongCommitment.selector);
        market.offer(id, index, BETTER, "other", OfferTerms(0, NO_LIMIT, KEY_HASH));
        vm.expectRevert(IModelSubmission.BadCid.selector);
        market.offer(id, index, "no cid", SALT, OfferTerms(0, NO_LIMIT, KEY_HASH));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, index + 1));
        market.offer(id, index + 1, BETTER, SALT, OfferTerms(0, NO_LIMIT, KEY_HASH));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.UnknownProject.selector, id + 1));
        market.offer(id + 1, index, BETTER, SALT, OfferTerms(0, NO_LIMIT, KEY_HASH));
    }

    function test_offer_rejects_a_hash_whose_key_could_not_be_published() public {
        uint32 index = commit(id, alice, BETTER);
        bytes32[2] memory hashes = [bytes32(0), sha256(new bytes(32))];
        for (uint256 i = 0; i < hashes.length; ++i) {
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "keyHash"));
            vm.prank(alice);
            market.offer(id, index, BETTER, SALT, OfferTerms(0, NO_LIMIT, hashes[i]));
        }
    }

    function test_project_with_a_gate_takes_no_offers_but_one_with_a_sponsor_does() public {
        vm.prank(owner);
        market.setSponsor(id, outsider, 3);
        assertStatus(id, submitSealed(id, alice, 0), SubmissionStatus.EVALUATING);

        id = createProject(defaultParams());
        vm.prank(owner);
        market.setGate(id, outsider, OPEN_UNTIL);
        settleHead(id, Code.VALID, 0, 0, 0);
        uint32 index = commit(id, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotSealed.selector, id));
        offer(id, index, alice, 0);
    }

    function test_offer_during_a_pause_ends_the_reveal_period_and_opens_afterwards() public {
        uint32 index = commit(id, alice, BETTER);
        skipBlocks(UNHURRIED_BLOCKS + 1);
        market.advance(id, 1);
        pause();
        offer(id, index, alice, 0);
        assertStatus(id, index, SubmissionStatus.REVEALED);
        _assertWait(Need.NOTHING, 0);

        vm.warp(administration.pausedUntil());
        market.advance(id, 1);
        assertStatus(id, index, SubmissionStatus.EVALUATING);
    }

    function test_offer_that_finds_no_operators_is_cancelled_for_free() public {
        center.setMood(FakeAttestationCenter.Mood.REFUSING);
        uint32 index = submitSealed(id, alice, 0);
        waitOutHead(id);
        market.advance(id, 1);
        assertFinal(id, index, Outcome.CANCELLED);
        assertEq(creditOf(alice), BOND);
    }

    function test_offer_that_the_pool_cannot_pay_is_cancelled_for_free() public {
        ProjectParams memory params = defaultParams();
        params.pool = MAX_REWARD;
        id = openProject(params);
        submitSealed(id, alice, 0);
        uint32 index = commit(id, bob, BETTER);
        settleImproved(id);
        offer(id, index, bob, 0);
        assertStatus(id, index, SubmissionStatus.REVEALED);
        market.advance(id, 1);
        assertFinal(id, index, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
    }

    function test_closing_does_not_stop_a_committed_model_from_being_offered() public {
        uint32 index = commit(id, alice, BETTER);
        closeBy(owner, id);
        offer(id, index, alice, 0);
        assertStatus(id, index, SubmissionStatus.EVALUATING);
    }

    // ---- offerFor

    function test_anyone_can_offer_with_a_signature_of_exactly_these_terms() public {
        address author = vm.addr(AUTHOR_KEY);
        fund(author, token);
        bytes32 commitment = commitmentOf(id, author, BETTER);
        bytes32 separator = separatorOn(block.chainid, address(market));
        bytes memory signature =
            signEcdsa(AUTHOR_KEY, Digests.offerDigest(separator, commitment, OfferTerms(PRICE, NO_LIMIT, KEY_HASH)));
        uint32 index = commit(id, author, BETTER);
        bytes memory ofReveal = signEcdsa(AUTHOR_KEY, Digests.revealDigest(separator, commitment, index));
        bytes memory bad = abi.encodeWithSelector(IModelSubmission.BadSignature.selector, author);
        skipBlocks(1);

        vm.expectRevert(bad);
        market.offerFor(id, index, BETTER, SALT, OfferTerms(PRICE - 1, NO_LIMIT, KEY_HASH), signature);
        vm.expectRevert(bad);
        market.offerFor(id, index, BETTER, SALT, OfferTerms(PRICE, NO_LIMIT, "other"), signature);
        vm.expectRevert(bad);
        market.offerFor(id, index, BETTER, SALT, OfferTerms(PRICE, NO_LIMIT, KEY_HASH), ofReveal);
        vm.expectRevert(bad);
        market.offerFor(id, index, BETTER, SALT, OfferTerms(PRICE, 0, KEY_HASH), signature);
        vm.expectRevert(bad);
        market.revealFor(id, index, BETTER, SALT, signature); // would drop the price

        market.offerFor(id, index, BETTER, SALT, OfferTerms(PRICE, NO_LIMIT, KEY_HASH), signature);
        assertStatus(id, index, SubmissionStatus.EVALUATING);
        assertEq(market.getOffer(id, index).price, PRICE);
    }

    // ---- prices

    function test_reward_below_the_price_is_a_miss_whose_key_cannot_be_published() public {
        uint32 index = submitSealed(id, alice, PRICE);
        settleHead(id, Code.VALID, 0, 1_999, 1_999);
        assertFinal(id, index, Outcome.NOT_IMPROVED);
        assertEq(market.getProject(id).championIndex, 0);
        assertEq(creditOf(alice), BOND - FEE);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NoKeyAwaited.selector, id, index));
        market.publishKey(id, index, KEY);

        index = submitSealed(id, alice, PRICE);
        settleHead(id, Code.VALID, 0, 2_000, 2_000);
        assertFinal(id, index, Outcome.IMPROVED);
    }

    function test_fixed_reward_ignores_the_price() public {
        id = openProject();
        uint32 index = submitSealed(id, alice, MAX_REWARD + 1);
        settleImproved(id);
        assertFinal(id, index, Outcome.IMPROVED);
    }

    function test_owner_who_uses_up_the_cap_does_not_get_the_next_model() public {
        submitSealed(id, owner, 0);
        uint32 index = submitSealed(id, alice, PRICE);
        settleHead(id, Code.VALID, 0, 4_000, 4_000);
        market.advance(id, 1);
        settleHead(id, Code.VALID, 0, 4_500, 4_500);
        assertFinal(id, index, Outcome.NOT_IMPROVED);
    }

    function test_owner_pays_only_for_a_miss_that_would_be_one_without_the_price() public {
        ProjectParams memory params = _terms(RewardRule.LINEAR);
        params.ownerPaysMisses = true;
        id = openProject(params);
        submitSealed(id, alice, PRICE);
        settleMissed(id);
        assertEq(creditOf(alice), BOND);
        submitSealed(id, bob, PRICE);
        settleHead(id, Code.VALID, 0, 1_999, 1_999);
        assertEq(creditOf(bob), BOND - FEE);
        assertFree(id, POOL, BUDGET - 2 * FEE);
        assertSolvent();
    }

    /// @dev Attack: the owner buys hundreds of tasks, in whose proposals its evaluator spells out the model.
    function test_owner_cannot_buy_tasks_for_a_model_before_or_after_its_offer() public {
        uint32[2] memory indices = [submitSealed(id, alice, PRICE), commit(id, bob, BETTER)];
        for (uint256 i = 0; i < indices.length; ++i) {
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotContributor.selector, owner));
            vm.prank(owner);
            market.extend{value: FEE}(id, indices[i], 1);
        }
    }

    function test_price_survives_an_expiry_and_an_extension() public {
        uint32 index = submitSealed(id, alice, PRICE);
        vm.prank(alice);
        market.extend{value: FEE}(id, index, 1);
        for (uint256 i = 0; i < 2; ++i) {
            expireHead(id);
            market.advance(id, 1);
        }
        settleHead(id, Code.VALID, 0, 1_000, 1_000);
        assertFinal(id, index, Outcome.NOT_IMPROVED);
        assertSolvent();
    }

    function testFuzz_no_verdict_costs_more_than_one_fee(uint8 code, int16 score, int16 lowerBound, uint16 price)
        public
    {
        submitSealed(id, alice, price);
        settleHead(id, Code(bound(code, 1, 4)), 0, score, lowerBound);
        assertLe(BOND - FEE, creditOf(alice));
        assertSolvent();
    }

    // ---- timeouts

    function test_absent_contributors_time_out_together() public {
        address[3] memory absent = [alice, bob, outsider];
        for (uint256 i = 0; i < absent.length; ++i) {
            commit(id, absent[i], BETTER);
        }
        uint32 index = submitSealed(id, carol, 0);
        while (statusOf(id, index) != SubmissionStatus.EVALUATING) {
            skipBlocks(1);
            market.advance(id, 16);
        }
        assertEq(vm.getBlockNumber() - START, 201 + 2 * 11);
        for (uint256 i = 0; i < absent.length; ++i) {
            assertEq(creditOf(absent[i]), BOND - FEE);
        }
        assertEq(creditOf(treasury), 3 * FEE);
        assertSolvent();
    }

    function test_time_to_offer_runs_from_the_commit() public {
        uint32 index = commit(id, alice, BETTER);
        skipBlocks(50);
        market.advance(id, 1);
        _assertWait(Need.REVEAL, START + 200);
        vm.roll(START + 200);
        assertEq(market.advance(id, 1), 0);
        skipBlocks(1);
        market.advance(id, 1);
        assertFinal(id, index, Outcome.UNREVEALED);
    }

    function test_plain_model_gets_ten_blocks_at_a_late_turn_and_again_after_a_pause() public {
        submitSealed(id, alice, 0);
        uint32 index = commit(id, bob, BETTER);
        skipBlocks(500);
        settleMissed(id);
        assertEq(market.advance(id, 16), 1);
        _assertWait(Need.REVEAL, START + 510);

        pause();
        skipBlocks(100);
        assertEq(market.advance(id, 16), 0);
        vm.warp(administration.pausedUntil());
        assertEq(market.advance(id, 16), 1);
        skipBlocks(10);
        assertEq(market.advance(id, 16), 0);
        reveal(id, index, bob, BETTER);
        assertStatus(id, index, SubmissionStatus.EVALUATING);
    }

    // ---- the desk

    function test_direct_calls_of_the_desk_revert() public {
        bytes memory unknown = abi.encodeWithSelector(IModelSubmission.UnknownProject.selector, id);
        vm.expectRevert(unknown);
        offerDesk.offer(id, 1, BETTER, SALT, OfferTerms(0, NO_LIMIT, KEY_HASH));
        vm.expectRevert(unknown);
        offerDesk.publishKey(id, 1, KEY);
        vm.expectRevert(unknown);
        offerDesk.undoWin(id, 1);
        vm.deal(address(this), DISPUTE_BOND);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NothingWithheld.selector, id, 1));
        offerDesk.dispute{value: DISPUTE_BOND}(id, 1, alice);
    }

    function _terms(RewardRule rule) private view returns (ProjectParams memory params) {
        params = defaultParams();
        (params.rewardRule, params.rewardRate, params.revealBlocks) = (rule, RATE, 200);
    }

    function _assertWait(Need need, uint256 until) private view {
        (, Need found, uint256 foundUntil) = market.waitOf(id);
        assertEq(uint256(found), uint256(need));
        assertEq(foundUntil, until);
    }
}
