// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {Code, Project, ProjectParams, ProjectStatus, RewardRule, RewardStatus} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";
import {Test} from "../support/Test.sol";

/// @dev Arbitrary verdicts, disputes and top-ups in one CAPPED project after another, in ETH or a token. Rewards are
///      measured by what has left the pool, and not by the contract's own count.
contract CapCampaign is MarketTest {
    uint40 private projectId;
    int64 private baseline;
    uint256 private deposited;
    uint256 private draws;
    mapping(uint256 projectId => mapping(uint32 index => int256)) private limits; // of the rewards, after each win

    function arrange() external {
        setUp();
        openNext(0);
    }

    /// @dev The scores stay near the champion's, while the proven gain is often far larger, as in a cycle.
    function actVerdict(uint256 seed) external {
        Project memory project = market.getProject(projectId);
        bool isFunded = project.poolFree >= project.maxReward && project.budgetFree >= FEE;
        if (project.status != ProjectStatus.OPEN || !isFunded) return openNext(seed);

        int64 score = project.championScore + drawScore(seed, -2_000, 4_000);
        int64 gain = drawScore(seed, -1_000, 8_000);
        uint32 index = submit(projectId, alice, BETTER);
        Code code = draw(seed, 0, 15) == 0 ? Code(draw(seed, 2, 4)) : Code.VALID;
        settleHead(projectId, code, score - gain - drawScore(seed, 0, 1_000), score, gain);

        int256 price = SafeCast.toInt256(project.rewardRate) * (score - baseline);
        int256 maxReward = SafeCast.toInt256(project.maxReward);
        limits[projectId][index] = project.championIndex == 0 ? maxReward : price + maxReward / 10;
    }

    /// @dev Dispute the champion's reward or an earlier one, rule on an open dispute, or release the reward.
    function actDispute(uint256 seed) external {
        uint32 champion = market.getProject(projectId).championIndex;
        uint32 index = draw(seed, 0, 3) == 0 ? SafeCast.toUint32(draw(seed, 0, champion)) : champion;
        RewardStatus status = market.withheldReward(projectId, index).status;
        if (status == RewardStatus.NONE) return;
        if (draw(seed, 0, 5) == 0) skipBlocks(RESOLVE_BLOCKS);
        if (vm.getBlockNumber() >= market.withheldReward(projectId, index).until) {
            return market.release(projectId, index);
        }
        if (status == RewardStatus.WITHHELD) disputeBy(bob, projectId, index);
        if (draw(seed, 0, 2) != 0) center.resolve(projectId, index, draw(seed, 0, 1) == 0);
    }

    function actTopUp(uint256 seed) external {
        if (market.getProject(projectId).status != ProjectStatus.OPEN) return;
        uint96 amount = SafeCast.toUint96(draw(seed, 0, MAX_REWARD / 4));
        deposited += amount;
        vm.prank(owner);
        market.topUp{value: coinIn(asset, amount + FEE)}(projectId, amount, FEE);
    }

    function check() external view {
        Project memory project = market.getProject(projectId);
        uint256 rewards = deposited - project.poolFree;
        assertTrue(SafeCast.toInt256(rewards) <= limits[projectId][project.championIndex], "paid beyond the progress");
        assertEq(project.rewardsPaid, rewards);
        bool isCrownedForNothing = project.championIndex != 0 && rewards == 0;
        assertFalse(project.status == ProjectStatus.OPEN && isCrownedForNothing, "a champion without a reward");
        assertSolventIn(asset);
    }

    function openNext(uint256 seed) private {
        asset = projectId % 2 == 0 ? COIN : address(token);
        ProjectParams memory params = draw(seed, 0, 3) == 0 ? defaultParams() : disputable();
        params.rewardRule = RewardRule.CAPPED;
        params.rewardRate = SafeCast.toUint96(draw(seed, 1, 80)); // from 71 on, the smallest gain earns the maximum
        params.pool = 3 * MAX_REWARD;
        params.openUntil = 1_000_000;
        projectId = createProject(params);
        deposited = params.pool;
        baseline = drawScore(seed, -1e8, 1e8);
        settleHead(projectId, Code.VALID, baseline, baseline, 0);
    }

    function draw(uint256 seed, uint256 low, uint256 high) private returns (uint256) {
        return bound(uint256(keccak256(abi.encode(seed, ++draws))), low, high);
    }

    function drawScore(uint256 seed, int256 low, int256 high) private returns (int64) {
        return SafeCast.toInt64(low + SafeCast.toInt256(draw(seed, 0, SafeCast.toUint256(high - low))));
    }
}

contract CapTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    CapCampaign private campaign;

    function setUp() public {
        campaign = new CapCampaign();
        campaign.arrange();
    }

    function invariant_rewards_total_at_most_the_price_of_the_champions_score_and_a_tenth() public view {
        campaign.check();
    }

    function targetContracts() public view returns (address[] memory) {
        return oneAddress(address(campaign));
    }

    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[] memory selectors = new bytes4[](5);
        selectors[0] = campaign.actDispute.selector;
        selectors[1] = campaign.actTopUp.selector;
        for (uint256 i = 2; i < selectors.length; ++i) {
            selectors[i] = campaign.actVerdict.selector;
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
