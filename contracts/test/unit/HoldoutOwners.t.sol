// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";

import {IHoldout} from "../../src/interfaces/IHoldout.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Code, Outcome, ProjectParams, ProjectStatus, TaskRequest} from "../../src/types/Types.sol";
import {HoldoutTest} from "../support/HoldoutTest.sol";

/// @dev A gate that imitates Holdout, and demands a gain that no model has.
contract GreedyGate {
    bytes32 private _data;

    function publish(bytes32 data) external {
        _data = data;
    }

    function dataFor(uint256, uint32) external view returns (bytes32, uint32) {
        return (_data, type(uint32).max);
    }
}

/// @dev An author that reenters during its refund, and records the result.
contract ReenteringAuthor {
    bytes public call;
    bytes public answer;

    function callWhenPaid(bytes calldata data) external {
        call = data;
    }

    receive() external payable {
        (, answer) = msg.sender.call(call);
    }
}

/// @dev The market's rules for competitions. Nothing that the owner does may cost a claimant money.
contract HoldoutOwnersTest is HoldoutTest {
    // ---- the market's rules

    function test_createGatedProject_sets_any_gate_until_the_project_ends() public {
        vm.expectEmit(address(market));
        emit IModelSubmission.GateNamed(1, outsider, OPEN_UNTIL);
        createGated(defaultParams(), outsider);
        assertEq(market.gateOf(projectId), outsider);
        assertEq(market.getProject(projectId).owner, owner);
        assertEq(market.gateOf(openProject()), address(0));
        assertSolvent();
    }

    function test_createGatedProject_rejects_a_zero_gate_or_linear_rewards_without_holdout() public {
        vm.expectRevert(IModelSubmission.ZeroAddress.selector);
        createGated(defaultParams(), address(0));
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "rewardRule"));
        createGated(competitionParams(), outsider);
    }

    /// @dev Attack: an owner's gate demands an impossible gain, to get the model without paying.
    function test_minimum_gain_demanded_by_a_third_party_gate_is_ignored() public {
        GreedyGate gate = new GreedyGate();
        createGated(defaultParams(), address(gate));
        settleHead(projectId, Code.VALID, 0, 0, 0);
        commit(projectId, alice, BETTER);
        gate.publish(TEST_SET);
        skipBlocks(1);
        reveal(projectId, 1, alice, BETTER);
        certifyGain(1_000);
        assertFinal(projectId, 1, Outcome.IMPROVED);
    }

    /// @dev Attack: a model enters the market directly, without having been registered.
    function test_direct_commit_to_a_competition_is_rejected() public {
        openCompetition(competitionParams());
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.EnterThroughHoldout.selector, projectId));
        commit(projectId, alice, BETTER);
        rankThree();
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.EnterThroughHoldout.selector, projectId));
        commit(projectId, alice, BETTER);
    }

    function test_reveal_in_a_competition_puts_the_test_set_in_the_task_input() public {
        openCompetition(competitionParams());
        rankThree();
        enterAndReveal(alice);
        TaskRequest memory request = center.requests()[1];
        bytes32 terms = market.getProject(projectId).termsHash;
        bytes32 root = Digests.inputRoot(request.taskId, terms, terms, keccak256(bytes(BETTER)), 0);
        assertEq(request.inputRoot, Digests.inputRootWithEntries(Digests.inputRootWithData(root, TEST_SET), 3));
    }

    function test_reward_for_a_gain_above_the_claim_is_rate_times_gain_up_to_the_maximum() public {
        openCompetition(competitionParams());
        rankThree();
        uint256 before = vm.snapshotState();
        verify(alice, ALICE_GAIN + 1);
        assertEq(creditOf(alice), RATE * (ALICE_GAIN + 1));
        vm.revertToState(before);
        verify(alice, 2 * ALICE_GAIN);
        assertEq(creditOf(alice), MAX_REWARD);
    }

    function test_owner_pays_the_fee_if_the_baseline_is_unfinished_twice() public {
        createGated(competitionParams(), address(holdout));
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        market.advance(projectId, 1);
        settleHead(projectId, Code.UNFINISHED, 0, 0, 0);
        assertStatus(projectId, ProjectStatus.CANCELLED);
        assertEq(creditOf(treasury), FEE);
    }

    // ---- owners

    function test_closeProject_before_the_release_leaves_no_winner() public {
        openCompetition(competitionParams());
        closeBy(owner, projectId);
        vm.warp(DEADLINE + RELEASE_DELAY);
        expectWrongPhase(IHoldout.Phase.NO_WINNER);
        holdout.release(projectId, TEST_SET);
    }

    /// @dev Attack: the owner closes the project once the winning model is revealed, and its tasks then expire.
    function test_closeProject_reverts_from_the_release_until_the_competition_is_over() public {
        openCompetition(competitionParams());
        register(alice);
        releaseTestSet();
        assertCannotCancel(IHoldout.Phase.CLAIMS);
        claim(alice, ALICE_GAIN);
        skipTime(CLAIM_TIME);
        enterAndReveal(alice);
        assertCannotCancel(IHoldout.Phase.VERIFICATION);
        expireHead(projectId);
        market.advance(projectId, 1);
        expireHead(projectId);
        holdout.settle(projectId);
        assertCannotCancel(IHoldout.Phase.TURN);
        verify(alice, ALICE_GAIN);
        closeBy(owner, projectId);
        assertEq(creditOf(alice), RATE * ALICE_GAIN);
    }

    function test_entered_claim_is_still_verified_and_paid_after_closeProject() public {
        openCompetition(competitionParams());
        rankThree();
        enter(alice);
        passOpenUntil();
        closeBy(owner, projectId);
        expectWrongPhase(IHoldout.Phase.VERIFICATION);
        holdout.refund(projectId, 1);
        reveal(projectId, 1, alice, BETTER);
        certifyGain(ALICE_GAIN);
        holdout.settle(projectId);
        assertPhase(IHoldout.Phase.WON);
        assertEq(creditOf(alice), RATE * ALICE_GAIN);
        assertDrains(3, 0);
    }

    function test_bonds_are_refunded_if_the_release_comes_in_the_last_block() public {
        openCompetition(competitionParams());
        vm.roll(OPEN_UNTIL - 1);
        rankThree();
        assertTurn(1);
        skipBlocks(1);
        assertPhase(IHoldout.Phase.NO_WINNER);
        assertDrains(3, 0);
    }

    function test_project_closes_automatically_if_the_test_set_is_never_released() public {
        openCompetition(competitionParams());
        vm.warp(DEADLINE + 45 days);
        vm.roll(OPEN_UNTIL);
        assertPhase(IHoldout.Phase.NO_WINNER);
        closeBy(outsider, projectId);
        withdrawEscrowBy(owner, projectId);
        assertEq(creditOf(owner), MAX_REWARD + BUDGET - FEE);
    }

    function test_claim_still_wins_if_setGate_gave_the_holdout_an_early_end() public {
        projectId = createProject(competitionParams());
        vm.startPrank(owner);
        market.setGate(projectId, address(holdout), START + 1);
        holdout.open(projectId, SEAL, DEADLINE);
        vm.stopPrank();
        settleHead(projectId, Code.VALID, 0, 0, 0);
        rankThree();
        enter(alice);
        skipBlocks(UNHURRIED_BLOCKS + 1);
        market.advance(projectId, 9);
        reveal(projectId, 1, alice, BETTER);
        certifyGain(ALICE_GAIN);
        holdout.settle(projectId);
        assertPhase(IHoldout.Phase.WON);
    }

    /// @dev An overturned verdict has used the budget's last fee. Attack: a rival tops up and skips in one transaction.
    function test_claim_gets_a_new_turn_if_its_turn_began_underfunded() public {
        ProjectParams memory params = competitionParams();
        (params.budget, params.disputeBlocks) = (2 * FEE, DISPUTE_BLOCKS);
        openCompetition(params);
        rankThree();
        enterAndReveal(alice);
        certifyGain(ALICE_GAIN);
        disputeBy(outsider, projectId, 1);
        center.resolve(projectId, 1, true);
        holdout.settle(projectId);
        vm.expectRevert(abi.encodeWithSelector(IHoldout.ProjectUnderfunded.selector, projectId));
        enter(bob);

        skipTime(TURN_TIME);
        vm.prank(carol);
        market.topUp{value: FEE}(projectId, 0, FEE);
        holdout.skip(projectId);
        assertTurn(2);
        skipTime(TURN_TIME);
        holdout.skip(projectId);
        assertTurn(3);
        assertClaim(2, IHoldout.ClaimStatus.FAILED, 0);
    }

    // ---- authors

    function test_reentrant_calls_that_move_funds_are_rejected_during_a_refund() public {
        ReenteringAuthor author = new ReenteringAuthor();
        vm.deal(address(author), BOND);
        openCompetition(competitionParams());
        register(address(author));
        releaseTestSet();
        claim(address(author), ALICE_GAIN);
        passOpenUntil();
        bytes[10] memory calls = [
            abi.encodeCall(IHoldout.release, (projectId, 0)),
            abi.encodeCall(IHoldout.claimFor, (projectId, alice, 0, 0, 0, "")),
            abi.encodeCall(IHoldout.enterAndReveal, (projectId, "", 0)),
            abi.encodeCall(IHoldout.prolong, (projectId)),
            abi.encodeCall(IHoldout.claim, (projectId, 0, 0)),
            abi.encodeCall(IHoldout.enter, (projectId)),
            abi.encodeCall(IHoldout.skip, (projectId)),
            abi.encodeCall(IHoldout.settle, (projectId)),
            abi.encodeCall(IHoldout.refund, (projectId, 1)),
            abi.encodeCall(IHoldout.sweep, (COIN))
        ];
        for (uint256 i = 0; i < calls.length; ++i) {
            uint256 before = vm.snapshotState();
            author.callWhenPaid(calls[i]);
            vm.prank(address(author));
            holdout.refund(projectId, 1);
            assertEq(author.answer(), abi.encodePacked(ReentrancyGuardTransient.ReentrancyGuardReentrantCall.selector));
            vm.revertToState(before);
        }
    }

    function assertCannotCancel(IHoldout.Phase phase) private {
        vm.expectRevert(abi.encodeWithSelector(IHoldout.CannotCancel.selector, phase));
        closeBy(owner, projectId);
    }
}
