// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IGate} from "../../src/interfaces/IGate.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Need} from "../../src/types/Market.sol";
import {Code, Outcome, ProjectParams, RewardRule, SubmissionStatus, TaskRequest} from "../../src/types/Types.sol";
import {MarketTest} from "../support/MarketTest.sol";

/// @dev A stand-in for a gate that waits for future data, or for the key of a shard.
contract Shards is IGate {
    enum Mood {
        HONEST,
        BURNING,
        ENDLESS, // returns more bytes than a caller could afford to copy
        REFUSING, // reverts with data, which must not count as an answer
        EXPENSIVE // honest, but uses nearly all of a gate's gas
    }

    bytes32 private _data;
    Mood private _mood;

    function publish(bytes32 data) external {
        _data = data;
    }

    function setMood(Mood mood) external {
        _mood = mood;
    }

    function dataFor(uint256, uint32) external view returns (bytes32) {
        if (_mood == Mood.BURNING) {
            while (true) {}
        }
        if (_mood == Mood.ENDLESS) {
            assembly {
                return(0, 3000000)
            }
        }
        if (_mood == Mood.EXPENSIVE) {
            uint256 start = gasleft();
            while (start - gasleft() < 90_000) {}
        }
        if (_mood == Mood.REFUSING) revert("not yet");
        return _data;
    }
}

