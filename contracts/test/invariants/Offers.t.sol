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

/// @dev Offers in one CAPPED project after another, with keys that often stay missing, so that chains of secret wins
///      form and are undone while tasks run. Keys, undoing and releases are tried blindly. The checks use only what the
///      campaign saw happen, and not the rules by which the contract accepts a call.
contract OffersCampaign is MarketTest {
    /// A sealed submission. `rival` was the champion when its task opened.
    struct Sale {
        uint96 price;
        uint32 rival;
        uint96 reward;
        uint256 wonAt;
        int256 limit; // of all rewards, by its score
        bool isPublic;
        bool isUndone;
    }

    uint96 private constant DEPOSIT = 40 * MAX_REWARD;

    uint40 private projectId;
    uint256 private draws;
    uint256 private creditBefore; // alice's, when the project opened
    uint256 private refunds; // of alice's bonds in this project
    mapping(uint256 projectId => mapping(uint32 index => Sale)) private sales;

    function arrange() external {
        setUp();
        openNext(0);
    }

    /// @dev Settle the running task, if any, and usually offer the next model.
    function actSell(uint256 seed) external {
        if (isRunning()) settle(seed);
        Project memory project = market.getProject(projectId);
        bool isFunded = project.poolFree >= MAX_REWARD && project.budgetFree >= FEE;
        if (project.status != ProjectStatus.OPEN || !isFunded || project.head > 20) return openNext(seed);
        if (draw(seed, 0, 3) == 0 || hasOrphanedWin(projectId)) return;
        uint96 price = SafeCast.toUint96(draw(seed, 0, MAX_REWARD / 3));
        Sale storage sale = sales[projectId][submitSealed(projectId, alice, price)];
        (sale.price, sale.rival) = (price, project.championIndex);
    }

    function actPublishKey(uint256 seed) external {
        uint32 index = anyWin(seed);
        try market.publishKey(projectId, index, KEY) {
            sales[projectId][index].isPublic = true;
        } catch {}
    }

    function actUndoWin(uint256 seed) external {
        if (draw(seed, 0, 1) == 0) skipBlocks(draw(seed, 1, 2 * KEY_BLOCKS));
        uint32 index = anyWin(seed);
        try market.undoWin(projectId, index) {
            Sale storage sale = sales[projectId][index];
            bool isOverdue = vm.getBlockNumber() >= sale.wonAt + KEY_BLOCKS;
            assertTrue(isOverdue || sales[projectId][sale.rival].isUndone, "undone before its time");
            sale.isUndone = true;
        } catch {}
    }

    function actRelease(uint256 seed) external {
        skipBlocks(DISPUTE_BLOCKS);
        try market.release(projectId, anyWin(seed)) {} catch {}
    }

    function check() external view {
        Project memory project = market.getProject(projectId);
        uint256 promised = 0;
        uint256 sold = 0;
        uint256 withheld = 0;
        for (uint32 index = 1; index < project.head; ++index) {
            Sale storage sale = sales[projectId][index];
            assertEq(market.getOffer(projectId, index).key, sale.isPublic ? KEY : bytes32(0));
            if (!sale.isUndone) promised += sale.reward;
            if (!sale.isPublic) continue;
            assertTrue(sale.wonAt != 0 && !sale.isUndone, "a key without a win");
            assertTrue(sale.rival == 0 || sales[projectId][sale.rival].isPublic, "a win that nobody can verify");
            assertLe(sale.price, sale.reward);
            sold += sale.reward;
            assertTrue(SafeCast.toInt256(sold) <= sale.limit, "paid beyond the progress");
            withheld += market.withheldReward(projectId, index).reward;
        }
        assertEq(creditOf(alice) - creditBefore, refunds + sold - withheld);
        assertEq(project.rewardsPaid, promised);
        assertEq(project.poolFree + (isRunning() ? MAX_REWARD : 0) + promised, DEPOSIT);
        for (uint32 index = project.championIndex; index != 0; index = sales[projectId][index].rival) {
            assertFalse(sales[projectId][index].isUndone, "a champion that rests on an undone win");
        }
        assertSolventIn(asset);
    }

    function settle(uint256 seed) private {
        Project memory project = market.getProject(projectId);
        int64 score = project.championScore + drawScore(seed, -1_000, 4_000);
        int64 gain = drawScore(seed, -1_000, 5_000);
        uint256 before = creditOf(alice);
        Code code = draw(seed, 0, 9) == 0 ? Code(draw(seed, 2, 3)) : Code.VALID;
        settleHead(projectId, code, score - gain, score, gain);

        bool hasWon = market.getSubmission(projectId, project.head).outcome == Outcome.IMPROVED;
        bool wasHopeless = code == Code.VALID && isUndone(sales[projectId][project.head].rival);
        uint256 refund = hasWon || wasHopeless ? BOND : BOND - FEE;
        assertEq(creditOf(alice) - before, refund);
        refunds += refund;
        if (!hasWon) return;
        Sale storage sale = sales[projectId][project.head];
        sale.wonAt = vm.getBlockNumber();
        sale.reward = market.withheldReward(projectId, project.head).reward;
        int256 maxReward = SafeCast.toInt256(MAX_REWARD);
        sale.limit = sale.rival == 0 ? maxReward : SafeCast.toInt256(RATE) * score + maxReward / 10;
    }

    function openNext(uint256 seed) private {
        asset = projectId % 2 == 0 ? COIN : address(token);
        ProjectParams memory params = draw(seed, 0, 1) == 0 ? defaultParams() : disputable();
        (params.rewardRule, params.rewardRate) = (RewardRule.CAPPED, RATE);
        (params.pool, params.openUntil) = (DEPOSIT, 10_000_000);
        projectId = openProject(params);
        (creditBefore, refunds) = (creditOf(alice), 0);
    }

    /// @dev Usually a submission with a withheld reward, and otherwise any.
    function anyWin(uint256 seed) private returns (uint32 index) {
        uint32 count = market.getProject(projectId).submissionCount;
        index = SafeCast.toUint32(draw(seed, 0, count - 1));
        if (draw(seed, 0, 7) == 0) return index;
        for (uint256 i = 0; i < count && market.withheldReward(projectId, index).status == RewardStatus.NONE; ++i) {
            index = (index + 1) % count;
        }
    }

    /// @dev Return whether this win, or one that it built on, has been undone.
    function isUndone(uint32 index) private view returns (bool) {
        return index != 0 && (sales[projectId][index].isUndone || isUndone(sales[projectId][index].rival));
    }

    function isRunning() private view returns (bool) {
        Project memory project = market.getProject(projectId);
        return
            project.head < project.submissionCount && statusOf(projectId, project.head) == SubmissionStatus.EVALUATING;
    }

    function draw(uint256 seed, uint256 low, uint256 high) private returns (uint256) {
        return bound(uint256(keccak256(abi.encode(seed, ++draws))), low, high);
    }

    function drawScore(uint256 seed, int256 low, int256 high) private returns (int64) {
        return SafeCast.toInt64(low + SafeCast.toInt256(draw(seed, 0, SafeCast.toUint256(high - low))));
    }
}

/// @dev Invariant 24 of `docs/spec/auditing.md`.
contract OffersTest is Test {
    struct FuzzSelector {
        address addr;
        bytes4[] selectors;
    }

    OffersCampaign private campaign;

    function setUp() public {
        campaign = new OffersCampaign();
        campaign.arrange();
    }

    function invariant_a_sealed_model_is_paid_only_once_public_and_is_public_only_for_its_price() public view {
        campaign.check();
    }

    function targetContracts() public view returns (address[] memory) {
        return oneAddress(address(campaign));
    }

    function targetSelectors() public view returns (FuzzSelector[] memory targets) {
        bytes4[] memory selectors = new bytes4[](7);
        selectors[0] = campaign.actPublishKey.selector;
        selectors[1] = campaign.actUndoWin.selector;
        selectors[2] = campaign.actRelease.selector;
        for (uint256 i = 3; i < selectors.length; ++i) {
            selectors[i] = campaign.actSell.selector;
        }
        targets = new FuzzSelector[](1);
        targets[0] = FuzzSelector(address(campaign), selectors);
    }
}
