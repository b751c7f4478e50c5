// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome, ProjectParams} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Alice commits while Bob's model is being evaluated. Each test decides how Bob's submission ends. The
///      project has a gate, because a sealed one never takes more than a fee.
contract ModelSubmissionOvertakenTest is MarketTest {
    uint32 private constant BOBS = 1;
    uint32 private constant ALICES = 2;

    uint40 private projectId;

    function setUp() public override {
        super.setUp();
        _queueBehindBob(disputable());
    }

    function test_overtaken_worse_submission_costs_one_fee() public {
        settleImproved(projectId);
        assertTrue(market.isOvertaken(projectId, ALICES), "overtaken");
        _evaluateAsWorse(ALICES, alice);
        _assertEnd(ALICES, Outcome.WORSE, BOND - FEE, 0);
        assertFree(projectId, POOL - MAX_REWARD, BUDGET - 2 * FEE);
        assertFalse(market.isOvertaken(projectId, ALICES), "overtaken");
    }

    function test_overtaken_unrevealed_submission_costs_one_fee() public {
        settleImproved(projectId);
        waitOutHead(projectId);
        market.advance(projectId, 1);
        _assertEnd(ALICES, Outcome.UNREVEALED, BOND - FEE, FEE);
    }

    function test_overtaken_invalid_submission_loses_the_bond() public {
        settleImproved(projectId);
        reveal(projectId, ALICES, alice, BETTER);
        settleHead(projectId, Code.INVALID, 0, 0, 0);
        _assertEnd(ALICES, Outcome.INVALID, 0, BOND - FEE);
    }

    function test_worse_submission_loses_the_bond_if_the_champion_is_unchanged() public {
        settleMissed(projectId);
        _evaluateAsWorse(ALICES, alice);
        _assertEnd(ALICES, Outcome.WORSE, 0, BOND - FEE);
    }

    function test_worse_submission_committed_after_the_promotion_loses_the_bond() public {
        settleImproved(projectId);
        uint32 index = commit(projectId, carol, BETTER); // in the very block of the promotion
        skipBlocks(1);
        _evaluateAsWorse(ALICES, alice);
        _evaluateAsWorse(index, carol);
        assertEq(creditOf(carol), 0);
    }

    /// @dev Carol aimed at Bob's model, which may be much weaker than the champion that returns.
    function test_restoring_a_champion_makes_pending_submissions_overtaken() public {
        settleImproved(projectId);
        uint32 index = commit(projectId, carol, BETTER);
        assertFalse(market.isOvertaken(projectId, index), "overtaken");
        disputeBy(outsider, projectId, BOBS);
        center.resolve(projectId, BOBS, true);
        assertTrue(market.isOvertaken(projectId, index), "overtaken");
    }

    // ---- forfeit

    function test_forfeit_costs_one_fee_and_frees_the_queue_at_once() public {
        uint32 next = commit(projectId, carol, BETTER);
        settleImproved(projectId);
        _forfeit(ALICES, alice);
        _assertEnd(ALICES, Outcome.UNREVEALED, BOND - FEE, FEE);
        assertEq(market.getSubmission(projectId, ALICES).content, commitmentOf(projectId, alice, BETTER));
        skipBlocks(1);
        reveal(projectId, next, carol, BETTER);
    }

    /// @dev Attack: hold a place in the queue, and leave it cheaply.
    function test_forfeit_reverts_unless_the_submission_is_overtaken() public {
        settleMissed(projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotOvertaken.selector, ALICES));
        _forfeit(ALICES, alice);
    }

    function test_forfeit_reverts_for_another_account_out_of_turn_or_after_the_reveal() public {
        uint32 next = commit(projectId, carol, BETTER);
        settleImproved(projectId);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotContributor.selector, owner));
        _forfeit(ALICES, owner);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotNext.selector, ALICES));
        _forfeit(next, carol);
        skipBlocks(1);
        reveal(projectId, ALICES, alice, BETTER);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.SubmissionNotCommitted.selector, ALICES));
        _forfeit(ALICES, alice);
    }

    function test_forfeit_is_free_if_the_winner_emptied_the_pool() public {
        ProjectParams memory params = defaultParams();
        params.pool = MAX_REWARD;
        _queueBehindBob(params);
        settleImproved(projectId);
        _forfeit(ALICES, alice);
        _assertEnd(ALICES, Outcome.CANCELLED, BOND, 0);
    }

    // ---- helpers

    function _queueBehindBob(ProjectParams memory params) private {
        projectId = openGatedProject(params);
        submit(projectId, bob, "bafybob");
        commit(projectId, alice, BETTER);
        skipBlocks(1);
    }

    function _evaluateAsWorse(uint32 index, address contributor) private {
        reveal(projectId, index, contributor, BETTER);
        settleHead(projectId, Code.VALID, 15_000, 12_000, -4_000);
    }

    function _forfeit(uint32 index, address caller) private {
        vm.prank(caller);
        market.forfeit(projectId, index);
    }

    function _assertEnd(uint32 index, Outcome outcome, uint256 returned, uint256 slashed) private view {
        assertFinal(projectId, index, outcome);
        assertEq(creditOf(alice), returned);
        assertEq(creditOf(treasury), slashed);
        assertSolvent();
    }
}
