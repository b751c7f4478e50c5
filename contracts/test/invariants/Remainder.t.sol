// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {
    Code,
    Outcome,
    Project,
    ProjectParams,
    ProjectStatus,
    RewardRule,
    RewardStatus,
    SubmissionStatus
} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";
import {Test} from "../support/Test.sol";

/// @dev Two contributors queue offers for one CAPPED project after another, each with one reward in its pool. Wins are
///      paid or undone, and the owner sometimes tops up. The checks count the rewards from the wins that the campaign saw.
contract RemainderCampaign is MarketTest {
    struct Terms {
        uint96 price;
        uint96 paidLimit;
    }

    uint96 private constant SMALLEST_REWARD = RATE * 1_000;

    uint40 private projectId;
    uint256 private draws;
    uint96 private deposited;
    uint96 private won; // by the wins that stand
    mapping(uint256 projectId => mapping(uint32 index => Terms)) private terms;

    function arrange() external {
        setUp();
        openNext();
    }

    /// @dev Offer on terms that the project can meet now.
    function actOffer(uint256 seed) external {
        Project memory project = market.getProject(projectId);
        if (project.submissionCount - project.head >= 2 * MAX_PENDING_PER_ACCOUNT - 1) return;
        if (market.coveredEntries(projectId) == 0) return;
        address contributor = project.submissionCount % 2 == 0 ? alice : bob;
        uint96 price = draw(seed, 0, largestReward());
        uint96 paidLimit = won + draw(seed, 0, MAX_REWARD / 2);
        uint32 index = commit(projectId, contributor, BETTER);
        terms[projectId][index] = Terms(price, paidLimit);
        offer(projectId, index, contributor, price, paidLimit);
    }

    /// @dev Settle the running task, or else open or return the next offer.
    function actProceed(uint256 seed) external {
        Project memory project = market.getProject(projectId);
        if (project.head == project.submissionCount) {
            if (market.coveredEntries(projectId) == 0) openNext();
        } else if (statusOf(projectId, project.head) == SubmissionStatus.EVALUATING) {
            settle(project, seed);
        } else if (hasOrphanedWin(projectId)) {
            assertEq(market.advance(projectId, 1), 0);
        } else {
            advance(project);
        }
    }

    /// @dev Publish the key of the oldest win that awaits one, or undo that win.
    function actFinishWin(uint256 seed) external {
        for (uint32 index = 1; index < market.getProject(projectId).head; ++index) {
            if (market.withheldReward(projectId, index).status != RewardStatus.AWAITING_KEY) continue;
            if (draw(seed, 0, 2) != 0) {
                try market.publishKey(projectId, index, KEY) {
                    return;
                } catch {} // it built on an undone win
            }
            skipBlocks(KEY_BLOCKS);
            won -= market.withheldReward(projectId, index).reward;
            return market.undoWin(projectId, index);
        }
    }

    function actTopUp(uint256 seed) external {
        uint96 amount = draw(seed, 0, MAX_REWARD / 8);
        deposited += amount;
        vm.prank(owner);
        market.topUp{value: coinIn(asset, amount + FEE)}(projectId, amount, FEE);
    }

    function check() external view {
        Project memory project = market.getProject(projectId);
        assertLe(won, deposited);
        assertEq(project.rewardsPaid, won);
        assertEq(project.poolFree + project.reserved, deposited - won);
        assertTrue(project.status == ProjectStatus.OPEN, "a project that stopped");
        assertSolventIn(asset);
    }

    function settle(Project memory project, uint256 seed) private {
        int64 gain = SafeCast.toInt64(SafeCast.toInt256(draw(seed, 0, 4_000)));
        settleHead(projectId, Code.VALID, project.championScore, project.championScore + gain, gain);
        if (market.getSubmission(projectId, project.head).outcome != Outcome.IMPROVED) return;
        uint96 reward = market.withheldReward(projectId, project.head).reward;
        assertLe(terms[projectId][project.head].price, reward);
        assertLe(SMALLEST_REWARD, reward);
        assertLe(reward, project.reserved);
        won += reward;
    }

    function advance(Project memory project) private {
        Terms memory offered = terms[projectId][project.head];
        bool isAffordable = largestReward() >= offered.price && largestReward() >= SMALLEST_REWARD;
        bool isDue = won <= offered.paidLimit && isAffordable && project.budgetFree >= FEE;
        address contributor = market.getSubmission(projectId, project.head).contributor;
        uint256 before = creditOf(contributor);
        assertEq(market.advance(projectId, 1), 1);
        if (isDue) return assertStatus(projectId, project.head, SubmissionStatus.EVALUATING);

        assertFinal(projectId, project.head, Outcome.CANCELLED);
        assertEq(creditOf(contributor) - before, BOND);
        assertEq(market.getProject(projectId).budgetFree, project.budgetFree);
        assertEq(market.getOffer(projectId, project.head).key, bytes32(0));
    }

    function openNext() private {
        asset = projectId % 2 == 0 ? COIN : address(token);
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate) = (RewardRule.CAPPED, RATE);
        (params.pool, params.openUntil) = (MAX_REWARD, 10_000_000);
        projectId = openProject(params);
        (deposited, won) = (MAX_REWARD, 0);
    }

    function largestReward() private view returns (uint96) {
        return deposited - won < MAX_REWARD ? deposited - won : MAX_REWARD;
    }

    function draw(uint256 seed, uint256 low, uint256 high) private returns (uint96) {
        return SafeCast.toUint96(bound(uint256(keccak256(abi.encode(seed, ++draws))), low, high));
    }
}

/// @dev Invariant 25 of `docs/spec/auditing.md`.
contract RemainderTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    RemainderCampaign private campaign;

    function setUp() public {
        campaign = new RemainderCampaign();
        campaign.arrange();
    }

    function invariant_rewards_stay_within_the_deposit_and_an_overtaken_offer_keeps_its_bond() public view {
        campaign.check();
    }

    function targetContracts() public view returns (address[] memory) {
        return oneAddress(address(campaign));
    }

    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[] memory selectors = new bytes4[](10);
        selectors[0] = campaign.actTopUp.selector;
        selectors[1] = campaign.actFinishWin.selector;
        for (uint256 i = 2; i < selectors.length; ++i) {
            selectors[i] = i % 2 == 0 ? campaign.actOffer.selector : campaign.actProceed.selector;
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
