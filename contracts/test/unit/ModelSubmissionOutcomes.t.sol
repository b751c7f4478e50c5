// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Outcomes} from "../../src/libraries/projects/Outcomes.sol";
import {
    Code,
    FeeShare,
    Outcome,
    Project,
    ProjectStatus,
    Submission,
    SubmissionStatus,
    Verdict
} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Thresholds between the outcomes, events of a settlement, guards. `OutcomeRows.t.sol` has the amounts.
contract ModelSubmissionOutcomesTest is MarketTest {
    uint40 internal projectId;

    function setUp() public override {
        super.setUp();
        projectId = openProject();
    }

    // ---- events and stored effects

    function test_improvement_emits_its_events_in_order() public {
        uint32 index = submit(projectId, alice, BETTER);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionSettled(
            projectId, index, taskOf(projectId, index, 0), Outcome.IMPROVED, 10_000, 15_000, 4_000
        );
        vm.expectEmit(address(market));
        emit IModelSubmission.ModelImproved(projectId, index, 4_000);
        vm.expectEmit(address(market));
        emit IModelSubmission.RewardPaid(projectId, index, alice, MAX_REWARD);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(alice, COIN, MAX_REWARD);
        vm.expectEmit(address(market));
        emit IModelSubmission.BondReturned(projectId, index, alice, BOND);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(alice, COIN, BOND);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(performer, COIN, PERFORMER_FEE);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(aggregator, COIN, AGGREGATOR_FEE);
        settleImproved(projectId);
    }

    /// @dev No event is emitted for a slash or a credit of 0.
    function test_not_improved_outcome_emits_events_only_for_actual_changes() public {
        submit(projectId, alice, BETTER);
        vm.recordLogs();
        settleMissed(projectId);
        // SubmissionSettled, BondReturned; Credited to contributor, performer, aggregator
        assertEq(vm.getRecordedLogs().length, 5);
    }

    function test_improvement_updates_the_champion_and_advances_the_queue() public {
        uint32 index = submit(projectId, alice, BETTER);
        skipBlocks(11);
        settleImproved(projectId);
        Project memory project = market.getProject(projectId);
        assertEq(project.championIndex, index);
        assertEq(project.championScore, 15_000);
        assertEq(project.head, index + 1);
        assertEq(project.headSince, START + 12);
        assertStatus(projectId, ProjectStatus.OPEN);
        Submission memory expected =
            Submission(alice, START + 1, SubmissionStatus.FINAL, Outcome.IMPROVED, 1, 0, keccak256(bytes(BETTER)));
        assertEq(abi.encode(market.getSubmission(projectId, index)), abi.encode(expected));
    }

    function test_worse_outcome_emits_a_slash_event() public {
        projectId = openGatedProject(defaultParams());
        uint32 index = submit(projectId, alice, BETTER);
        vm.expectEmit(address(market));
        emit IModelSubmission.BondSlashed(projectId, index, BOND - FEE);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(treasury, COIN, BOND - FEE);
        vm.recordLogs();
        settleHead(projectId, Code.VALID, 10_000, 5_000, -8_000);
        assertEq(vm.getRecordedLogs().length, 5); // SubmissionSettled and two more credits, but no bond of 0
        assertEq(market.getProject(projectId).championIndex, 0);
        assertStatus(projectId, ProjectStatus.OPEN);
    }

    function test_unrevealed_submission_emits_a_slash_event() public {
        uint32 index = commit(projectId, alice, BETTER);
        waitOutHead(projectId);
        vm.expectEmit(address(market));
        emit IModelSubmission.SubmissionSettled(projectId, index, 0, Outcome.UNREVEALED, 0, 0, 0);
        vm.expectEmit(address(market));
        emit IModelSubmission.BondSlashed(projectId, index, FEE);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(treasury, COIN, FEE);
        vm.prank(outsider);
        market.advance(projectId, 1);
    }

    // ---- thresholds

    function test_lower_bound_at_minGain_is_improved() public {
        uint32 index = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, 2_000, MIN_GAIN);
        assertFinal(projectId, index, Outcome.IMPROVED);
    }

    function test_lower_bound_below_minGain_is_not_improved() public {
        uint32 index = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, 1_000_000, MIN_GAIN - 1);
        assertFinal(projectId, index, Outcome.NOT_IMPROVED);
    }

    /// @dev Upper bound = 2 × (−1,000) − (−1,500) = −500: exactly the tolerance.
    function test_upper_bound_at_worseTolerance_is_not_improved() public {
        uint32 index = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, -1_000, -1_500);
        assertFinal(projectId, index, Outcome.NOT_IMPROVED);
    }

    function test_upper_bound_below_worseTolerance_is_worse() public {
        uint32 index = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, -1_000, -1_499);
        assertFinal(projectId, index, Outcome.WORSE);
    }

    function test_settle_does_not_overflow_on_extreme_scores() public {
        uint32 first = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, type(int64).max, type(int64).min, type(int64).min);
        assertFinal(projectId, first, Outcome.WORSE);
        uint32 second = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, type(int64).min, type(int64).max, type(int64).min);
        assertFinal(projectId, second, Outcome.NOT_IMPROVED);
    }

    // ---- operators

    function test_payOperator_credits_the_sum_of_all_roles_at_once() public {
        submit(projectId, alice, BETTER);
        center.setPayees(outsider, outsider); // so that the operator itself claims
        settleMissed(projectId);
        FeeShare[] memory shares = new FeeShare[](1);
        shares[0] = FeeShare(projectId, true, true, type(uint32).max, 30, TOTAL);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(attester, COIN, 150 + PERFORMER_FEE + AGGREGATOR_FEE); // 503 × 30 %
        center.payOperator(attester, shares);
    }

    function test_payOperator_pays_each_settlement_in_its_own_token() public {
        uint40 inCoin = projectId;
        submit(inCoin, alice, BETTER);
        settleMissed(inCoin);
        asset = address(token);
        uint40 inToken = openProject();
        submit(inToken, alice, BETTER);
        Verdict memory verdict = verdictOf(inToken, Code.INVALID, 0, 0, 0);
        verdict.isAggregatorPaid = false;
        center.settle(verdict);

        FeeShare[] memory shares = new FeeShare[](3);
        shares[0] = attesterShare(inCoin, true, 30);
        shares[1] = attesterShare(inToken, false, 30);
        shares[2] = attesterShare(inCoin, true, 7);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(attester, COIN, 150); // 503 × 30 %
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(attester, address(token), 225); // 753 × 30 %
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(attester, COIN, 35); // 503 × 7 %
        center.payOperator(attester, shares);
        assertEq(market.creditOf(attester, COIN), 185);
        assertEq(market.creditOf(attester, address(token)), 225);
        assertSolvent();
    }

    function test_payOperator_reverts_unless_called_by_avsLogic() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotAvsLogic.selector, outsider));
        vm.prank(outsider);
        market.payOperator(outsider, new FeeShare[](0));
    }

    // ---- guards

    function test_settle_reverts_unless_called_by_avsLogic() public {
        submit(projectId, alice, BETTER);
        Verdict memory verdict = verdictOf(projectId, Code.VALID, 0, 5_000, 4_000);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotAvsLogic.selector, timelock));
        vm.prank(timelock);
        market.settle(verdict);
    }

    /// @dev Invariant 2: a submission settles once, and only while its task runs.
    function test_settle_reverts_if_the_task_is_not_running() public {
        uint32 index = submit(projectId, alice, BETTER);
        Verdict memory verdict = verdictOf(projectId, Code.VALID, 0, 5_000, 4_000);
        expireHead(projectId);
        _expectNotRunning(verdict); // revealed again
        market.advance(projectId, 1);
        center.settle(verdict);
        _expectNotRunning(verdict); // final

        verdict.submissionIndex = index + 1;
        _expectNotRunning(verdict); // unknown
        commit(projectId, bob, BETTER);
        _expectNotRunning(verdict); // hidden
    }

    function test_settle_reverts_without_a_result_code() public {
        submit(projectId, alice, BETTER);
        Verdict memory verdict = verdictOf(projectId, Code.NONE, 0, 5_000, 4_000);
        vm.expectRevert(Outcomes.UndecidedCode.selector);
        center.settle(verdict);
        uint40 young = createProject(defaultParams());
        verdict = verdictOf(young, Code.NONE, 0, 0, 0);
        vm.expectRevert(Outcomes.UndecidedCode.selector);
        center.settle(verdict);
    }

    function _expectNotRunning(Verdict memory verdict) private {
        bytes4 selector = IModelSubmission.SubmissionNotRunning.selector;
        vm.expectRevert(abi.encodeWithSelector(selector, verdict.projectId, verdict.submissionIndex));
        center.settle(verdict);
    }
}
