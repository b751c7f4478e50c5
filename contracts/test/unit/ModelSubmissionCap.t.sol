// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Code, Outcome, ProjectParams, RewardRule} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev The rule CAPPED. The rate is 10, the allowance 7,000, the smallest reward 10,000, and the baseline scores 100.
contract ModelSubmissionCapTest is MarketTest {
    uint40 internal projectId;

    function setUp() public override {
        super.setUp();
        projectId = createProject(_capped());
        settleHead(projectId, Code.VALID, 100, 100, 0);
    }

    function test_win_against_the_baseline_is_not_capped() public {
        assertEq(_settle(-9_000, 3_000, Outcome.IMPROVED), 30_000);
    }

    function test_later_win_earns_the_lowest_of_its_gain_the_unpaid_progress_and_the_maximum() public {
        _settle(3_100, 3_000, Outcome.IMPROVED);
        assertEq(_settle(5_100, 2_000, Outcome.IMPROVED), 20_000);
        assertEq(_settle(6_100, 6_000, Outcome.IMPROVED), 17_000);
        assertEq(_settle(90_000, 80_000, Outcome.IMPROVED), MAX_REWARD);
    }

    function test_gain_that_leaves_less_than_the_smallest_reward_is_a_miss() public {
        _settle(3_100, 3_000, Outcome.IMPROVED);
        assertEq(_settle(3_399, 50_000, Outcome.NOT_IMPROVED), 0);
        assertEq(market.getProject(projectId).championIndex, 1);
        assertEq(creditOf(alice), 2 * BOND - FEE);
        assertEq(_settle(3_400, 50_000, Outcome.IMPROVED), 10_000);
    }

    function test_top_up_does_not_raise_the_cap() public {
        _settle(3_100, 3_000, Outcome.IMPROVED);
        vm.prank(owner);
        market.topUp{value: POOL}(projectId, POOL, 0);
        _settle(3_399, 50_000, Outcome.NOT_IMPROVED);
    }

    function test_overturned_win_frees_its_progress() public {
        _settle(3_100, 3_000, Outcome.IMPROVED);
        assertEq(_settle(4_100, 6_000, Outcome.IMPROVED), 17_000);
        disputeBy(bob, projectId, 2);
        center.resolve(projectId, 2, true);
        assertEq(_settle(4_100, 6_000, Outcome.IMPROVED), 17_000);
    }

    function test_cap_does_not_overflow_with_the_largest_values() public {
        ProjectParams memory params = _capped();
        params.rewardRate = type(uint96).max;
        projectId = openProject(params);
        _settle(1, type(int64).max, Outcome.IMPROVED);
        _settle(type(int64).min, type(int64).max, Outcome.NOT_IMPROVED);
        assertEq(_settle(type(int32).max, type(int64).max, Outcome.IMPROVED), MAX_REWARD);
    }

    function test_gates_and_competitions_refuse_the_rule() public {
        ProjectParams memory params = _capped();
        address[2] memory gates = [outsider, address(holdout)];
        for (uint256 i = 0; i < gates.length; ++i) {
            vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "rewardRule"));
            vm.prank(owner);
            market.createGatedProject{value: POOL + BUDGET}(params, gates[i]);
        }
    }

    function _capped() private view returns (ProjectParams memory params) {
        params = disputable();
        (params.rewardRule, params.rewardRate) = (RewardRule.CAPPED, 10);
    }

    /// @dev Settle one submission of alice's, and return its reward.
    function _settle(int64 score, int64 gain, Outcome expected) private returns (uint256) {
        uint32 index = submit(projectId, alice, BETTER);
        settleHead(projectId, Code.VALID, 0, score, gain);
        assertFinal(projectId, index, expected);
        assertSolvent();
        return market.withheldReward(projectId, index).reward;
    }
}
