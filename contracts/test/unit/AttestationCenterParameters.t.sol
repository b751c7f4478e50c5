// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {AttestationCenter} from "../../src/AttestationCenter.sol";
import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {Roles} from "../../src/libraries/Roles.sol";
import {Task} from "../../src/types/Types.sol";
import {CenterTest} from "../support/CenterTest.sol";

contract AttestationCenterParametersTest is CenterTest {
    function test_constructor_stores_the_contract_addresses_and_parameters() public view {
        assertEq(address(center.administration()), address(administration));
        assertEq(address(center.governance()), address(governance));
        assertEq(address(center.avsLogic()), address(avsLogic));
        assertEq(address(center.modelSubmission()), address(market));
        assertEq(center.treasury(), treasury);
        assertEq(abi.encode(center.parameters()), abi.encode(defaultParameters()));
    }

    function test_constructor_rejects_invalid_parameters() public {
        IAttestationCenter.Parameters memory bad = defaultParameters();
        bad.turnBlocks = 0;
        AttestationCenter.Wiring memory wiring;
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.BadParameter.selector, "turnBlocks"));
        new AttestationCenter(wiring, bad);
    }

    function test_setParameters_by_the_role_holder_updates_and_emits_an_event() public {
        IAttestationCenter.Parameters memory next = IAttestationCenter.Parameters(5, 7, 11, 13, 17);
        vm.prank(timelock);
        vm.expectEmit(address(center));
        emit IAttestationCenter.ParametersChanged(next);
        center.setParameters(next);
        assertEq(abi.encode(center.parameters()), abi.encode(next));
    }

    function test_setParameters_does_not_affect_open_tasks() public {
        bytes32 taskId = openAndStart(1);
        Task memory before = taskOf(taskId);
        setParameters(IAttestationCenter.Parameters(4, 7, 0, 0, 0));
        assertEq(abi.encode(taskOf(taskId)), abi.encode(before));
        decide(taskId, 0, ALL, true); // three operators are enough for it
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.TooFewOperators.selector, 3, 4));
        market.open(center, requestOf(2));
        assertFalse(center.canOpen(), "four are needed now");
    }

    function test_new_turn_length_takes_effect_immediately() public {
        bytes32 taskId = openAndStart(1);
        IAttestationCenter.Parameters memory next = defaultParameters();
        next.turnBlocks = 1;
        setParameters(next);
        vm.roll(1_024); // 1,024 mod 3 = 1, but (1,024 / 5) mod 3 = 0
        submit(1, evaluationOf(taskId, 0), ALL, true);
        assertTrue(market.verdicts()[0].isAggregatorPaid, "it has the turn now");
    }

    function test_setParameters_reverts_without_the_role() public {
        address[2] memory others = [guardian, address(this)];
        for (uint256 i = 0; i < 2; ++i) {
            vm.prank(others[i]);
            vm.expectRevert(abi.encodeWithSelector(IAdministration.MissingRole.selector, others[i], Roles.PARAMETERS));
            center.setParameters(defaultParameters());
        }
    }

    function test_setParameters_accepts_values_at_the_limits() public {
        setParameters(IAttestationCenter.Parameters(1, 1, 0, 0, 0));
        setParameters(IAttestationCenter.Parameters(128, type(uint32).max, 500, 2_000, 2_000));
    }

    function test_setParameters_rejects_values_beyond_a_limit() public {
        expectBad(IAttestationCenter.Parameters(0, 5, 1, 1, 1), "minOperators");
        expectBad(IAttestationCenter.Parameters(129, 5, 1, 1, 1), "minOperators");
        expectBad(IAttestationCenter.Parameters(3, 0, 1, 1, 1), "turnBlocks");
        expectBad(IAttestationCenter.Parameters(3, 5, 501, 1, 1), "guiltySlashBps");
        expectBad(IAttestationCenter.Parameters(3, 5, 1, 2_001, 1), "conflictSlashBps");
        expectBad(IAttestationCenter.Parameters(3, 5, 1, 1, 2_001), "overturnedSlashBps");
    }

    // ---- the copy of the pause

    function test_only_the_administration_contract_can_call_notePause() public {
        address[2] memory others = [guardian, timelock];
        for (uint256 i = 0; i < 2; ++i) {
            vm.prank(others[i]);
            vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.NotAdministration.selector, others[i]));
            center.notePause(type(uint64).max);
        }
        assertTrue(center.canOpen(), "running");
    }

    function test_pause_blocks_new_tasks_until_it_expires_or_is_lifted() public {
        pause();
        uint64 until = administration.pausedUntil();
        vm.warp(until - 1);
        assertFalse(center.canOpen(), "its last second");
        vm.warp(until);
        assertTrue(center.canOpen(), "over");

        vm.warp(until + 7 days);
        pause();
        assertFalse(center.canOpen(), "again");
        vm.prank(guardian);
        administration.unpause();
        assertTrue(center.canOpen(), "ended early");
    }

    // ---- steps

    function expectBad(IAttestationCenter.Parameters memory next, string memory name) private {
        vm.prank(timelock);
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.BadParameter.selector, name));
        center.setParameters(next);
    }
}
