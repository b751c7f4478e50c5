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

    function test_slash__within_epochBlocks__once_for_each_operator() public forEachKind {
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

    function test_slash__limit_of_one_kind_is_reached__other_kinds_still_take() public {
        for (uint8 i = 0; i <= uint8(type(Cases.Kind).max); ++i) {
            kind = Cases.Kind(i);
            assertTrue(takes(0), "another kind");
        }
    }

    function test_slash__case_that_was_over_the_limit__can_be_brought_again() public forEachKind {
        take(0, 100, "first");
        assertEq(take(0, 100, "second"), 0);
        skip(2 * EPOCH);
        assertEq(take(0, 100, "first"), 0); // a repeated case must not use up the limit
        assertTrue(take(0, 100, "second") != 0, "later");
    }

    function test_slash__zero_bps__changes_nothing() public forEachKind {
        vm.recordLogs();
        assertEq(take(0, 0, CASE), 0);
        assertEq(vm.getRecordedLogs().length, 0);
        assertTrue(take(0, 100, CASE) != 0, "neither case nor limit was used");
    }

    function test_slash__deregistered_or_ejected__only_once_more() public forEachKind {
        deregister(0);
        vm.prank(timelock);
        governance.eject(operatorOf(1));
        assertTrue(takes(0) && takes(1), "once");
        skip(2 * EPOCH);
        assertFalse(takes(0) || takes(1), "never again");
    }

    function test_slash__jailed__gains_no_immunity() public forEachKind {
        jail(0);
        takes(0);
        skip(2 * EPOCH);
        assertTrue(takes(0), "again");
    }

    function test_slash__slot_has_a_new_operator__it_inherits_no_immunity() public forEachKind {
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

    function test_slashPerformer__others__reverts() public {
        vm.prank(timelock);
        vm.expectRevert(abi.encodeWithSelector(IAvsGovernance.NotAttestationCenter.selector, timelock));
        governance.slashPerformer(operatorOf(0), 100, CASE);
    }

    function test_slash__less_than_the_minimum_is_left__only_a_rejection_does_not_jail() public forEachKind {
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
