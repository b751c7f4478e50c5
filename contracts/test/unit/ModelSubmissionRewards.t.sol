// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {
    Code,
    Outcome,
    ProjectParams,
    RewardRule,
    RewardStatus,
    Verdict,
    WithheldReward
} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The amount of a reward, and how long it is withheld.
contract ModelSubmissionRewardsTest is MarketTest {
    uint40 internal projectId;

    // ---- amount

    function test_fixed_reward_pays_maxReward_for_each_improvement() public {
        projectId = openProject();
        _improve(2_000, 1_000);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        _improve(1_000, 1_000); // also without a gain over the baseline
        assertEq(creditOf(alice), 2 * (BOND + MAX_REWARD));
        assertEq(market.getProject(projectId).rewardsPaid, 0); // not counted for FIXED
        assertSolvent();
    }

    function test_linear_reward_is_the_rate_times_the_proven_gain() public {
        _openLinear(0);
        assertEq(_improve(15_000, 4_000), 52_000);
        assertEq(market.getProject(projectId).rewardsPaid, 52_000);
    }

    /// @dev MAX_REWARD = 70,001 lies between 5,384 × 13 and 5,385 × 13.
    function test_linear_reward_is_capped_at_maxReward() public {
        _openLinear(0);
        assertEq(_improve(15_000, 5_384), 69_992);
        _openLinear(0);
        assertEq(_improve(15_000, 5_385), MAX_REWARD);
    }

    /// @dev The baseline was scored with another seed, so a true first gain can score below it.
    function test_linear_reward_pays_for_the_proven_gain_even_below_the_baseline_score() public {
        _openLinear(100);
        assertEq(market.getProject(projectId).baselineScore, 100);
        assertEq(_improve(50, 1_000), 13_000);
        assertEq(_improve(1_050, 2_000), 26_000);
        assertEq(market.getProject(projectId).rewardsPaid, 39_000);
        assertSolvent();
    }

    function test_linear_reward_does_not_overflow_with_the_largest_values() public {
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, type(uint96).max);
        projectId = createProject(params);
        settleHead(projectId, Code.VALID, 0, type(int32).min, 0);
        submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, type(int32).max, type(int64).max);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
    }

    /// @dev Scores are within ±10⁹. Operators that certify another number settle nothing.
    function test_settle_reverts_on_a_score_that_overflows_int32() public {
        projectId = openProject();
        submit(projectId, alice, BETTER);
        Verdict memory verdict = verdictOf(projectId, Code.VALID, 0, 2 ** 31, MIN_GAIN);
        vm.expectRevert(abi.encodeWithSelector(SafeCast.SafeCastOverflowedIntDowncast.selector, 32, 2 ** 31));
        center.settle(verdict);
    }

    // ---- withheld

    function test_improvement_refunds_the_bond_at_once_and_pays_the_reward_later() public {
        projectId = openProject(disputable());
        uint32 first = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        uint32 index = submit(projectId, bob, "bafybob");
        skipBlocks(9);
        uint40 until = START + 11 + DISPUTE_BLOCKS;
        vm.expectEmit(address(market));
        emit IModelSubmission.RewardWithheld(projectId, index, MAX_REWARD, until);
        settleHead(projectId, Code.VALID, 15_000, 19_000, 3_000);

        WithheldReward memory expected =
            WithheldReward(RewardStatus.WITHHELD, MAX_REWARD, until, first, 15_000, address(0));
        assertEq(abi.encode(market.withheldReward(projectId, index)), abi.encode(expected));
        assertEq(creditOf(bob), BOND);
        assertEq(market.getProject(projectId).championIndex, index);
        assertFree(projectId, POOL - 2 * MAX_REWARD, BUDGET - 3 * FEE);
        assertSolvent();
    }

    function test_reward_is_withheld_even_for_a_one_block_dispute_window() public {
        ProjectParams memory params = defaultParams();
        params.disputeBlocks = 1;
        projectId = openProject(params);
        uint32 index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        assertEq(creditOf(alice), BOND);
        skipBlocks(1);
        market.release(projectId, index);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
    }

    // ---- release

    function test_anyone_can_release_a_reward_once_the_dispute_window_ends() public {
        projectId = openProject(disputable());
        uint32 index = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        vm.roll(START + DISPUTE_BLOCKS);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WithheldUntil.selector, START + 1 + DISPUTE_BLOCKS));
        vm.prank(alice);
        market.release(projectId, index);

        vm.roll(START + 1 + DISPUTE_BLOCKS);
        vm.expectEmit(address(market));
        emit IModelSubmission.RewardPaid(projectId, index, alice, MAX_REWARD);
        vm.expectEmit(address(market));
        emit IModelSubmission.Credited(alice, COIN, MAX_REWARD);
        vm.prank(outsider);
        market.release(projectId, index);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        WithheldReward memory nothing;
        assertEq(abi.encode(market.withheldReward(projectId, index)), abi.encode(nothing));
        assertFree(projectId, POOL - MAX_REWARD, BUDGET - 2 * FEE);
        assertSolvent();

        _expectNothingWithheld(index);
    }

    function test_release_reverts_if_nothing_is_withheld() public {
        projectId = openProject();
        uint32 index = submit(projectId, alice, BETTER);
        _expectNothingWithheld(index); // not final
        settleImproved(projectId);
        _expectNothingWithheld(index); // paid at once
        _expectNothingWithheld(9);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.UnknownProject.selector, 9));
        market.release(9, 0);
    }

    /// @dev Two verdicts can be open to dispute at once, each with its own time.
    function test_each_withheld_reward_is_released_at_its_own_time() public {
        projectId = openProject(disputable());
        uint32 first = submit(projectId, alice, BETTER);
        settleImproved(projectId);
        skipBlocks(50);
        uint32 second = submit(projectId, bob, "bafybob");
        settleImproved(projectId);
        assertSolvent();

        vm.roll(START + 1 + DISPUTE_BLOCKS);
        market.release(projectId, first);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.WithheldUntil.selector, START + 52 + DISPUTE_BLOCKS));
        market.release(projectId, second);
        skipBlocks(51);
        market.release(projectId, second);
        assertEq(creditOf(alice), BOND + MAX_REWARD);
        assertEq(creditOf(bob), BOND + MAX_REWARD);
        assertSolvent();
    }

    // ---- helpers

    function _openLinear(int64 baseline) private {
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, RATE);
        projectId = createProject(params);
        settleHead(projectId, Code.VALID, 0, baseline, 0);
    }

    /// @dev One IMPROVED submission of alice's. Returns its reward.
    function _improve(int64 challenger, int64 lowerBound) private returns (uint256) {
        uint256 before = creditOf(alice);
        uint32 index = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, challenger, lowerBound);
        assertFinal(projectId, index, Outcome.IMPROVED);
        return creditOf(alice) - before - BOND;
    }

    function _expectNothingWithheld(uint32 index) private {
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NothingWithheld.selector, projectId, index));
        market.release(projectId, index);
    }
}
