// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {Code, ProjectParams, RewardRule} from "../../src/types/Types.sol";
import {MarketTest} from "./MarketTest.sol";

/// @dev One version 1 competition with LINEAR rewards, and helpers that take it through its phases. Every entrant's model is
///      BETTER; commitments differ because they name the author.
abstract contract HoldoutTest is MarketTest {
    bytes32 internal constant TEST_SET = keccak256("test set");
    bytes32 internal constant SEAL = keccak256(abi.encode(TEST_SET));
    uint40 internal constant DEADLINE = 1_800_000_000;
    uint40 internal constant OPENED_AT = DEADLINE - 1 days;

    // `rankThree` makes these claims, numbered 1 to 3.
    uint32 internal constant ALICE_GAIN = 4_000;
    uint32 internal constant BOB_GAIN = 3_000;
    uint32 internal constant CAROL_GAIN = 2_000;

    uint40 internal projectId;

    function setUp() public virtual override {
        super.setUp();
        vm.warp(OPENED_AT);
        accounts.push(address(holdout));
    }

    // ---- arrange

    function competitionParams() internal view returns (ProjectParams memory params) {
        params = defaultParams();
        (params.rewardRule, params.rewardRate, params.pool) = (RewardRule.LINEAR, RATE, MAX_REWARD);
    }

    /// @dev The baseline is pending afterwards, and the competition is not opened.
    function createGated(ProjectParams memory params, address gate) internal {
        uint256 value = coinIn(params.token, uint256(params.pool) + params.budget);
        vm.prank(owner);
        // forge-lint: disable-next-line(unsafe-typecast) Projects are counted from 1.
        projectId = uint40(market.createGatedProject{value: value}(params, gate));
    }

    /// @dev Phase REGISTRATION. The baseline scores more on the training rows than any model will on the test set.
    function openCompetition(ProjectParams memory params) internal {
        createGated(params, address(holdout));
        vm.prank(owner);
        holdout.open(projectId, SEAL, DEADLINE);
        settleHead(projectId, Code.VALID, 900_000, 900_000, 0);
    }

    function register(address author) internal {
        holdout.register(projectId, author, commitmentOf(projectId, author, BETTER));
    }

    function releaseTestSet() internal {
        vm.warp(DEADLINE + RELEASE_DELAY);
        holdout.release(projectId, TEST_SET);
    }

    /// @dev Allow Holdout to take one bond of a token.
    function approveBond(address author) internal {
        if (asset == COIN) return;
        vm.prank(author);
        IERC20(asset).approve(address(holdout), BOND);
    }

    function claim(address author, uint32 gain) internal returns (uint32) {
        approveBond(author);
        vm.prank(author);
        return holdout.claim{value: coinIn(asset, BOND)}(projectId, commitmentOf(projectId, author, BETTER), gain);
    }

    /// @dev From REGISTRATION to the start of Alice's turn, with Bob and Carol behind her.
    function rankThree() internal {
        register(alice);
        register(bob);
        register(carol);
        releaseTestSet();
        claim(alice, ALICE_GAIN);
        claim(bob, BOB_GAIN);
        claim(carol, CAROL_GAIN);
        skipTime(CLAIM_TIME);
    }

    function enter(address author) internal returns (uint32) {
        vm.prank(author);
        return holdout.enter(projectId);
    }

    function enterAndReveal(address author) internal returns (uint32 index) {
        index = enter(author);
        skipBlocks(1);
        reveal(projectId, index, author, BETTER);
    }

    /// @dev The operators certify this lower bound.
    function certifyGain(uint32 gain) internal {
        int64 lowerBound = int64(uint64(gain));
        settleHead(projectId, Code.VALID, 10_000, 11_000 + lowerBound, lowerBound);
    }

    /// @dev The author takes its turn, and the operators find this lower bound.
    function verify(address author, uint32 gain) internal {
        enterAndReveal(author);
        certifyGain(gain);
        holdout.settle(projectId);
    }

    /// @dev End the competition without a winner, in the only way that needs no claim to fail.
    function passOpenUntil() internal {
        vm.roll(OPEN_UNTIL);
    }

    function skipTime(uint256 time) internal {
        vm.warp(vm.getBlockTimestamp() + time);
    }

    // ---- read

    function competition() internal view returns (IHoldout.Competition memory) {
        return holdout.competitionOf(projectId);
    }

    function claimAt(uint32 number) internal view returns (IHoldout.Claim memory) {
        return holdout.claimsOf(projectId, number, 1)[0];
    }

    function balanceOf(address account) internal view returns (uint256) {
        return asset == COIN ? account.balance : IERC20(asset).balanceOf(account);
    }

    // ---- assert

    function assertPhase(IHoldout.Phase expected) internal view {
        assertEq(uint256(competition().phase), uint256(expected));
    }

    /// @dev This claim's turn has just begun.
    function assertTurn(uint32 number) internal view {
        assertPhase(IHoldout.Phase.TURN);
        assertEq(uint256(competition().best), number);
        assertEq(uint256(competition().index), 0);
        assertEq(competition().turnUntil, vm.getBlockTimestamp() + TURN_TIME);
    }

    function assertClaim(uint32 number, IHoldout.ClaimStatus status, uint256 bond) internal view {
        assertEq(uint256(claimAt(number).status), uint256(status));
        assertEq(claimAt(number).bond, bond);
    }

    function expectWrongPhase(IHoldout.Phase phase) internal {
        vm.expectRevert(abi.encodeWithSelector(IHoldout.WrongPhase.selector, phase));
    }

    /// @dev Refund every bond that is left and sweep the rest. Holdout must be empty afterwards.
    function assertDrains(uint256 refunds, uint256 swept) internal {
        uint256 paid = 0;
        for (uint32 number = 1; number <= competition().claims; ++number) {
            IHoldout.Claim memory one = claimAt(number);
            if (one.bond == 0) continue;
            uint256 before = balanceOf(one.author);
            holdout.refund(projectId, number);
            paid += balanceOf(one.author) - before;
        }
        assertEq(paid, refunds * BOND);
        uint256 treasuryBefore = balanceOf(treasury);
        assertEq(holdout.sweep(asset), swept);
        assertEq(balanceOf(treasury) - treasuryBefore, swept);
        assertEq(balanceOf(address(holdout)) + creditOf(address(holdout)) + holdout.escrowOf(asset), 0);
        assertSolventIn(asset);
    }
}
