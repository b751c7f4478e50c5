// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Cases} from "../../src/libraries/operators/Cases.sol";
import {Offence, OperatorStatus} from "../../src/types/Types.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev The rate limits of slashes. Each test runs for all three kinds of offence.
contract AvsGovernanceSlashLimitsTest is GovernanceTest {
    uint256 private constant EPOCH = EPOCH_BLOCKS + 1;

    Cases.Kind private kind;
    uint256 private cases;

    modifier forEachKind() {
        for (uint8 i = 0; i <= uint8(type(Cases.Kind).max); ++i) {
            uint256 state = vm.snapshotState();
            kind = Cases.Kind(i);
            _;
            vm.revertToState(state);
        }
    }

    function setUp() public override {
        super.setUp();
        registerAndSeal(2);
        vm.roll(10 * EPOCH - 1); // the last block of an epoch
    }

    function test_operator_is_slashed_at_most_once_within_epochBlocks() public forEachKind {
        assertTrue(takes(0), "first");
        assertFalse(takes(0), "same block");
        assertTrue(takes(1), "another operator");
        skip(1);
        assertFalse(takes(0), "next epoch");
        skip(EPOCH - 1);
        assertFalse(takes(0), "its last block");
        skip(1);
        assertTrue(takes(0), "the epoch after that");
    }

    function test_slash_limit_of_one_offence_kind_does_not_block_other_kinds() public {
        for (uint8 i = 0; i <= uint8(type(Cases.Kind).max); ++i) {
            kind = Cases.Kind(i);
            assertTrue(takes(0), "another kind");
        }
    }

    function test_case_blocked_by_the_slash_limit_can_be_resubmitted() public forEachKind {
        take(0, 100, "first");
        assertEq(take(0, 100, "second"), 0);
        skip(2 * EPOCH);
        assertEq(take(0, 100, "first"), 0); // a repeated case must not use up the limit
        assertTrue(take(0, 100, "second") != 0, "later");
    }

    function test_slash_of_zero_bps_changes_nothing() public forEachKind {
        vm.recordLogs();
        assertEq(take(0, 0, CASE), 0);
        assertEq(vm.getRecordedLogs().length, 0);
        assertTrue(take(0, 100, CASE) != 0, "neither case nor limit was used");
    }

    function test_deregistered_or_ejected_operator_can_be_slashed_only_once_more() public forEachKind {
        deregister(0);
        vm.prank(timelock);
        governance.eject(operatorOf(1));
        governance.sealOperatorSet();
        assertTrue(takes(0) && takes(1), "once");
        skip(2 * EPOCH);
        assertFalse(takes(0) || takes(1), "never again");
    }

    function test_jailed_operator_gains_no_slashing_immunity() public forEachKind {
        jail(0);
        takes(0);
        skip(2 * EPOCH);
        assertTrue(takes(0), "again");
    }

    function test_new_operator_in_a_slot_inherits_no_slashing_immunity() public forEachKind {
        deregister(0);
        governance.sealOperatorSet();
        skip(UNBONDING_BLOCKS);
        assertTrue(takes(0) && takes(1), "before the exit");
        complete(0);
        assertFalse(takes(0), "exited");
        assertFalse(takes(1), "the neighbour keeps its limit");
        register(2, STAKE);
        sealLater();
        assertTrue(takes(2), "new operator");
    }

    function test_slashPerformer_rejects_unauthorized_callers() public {
        vm.prank(timelock);
        vm.expectRevert(abi.encodeWithSelector(IAvsGovernance.NotAttestationCenter.selector, timelock));
        governance.slashPerformer(operatorOf(0), 100, CASE);
    }

    function test_slash_below_the_minimum_stake_jails_except_for_a_rejection() public forEachKind {
        take(0, 9_900, CASE);
        checkStatus(0, kind == Cases.Kind.REJECTION ? OperatorStatus.ACTIVE : OperatorStatus.JAILED);
    }

    function takes(uint256 index) private returns (bool) {
        return take(index, 100, bytes32(++cases)) != 0;
    }

    /// @dev Operators 0 and 1 are in the first set, and operator 2 only in the latest.
    function take(uint256 index, uint16 bps, bytes32 caseId) private returns (uint96) {
        uint32 version = index < 2 ? 1 : governance.latestVersion();
        uint128 slots = uint128(2 ** recordOf(index).slot);
        vm.prank(address(center));
        if (kind == Cases.Kind.REJECTION) return governance.slashPerformer(operatorOf(index), bps, caseId);
        return governance.slashAll(Offence(caseId, version, slots, bps, kind == Cases.Kind.RULING, resolver), treasury);
    }
}
