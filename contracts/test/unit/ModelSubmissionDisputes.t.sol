// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Tokens} from "../../src/libraries/Tokens.sol";
import {
    Code,
    Outcome,
    Project,
    ProjectParams,
    ProjectStatus,
    RewardRule,
    RewardStatus,
    WithheldReward
} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev Disputes over a withheld reward, and their rulings. Projects use an ERC-20 token, and dispute bonds are in ETH.
contract ModelSubmissionDisputesTest is MarketTest {
    uint40 private constant SETTLED = START + 1;
    uint40 private constant UNTIL = SETTLED + DISPUTE_BLOCKS;

    uint40 internal projectId;
    uint32 internal index; // alice's IMPROVED submission

    function setUp() public override {
        super.setUp();
        asset = address(token);
        projectId = openProject(disputable());
        index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
    }

    // ---- dispute

    function test_dispute_in_the_last_block_holds_back_the_reward() public {
        vm.roll(UNTIL - 1);
        uint40 ruling = UNTIL - 1 + RESOLVE_BLOCKS;
        vm.expectEmit(address(market));
        emit IModelSubmission.RewardDisputed(projectId, index, outsider, ruling);
        disputeBy(outsider, projectId, index);

        WithheldReward memory expected = WithheldReward(RewardStatus.DISPUTED, MAX_REWARD, ruling, 0, 0, outsider);
        assertEq(abi.encode(market.withheldReward(projectId, index)), abi.encode(expected));
        assertEq(address(market).balance, DISPUTE_BOND);
        assertSolvent();
        vm.roll(ruling - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WithheldUntil.selector, ruling));
        market.release(projectId, index);
    }

    /// @dev Attack: a contributor disputes its own reward, so that the shorter ruling period ends the wait early.
    function test_short_ruling_period_does_not_shorten_the_dispute_window() public {
        IModelSubmission.Limits memory limits = defaultLimits();
        limits.resolveBlocks = 1;
        deployCenter();
        market = deployMarket(limits, UNBONDING_BLOCKS);
        asset = COIN;
        projectId = openProject(disputable());
        index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        uint40 until = market.withheldReward(projectId, index).until;
        disputeBy(alice, projectId, index);
        assertEq(market.withheldReward(projectId, index).until, until);
        vm.roll(until - 1);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WithheldUntil.selector, until));
        market.release(projectId, index);
    }

    function test_dispute_reverts_after_the_window() public {
        vm.roll(UNTIL);
        vm.deal(address(this), DISPUTE_BOND);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.DisputeTooLate.selector, UNTIL));
        center.dispute{value: DISPUTE_BOND}(projectId, index, outsider);
    }

    function test_dispute_reverts_with_the_wrong_bond() public {
        vm.deal(address(this), 2 * DISPUTE_BOND);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, DISPUTE_BOND - 1, DISPUTE_BOND));
        center.dispute{value: DISPUTE_BOND - 1}(projectId, index, outsider);
        vm.expectRevert(abi.encodeWithSelector(Tokens.WrongValue.selector, DISPUTE_BOND + 1, DISPUTE_BOND));
        center.dispute{value: DISPUTE_BOND + 1}(projectId, index, outsider);
    }

    function test_dispute_reverts_if_no_reward_is_withheld() public {
        disputeBy(outsider, projectId, index);
        _expectNothingToDispute(projectId, index); // disputed already
        market.release(_released(), 1);
        _expectNothingToDispute(projectId, 1);
        uint32 missed = submit(projectId, bob, "bafybob");
        settleMissed(projectId);
        _expectNothingToDispute(projectId, missed);
        _expectNothingToDispute(projectId, 9);
        _expectNothingToDispute(99, 0);
    }

    function test_dispute_reverts_unless_called_by_avsLogic() public {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotAvsLogic.selector, outsider));
        vm.prank(outsider);
        market.dispute{value: DISPUTE_BOND}(projectId, index, outsider);
    }

    /// @dev No dispute blocks the queue.
    function test_open_dispute_does_not_block_other_submissions() public {
        disputeBy(outsider, projectId, index);
        uint32 next = submit(projectId, bob, "bafybob");
        settleMissed(projectId);
        assertFinal(projectId, next, Outcome.NOT_IMPROVED);
        assertSolvent();
    }

    // ---- upheld

    function test_upheld_verdict_gives_the_contributor_the_reward_and_bond() public {
        disputeBy(outsider, projectId, index);
        vm.roll(SETTLED + RESOLVE_BLOCKS - 1); // the last block of a ruling
        vm.expectEmit(address(market));
        emit IModelSubmission.RewardPaid(projectId, index, alice, MAX_REWARD);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(alice, address(token), MAX_REWARD);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(alice, COIN, DISPUTE_BOND);
        assertEq(center.resolve(projectId, index, false), outsider);

        assertEq(creditOf(alice), BOND + MAX_REWARD);
        assertEq(market.creditOf(alice, COIN), DISPUTE_BOND);
        assertEq(market.creditOf(outsider, COIN), 0);
        assertEq(market.getProject(projectId).championIndex, index);
        assertFree(projectId, POOL - MAX_REWARD, BUDGET - 2 * FEE);
        _assertNothingWithheld();
        assertSolvent();
    }

    /// @dev An unresponsive resolver must not lock the funds.
    function test_verdict_stands_if_no_ruling_comes_in_time() public {
        disputeBy(outsider, projectId, index);
        vm.roll(SETTLED + RESOLVE_BLOCKS);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.DisputeTooLate.selector, SETTLED + RESOLVE_BLOCKS));
        center.resolve(projectId, index, true);
        vm.prank(bob);
        market.release(projectId, index);

        assertEq(creditOf(alice), BOND + MAX_REWARD);
        assertEq(market.creditOf(alice, COIN), DISPUTE_BOND);
        assertEq(market.creditOf(outsider, COIN), 0);
        _assertNothingWithheld();
        assertSolvent();
    }

    // ---- overturned before a later task opened

    function test_overturn_returns_the_reward_to_the_pool_and_restores_the_champion() public {
        disputeBy(outsider, projectId, index);
        vm.expectEmit(address(market));
        emit IModelSubmission.RewardReturned(projectId, index, MAX_REWARD);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(outsider, COIN, DISPUTE_BOND);
        vm.expectEmit(address(market));
        emit IModelSubmission.ChampionRestored(projectId, 0);
        assertEq(center.resolve(projectId, index, true), outsider);

        Project memory project = market.getProject(projectId);
        assertEq(project.championIndex, 0);
        assertEq(project.championScore, 0);
        assertStatus(projectId, ProjectStatus.OPEN);
        assertFree(projectId, POOL, BUDGET - 2 * FEE);
        assertEq(creditOf(alice), BOND);
        assertEq(market.creditOf(alice, COIN), 0);
        _assertNothingWithheld();
        assertSolvent();
    }

    function test_overturning_the_second_champion_restores_the_first() public {
        uint32 second = submit(projectId, bob, "bafybob");
        settleHead(projectId, Code.VALID, 15_000, 20_000, 4_000);
        disputeBy(outsider, projectId, second);
        center.resolve(projectId, second, true);
        Project memory project = market.getProject(projectId);
        assertEq(project.championIndex, index);
        assertEq(project.championScore, 15_000);
        assertStatus(projectId, ProjectStatus.OPEN);

        // The next challenger is compared with the restored champion.
        submit(projectId, carol, "bafycarol");
        assertEq(center.requests()[3].championIndex, index);
    }

    /// @dev Only a commit or a reveal came later: no task was compared with the false champion.
    function test_project_continues_after_an_overturn_before_any_later_task() public {
        uint32 hidden = commit(projectId, bob, "bafybob");
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        assertStatus(projectId, ProjectStatus.OPEN);
        skipBlocks(1);
        reveal(projectId, hidden, bob, "bafybob");
        assertEq(center.requests()[2].championIndex, 0);
        settleImproved(projectId);
        assertFinal(projectId, hidden, Outcome.IMPROVED);
    }

    /// @dev The same gain can be paid again, because its first reward came back.
    function test_overturned_gain_can_be_won_again_with_linear_rewards() public {
        ProjectParams memory params = disputable();
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, RATE);
        projectId = openProject(params);
        uint32 lie = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, 4_000, 4_000);
        disputeBy(outsider, projectId, lie);
        center.resolve(projectId, lie, true);
        uint32 honest = submit(projectId, bob, "bafybob");
        settleHead(projectId, Code.VALID, 0, 4_000, 4_000);
        assertEq(market.withheldReward(projectId, honest).reward, 52_000);
        assertSolvent();
    }

    // ---- overturned, a later task was opened

    function test_overturn_during_a_running_task_suspends_the_project() public {
        uint32 running = submit(projectId, bob, "bafybob");
        disputeBy(outsider, projectId, index);
        vm.expectEmit(address(market));
        emit IModelSubmission.ProjectSuspended(projectId);
        center.resolve(projectId, index, true);
        assertStatus(projectId, ProjectStatus.SUSPENDED);
        assertEq(market.getProject(projectId).championIndex, index); // only the owner can know what to do
        assertFree(projectId, POOL - MAX_REWARD, BUDGET - 3 * FEE); // reward came back; the running task keeps its own

        // Nobody can win or lose against a false champion: bond back, and the owner pays the operators.
        settleImproved(projectId);
        assertFinal(projectId, running, Outcome.EVALUATOR_FAILED);
        assertEq(creditOf(bob), BOND);
        assertEq(creditOf(treasury), 0);
        assertEq(creditOf(performer), 3 * PERFORMER_FEE);
        assertEq(market.getProject(projectId).championIndex, index);
        assertFree(projectId, POOL, BUDGET - 3 * FEE);
        assertSolvent();
    }

    function test_task_running_during_an_overturn_is_cancelled_on_expiry() public {
        uint32 running = submit(projectId, bob, "bafybob");
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        expireHead(projectId);
        assertEq(market.advance(projectId, 9), 1);
        assertFinal(projectId, running, Outcome.CANCELLED);
        assertEq(creditOf(bob), BOND);
        assertSolvent();
    }

    /// @dev Nobody can win any more, so a model that no machine finishes costs nothing.
    function test_unfinished_second_task_costs_nothing_after_an_overturn() public {
        uint32 running = submit(projectId, bob, "bafybob");
        expireHead(projectId);
        market.advance(projectId, 1);
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        assertFinal(projectId, running, Outcome.EXPIRED);
        assertEq(creditOf(bob), BOND);
        assertSolvent();
    }

    function test_overturn_after_a_later_promotion_suspends_the_project() public {
        uint32 later = submit(projectId, bob, "bafybob");
        settleHead(projectId, Code.VALID, 15_000, 20_000, 4_000);
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        Project memory project = market.getProject(projectId);
        assertStatus(projectId, ProjectStatus.SUSPENDED);
        assertEq(project.championIndex, later);
        assertEq(project.championScore, 20_000);

        // The later reward stays withheld, and is released in time.
        vm.roll(UNTIL + 1);
        market.release(projectId, later);
        assertEq(creditOf(bob), BOND + MAX_REWARD);
        assertSolvent();
    }

    /// @dev Both verdicts are overturned, the earlier one first. The first false champion must not be restored.
    function test_second_overturn_does_not_restore_the_first_overturned_champion() public {
        uint32 second = submit(projectId, bob, "bafybob");
        settleImproved(projectId);
        disputeBy(outsider, projectId, index);
        disputeBy(outsider, projectId, second);
        center.resolve(projectId, index, true);
        center.resolve(projectId, second, true);
        assertStatus(projectId, ProjectStatus.SUSPENDED);
        assertEq(market.getProject(projectId).championIndex, second);
        assertSolvent();
    }

    /// @dev The project is already suspended for another reason, so the event is not emitted again.
    function test_suspended_project_stays_suspended_after_an_overturn() public {
        submit(projectId, bob, "bafybob");
        settleHead(projectId, Code.EVALUATOR_FAILED, 0, 0, 0);
        disputeBy(outsider, projectId, index);
        vm.recordLogs();
        center.resolve(projectId, index, true);
        assertEq(vm.getRecordedLogs().length, 2); // RewardReturned, Credited
        assertStatus(projectId, ProjectStatus.SUSPENDED);
        assertFree(projectId, POOL, BUDGET - 3 * FEE);
        assertSolvent();
    }

    // ---- overturned in a closed project

    function test_reward_overturned_after_withdrawEscrow_can_still_be_withdrawn() public {
        closeBy(owner, projectId);
        withdrawEscrowBy(owner, projectId);
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        assertStatus(projectId, ProjectStatus.CLOSED);
        assertFree(projectId, MAX_REWARD, 0);
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), POOL + BUDGET - 2 * FEE);
        assertSolvent();
    }

    function test_anyone_can_close_a_project_again_after_a_late_overturn() public {
        submit(projectId, bob, "bafybob");
        settleMissed(projectId);
        closeBy(owner, projectId);
        withdrawEscrowBy(owner, projectId);
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        assertStatus(projectId, ProjectStatus.SUSPENDED);
        closeBy(outsider, projectId);
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), POOL + BUDGET - 2 * FEE);
        assertSolvent();
    }

    // ---- guards

    function test_resolve_reverts_without_a_dispute() public {
        _expectNotDisputed(index); // withheld only
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, true);
        _expectNotDisputed(index);
        _expectNotDisputed(9);
    }

    function test_resolve_reverts_if_the_verdict_was_already_upheld() public {
        disputeBy(outsider, projectId, index);
        center.resolve(projectId, index, false);
        _expectNotDisputed(index);
        _expectNothingToDispute(projectId, index);
    }

    function test_resolve_reverts_unless_called_by_avsLogic() public {
        disputeBy(outsider, projectId, index);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotAvsLogic.selector, outsider));
        vm.prank(outsider);
        market.resolve(projectId, index, true);
    }

    // ---- helpers

    /// @dev `projectId` becomes another project, whose submission 1 can be released.
    function _released() private returns (uint40) {
        projectId = openProject(disputable());
        submit(projectId, bob, BETTER);
        settleImproved(projectId);
        skipBlocks(DISPUTE_BLOCKS);
        return projectId;
    }

    function _assertNothingWithheld() private view {
        WithheldReward memory nothing;
        assertEq(abi.encode(market.withheldReward(projectId, index)), abi.encode(nothing));
    }

    function _expectNothingToDispute(uint40 id, uint32 submission) private {
        vm.deal(address(this), DISPUTE_BOND);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NothingWithheld.selector, id, submission));
        center.dispute{value: DISPUTE_BOND}(id, submission, bob);
    }

    function _expectNotDisputed(uint32 submission) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotDisputed.selector, projectId, submission));
        center.resolve(projectId, submission, false);
    }
}