/// @dev Gates: unrevealed submissions wait for data that nobody has yet.
contract ModelSubmissionGateTest is MarketTest {
    uint40 private constant UNTIL = START + 5_000;

    uint40 private projectId;
    Shards private gate;

    function setUp() public override {
        super.setUp();
        gate = new Shards();
        projectId = createProject(defaultParams());
        vm.expectEmit(address(market));
        emit IModelSubmission.GateNamed(projectId, address(gate), UNTIL);
        vm.prank(owner);
        market.setGate(projectId, address(gate), UNTIL);
        settleHead(projectId, Code.VALID, 0, 0, 0);
    }

    function test_reveal_is_rejected_until_the_gate_has_the_data() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(1_000);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(projectId, index, alice, BETTER);

        gate.publish("tomorrow");
        vm.expectEmit(address(market));
        emit IModelSubmission.DataNamed(projectId, index, "tomorrow");
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    function test_task_input_commits_to_the_gate_data() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(1);
        gate.publish("tomorrow");
        reveal(projectId, index, alice, BETTER);
        TaskRequest memory request = center.requests()[1];
        bytes32 terms = market.getProject(projectId).termsHash;
        bytes32 root = Digests.inputRoot(request.taskId, terms, terms, keccak256(bytes(BETTER)), 0);
        bytes32 typeHash = keccak256("InputWithData(bytes32 inputRoot,bytes32 data)");
        assertEq(request.inputRoot, keccak256(abi.encode(typeHash, root, bytes32("tomorrow"))));
    }

    /// @dev The wait for data costs nobody a bond, however long it is.
    function test_reveal_window_starts_when_a_late_gate_opens() public {
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(100);
        vm.expectEmit(address(market));
        emit IModelSubmission.HeadWaits(projectId, index, Need.DATA, UNTIL);
        assertEq(market.advance(projectId, 9), 1);
        skipBlocks(1_000);
        assertEq(market.advance(projectId, 9), 0);

        gate.publish("tomorrow");
        assertEq(market.advance(projectId, 9), 1);
        skipBlocks(REVEAL_BLOCKS);
        assertEq(market.advance(projectId, 9), 0);
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    /// @dev Attack: an owner's gate closes during the reveal period.
    function test_reveal_is_still_possible_if_the_gate_closes_again() public {
        uint32 index = commit(projectId, alice, BETTER);
        gate.publish("tomorrow");
        skipBlocks(UNHURRIED_BLOCKS + 1);
        market.advance(projectId, 1);
        gate.publish(0);
        reveal(projectId, index, alice, BETTER);
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
        expireHead(projectId);
        market.advance(projectId, 1); // nor does its second task wait for the gate
        assertStatus(projectId, index, SubmissionStatus.EVALUATING);
    }

    /// @dev Attack: a gate that never opens, or that makes each call of it fail.
    function test_bond_is_refunded_after_the_deadline_if_the_gate_never_opens() public {
        for (uint256 mood = 0; mood < 4; ++mood) {
            uint256 before = vm.snapshotState();
            uint32 index = commit(projectId, alice, BETTER);
            gate.setMood(Shards.Mood(mood));
            skipBlocks(1);
            market.advance{gas: 30_000_000}(projectId, 1);
            vm.roll(UNTIL);
            assertEq(market.advance{gas: 30_000_000}(projectId, 1), 0);
            skipBlocks(1);
            market.advance{gas: 30_000_000}(projectId, 1);
            assertFinal(projectId, index, Outcome.CANCELLED);
            assertEq(creditOf(alice), BOND);
            vm.revertToState(before);
        }
    }

    /// @dev Attack: a gate that is cheap in a keeper's simulation and burns all the gas of its transaction.
    function test_gas_burning_gate_costs_the_advance_caller_a_bounded_amount() public {
        gate.setMood(Shards.Mood.BURNING);
        uint256 before = gasleft();
        commit(projectId, alice, BETTER);
        assertLe(before - gasleft(), 300_000);
        market.advance(projectId, 8);

        before = gasleft();
        assertEq(market.advance(projectId, 8), 0);
        assertLe(before - gasleft(), 150_000);
    }

    /// @dev Attack: give the gate too little gas to answer, so that a commit is accepted although its data are known.
    function test_commit_never_succeeds_by_starving_the_gate_of_gas() public {
        gate.publish("today");
        gate.setMood(Shards.Mood.EXPENSIVE);
        for (uint256 gas = 20_000; gas < 300_000; gas += 5_000) {
            vm.prank(alice);
            (bool isAccepted,) =
                address(market).call{gas: gas, value: BOND}(abi.encodeCall(market.commit, (projectId, SALT)));
            assertFalse(isAccepted, "accepted");
        }
    }

    /// @dev The author could have trained on the data.
    function test_commit_is_rejected_once_the_data_is_known() public {
        commit(projectId, alice, BETTER);
        gate.publish("today");
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.DataKnown.selector, projectId));
        commit(projectId, bob, BETTER);
        gate.setMood(Shards.Mood.REFUSING);
        commit(projectId, bob, BETTER);
    }

    /// @dev Revealing would let anyone copy a model that nobody can score.
    function test_not_revealing_costs_the_fee_if_the_gate_data_is_unavailable() public {
        uint32 index = commit(projectId, alice, BETTER);
        gate.publish("nobody has this");
        waitOutHead(projectId);
        market.advance(projectId, 1);
        assertFinal(projectId, index, Outcome.UNREVEALED);
        assertEq(creditOf(alice), BOND - FEE);
        assertEq(creditOf(treasury), FEE);
    }

    /// @dev A LINEAR rate prices gains on one data set.
    function test_setGate_rejects_linear_rewards() public {
        ProjectParams memory params = defaultParams();
        (params.rewardRule, params.rewardRate) = (RewardRule.LINEAR, 1);
        uint40 linear = createProject(params);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "rewardRule"));
        vm.prank(owner);
        market.setGate(linear, address(gate), UNTIL);
    }

    function test_reveal_reverts_if_the_gate_has_no_code() public {
        projectId = createProject(defaultParams());
        vm.prank(owner);
        market.setGate(projectId, outsider, UNTIL);
        settleHead(projectId, Code.VALID, 0, 0, 0);
        uint32 index = commit(projectId, alice, BETTER);
        skipBlocks(1);
        vm.expectRevert(IModelSubmission.OpeningFailed.selector);
        reveal(projectId, index, alice, BETTER);
    }

    /// @dev Attack: an owner sets a gate just as a contributor is about to pay a bond.
    function test_setGate_rejects_an_open_project() public {
        uint40 open = openProject();
        vm.startPrank(owner);
        vm.expectRevert(IModelSubmission.GateFixed.selector);
        market.setGate(open, address(gate), UNTIL);
        vm.stopPrank();
    }

    function test_setGate_rejects_a_second_call_a_non_owner_and_invalid_arguments() public {
        uint40 young = createProject(defaultParams());
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.NotProjectOwner.selector, bob));
        vm.prank(bob);
        market.setGate(young, address(gate), UNTIL);
        vm.startPrank(owner);
        vm.expectRevert(abi.encodeWithSelector(IModelSubmission.BadParameter.selector, "until"));
        market.setGate(young, address(gate), type(uint40).max);
        vm.expectRevert(IModelSubmission.ZeroAddress.selector);
        market.setGate(young, address(0), UNTIL);
        market.setGate(young, address(gate), UNTIL);
        vm.expectRevert(IModelSubmission.GateFixed.selector);
        market.setGate(young, address(gate), UNTIL);
        vm.stopPrank();
    }
}
