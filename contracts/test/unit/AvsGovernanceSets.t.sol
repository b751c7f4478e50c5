// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {OperatorSet} from "../../src/libraries/operators/OperatorSet.sol";
import {Operator, SealedSet} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev Who is in a sealed set, with what stake, and when a set can be sealed.
contract AvsGovernanceSetsTest is GovernanceTest {
    // ---- content

    function test_first_sealed_set_contains_all_active_operators() public {
        register(0, STAKE);
        register(1, 2 * STAKE);
        activate();
        assertEq(governance.latestVersion(), 0);
        address pointer = vm.computeCreateAddress(address(governance), vm.getNonce(address(governance)));
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorSetSealed(1, pointer, 2, 3 * STAKE);
        assertEq(governance.sealOperatorSet(), 1);

        assertEq(governance.latestVersion(), 1);
        SealedSet memory expected = SealedSet(pointer, uint40(vm.getBlockNumber()), 2, 3, 3 * STAKE);
        assertEq(abi.encode(governance.sealedSet(1)), abi.encode(expected));
        (bytes memory key, uint96 stake) = OperatorSet.aggregate(pointer.code, expected, 3);
        assertEq(key, BlsSigner.publicKey(secretOf(3)));
        assertEq(stake, 3 * STAKE);
        checkEntry(1, 0, operatorOf(0), STAKE);
        checkEntry(1, 1, operatorOf(1), 2 * STAKE);
    }

    function test_sealed_set_with_gaps_keeps_each_operator_in_its_slot() public {
        registerAndSeal(6);
        deregister(1);
        deregister(5);
        governance.sealOperatorSet();
        checkSet(2, 29, 4 * STAKE); // slots 0, 2, 3, 4
        checkEntry(2, 1, address(0), 0);
        checkEntry(2, 2, operatorOf(2), STAKE);
        checkEntry(2, 5, address(0), 0);
        assertEq(governance.sealedSet(2).pointer.code.length, 131 + 5 * 128); // up to the highest occupied slot
        checkSet(1, 63, 6 * STAKE); // a sealed set stays as it is
        checkEntry(1, 5, operatorOf(5), STAKE);
    }

    function test_reused_slot_holds_the_new_operator() public {
        registerMany(2);
        leaveAndComplete(0);
        register(2, 3 * STAKE);
        activateAndSeal();
        checkEntry(1, 0, operatorOf(2), 3 * STAKE);
        checkSet(1, 3, 4 * STAKE);
    }

    function test_sealOperatorSet_reverts_if_the_set_address_does_not_match_the_version() public {
        register(0, STAKE);
        activate();
        vm.setNonce(address(governance), 2); // as if AvsGovernance had created another contract
        vm.expectRevert(OperatorSet.SealFailed.selector);
        governance.sealOperatorSet();
    }

    function test_sealedSet_is_empty_for_an_unknown_version() public {
        SealedSet memory nothing;
        registerAndSeal(1);
        assertEq(abi.encode(governance.sealedSet(0)), abi.encode(nothing));
        assertEq(abi.encode(governance.sealedSet(2)), abi.encode(nothing));
    }

    // ---- activation

    function test_operator_is_included_from_its_activation_block() public {
        registerAndSeal(1);
        skip(EPOCH_BLOCKS - ACTIVATION_DELAY + 1);
        register(1, STAKE);
        Operator memory operator = recordOf(1);
        assertEq(operator.activeFrom, vm.getBlockNumber() + ACTIVATION_DELAY);
        vm.roll(operator.activeFrom - 1);
        governance.sealOperatorSet(); // exactly an epoch after the first
        checkSet(2, 1, STAKE);

        sealLater();
        checkSet(3, 3, 2 * STAKE);
    }

    function test_first_set_requires_an_activated_operator() public {
        register(0, STAKE);
        skip(ACTIVATION_DELAY - 1);
        expectError(IAvsGovernance.NoOperators.selector);
        governance.sealOperatorSet();
        skip(1);
        governance.sealOperatorSet();
        checkSet(1, 1, STAKE);
    }

    function test_sealed_set_excludes_operators_still_awaiting_activation() public {
        register(0, STAKE);
        skip(1);
        register(1, STAKE);
        skip(ACTIVATION_DELAY - 1);
        governance.sealOperatorSet();
        checkSet(1, 1, STAKE);
    }

    function test_operator_that_leaves_before_activation_is_never_included() public {
        registerMany(3);
        deregister(0);
        eject(1);
        activateAndSeal();
        checkSet(1, 4, STAKE);
        sealLater();
        checkSet(2, 4, STAKE);
    }

    function test_operator_jailed_before_activation_is_never_included() public {
        registerMany(2);
        jail(0);
        activateAndSeal();
        checkSet(1, 2, STAKE);
    }

    function test_unjailed_operator_waits_the_full_activation_delay() public {
        registerAndSeal(2);
        jail(0);
        governance.sealOperatorSet();
        checkSet(2, 2, STAKE);
        skip(EPOCH_BLOCKS - ACTIVATION_DELAY);
        unjail(0);
        skip(ACTIVATION_DELAY - 1);
        deregister(1); // so that a set can be sealed in this block
        governance.sealOperatorSet();
        checkSet(3, 0, 0);
        sealLater();
        checkSet(4, 1, STAKE);
    }

    function test_unjailed_operator_is_included_from_its_activation_block() public {
        registerAndSeal(2);
        jail(0);
        unjail(0); // before the seal that would have left it out
        skip(ACTIVATION_DELAY);
        governance.sealOperatorSet();
        checkSet(2, 3, 2 * STAKE);
    }

    function test_operator_unjailed_twice_is_counted_once() public {
        registerAndSeal(2);
        for (uint256 i = 0; i < 2; ++i) {
            vm.prank(address(center));
            governance.slash(operatorOf(0), 0, bytes32(i), true);
            unjail(0);
        }
        sealLater();
        checkSet(2, 3, 2 * STAKE);
    }

    // ---- stakes in the next set

    function test_stake_increase_counts_only_from_the_next_set() public {
        registerMany(2);
        topUp(0, 1 ether); // still waiting
        activateAndSeal();
        topUp(1, 2 ether);
        checkSet(1, 3, 2 * STAKE + 1 ether);
        sealLater();
        checkSet(2, 3, 2 * STAKE + 3 ether);
        checkEntry(2, 0, operatorOf(0), STAKE + 1 ether);
        checkEntry(2, 1, operatorOf(1), STAKE + 2 ether);
    }

    function test_stake_added_just_before_a_seal_has_no_voting_weight_yet() public {
        registerAndSeal(2);
        skip(EPOCH_BLOCKS - ACTIVATION_DELAY + 1);
        topUp(0, 1_000 ether);
        skip(ACTIVATION_DELAY - 1);
        governance.sealOperatorSet();
        checkSet(2, 3, 2 * STAKE);
        assertEq(recordOf(0).stake, STAKE + 1_000 ether);
        sealLater();
        checkSet(3, 3, 2 * STAKE + 1_000 ether);
    }

    /// @dev Anyone may deposit, so small deposits must not delay a large one.
    function test_top_ups_in_every_block_do_not_delay_the_first_top_up() public {
        registerAndSeal(2);
        skip(EPOCH_BLOCKS - ACTIVATION_DELAY);
        topUp(0, 8 ether);
        for (uint256 i = 0; i < ACTIVATION_DELAY; ++i) {
            topUp(0, 1);
            skip(1);
        }
        governance.sealOperatorSet();
        checkSet(2, 3, 2 * STAKE + 8 ether);
        skip(ACTIVATION_DELAY);
        eject(1); // so that the next set can be sealed at once
        governance.sealOperatorSet();
        checkSet(3, 1, STAKE + 8 ether + 10);
    }

    function test_repeated_top_ups_activate_in_consecutive_batches() public {
        registerAndSeal(6);
        skip(EPOCH_BLOCKS);
        topUp(0, 1 ether);
        topUp(0, 2 ether);
        topUp(1, 16 ether);
        governance.sealOperatorSet();
        checkSet(2, 63, 6 * STAKE);
        skip(ACTIVATION_DELAY);
        topUp(0, 4 ether); // the first batches count by now
        checkTotalWithout(4, 5 * STAKE + 17 ether);
        checkTotalWithout(3, 4 * STAKE + 17 ether); // also in the set after the next one
        skip(ACTIVATION_DELAY);
        checkTotalWithout(2, 3 * STAKE + 19 ether);
        checkTotalWithout(1, 2 * STAKE + 3 ether);
        skip(3 * ACTIVATION_DELAY);
        topUp(0, 8 ether); // all others count
        checkTotalWithout(5, STAKE + 7 ether);
    }

    function test_operator_slashed_below_its_pending_stake_has_no_voting_weight() public {
        registerMany(2);
        activate();
        topUp(0, 100 ether);
        slash(0, 9_000, CASE);
        governance.sealOperatorSet();
        checkEntry(1, 0, operatorOf(0), 0);
        checkSet(1, 3, STAKE);
    }

    function test_pending_stake_of_a_departed_operator_does_not_affect_its_successor() public {
        registerMany(2);
        for (uint256 i = 0; i < 2; ++i) {
            topUp(0, 100 ether);
            topUp(1, 5 ether);
        }
        leaveAndComplete(0);
        register(2, STAKE);
        assertEq(recordOf(2).slot, 0);
        topUp(2, 7 ether);
        activateAndSeal();
        checkSet(1, 3, 2 * STAKE + 12 ether); // its neighbour's second batch is still waiting
    }

    function test_slashed_operator_has_less_weight_in_the_next_set() public {
        registerMany(2);
        slash(0, 1_000, CASE); // still waiting
        activateAndSeal();
        slash(1, 100, CASE);
        checkSet(1, 3, 2 * STAKE - 3.2 ether);
        sealLater();
        checkSet(2, 3, 2 * STAKE - 3.52 ether);
        checkEntry(2, 1, operatorOf(1), STAKE - 0.32 ether);
    }

    function test_stake_of_departed_operators_is_not_counted() public {
        registerAndSeal(4);
        jail(0);
        topUp(0, 1 ether); // jailed: part of no set
        vm.prank(address(center));
        governance.slash(operatorOf(0), 100, "jailed", false);
        deregister(1);
        slash(1, 100, "exiting");
        eject(2);
        governance.sealOperatorSet();
        checkSet(2, 8, STAKE);
        unjail(0);
        sealLater();
        checkSet(3, 9, 2 * STAKE + 0.67 ether); // 33 ether less 1 %
    }

    // ---- when

    function test_first_seal_on_a_new_chain_does_not_wait_for_an_epoch() public {
        vm.roll(0);
        register(0, STAKE);
        activate();
        assertLe(vm.getBlockNumber(), EPOCH_BLOCKS - 1);
        assertEq(governance.sealOperatorSet(), 1);
    }

    function test_sealOperatorSet_reverts_within_the_same_epoch() public {
        registerAndSeal(1);
        uint256 nextBlock = vm.getBlockNumber() + EPOCH_BLOCKS;
        register(1, STAKE); // a new operator does not allow an early seal
        topUp(0, 1 ether);
        slash(0, 100, CASE);
        vm.roll(nextBlock - 1);
        expectSealRefused(nextBlock);
        vm.roll(nextBlock);
        assertEq(governance.sealOperatorSet(), 2);
        assertEq(governance.sealedSet(2).sealedAt, nextBlock);
        expectSealRefused(nextBlock + EPOCH_BLOCKS);
    }

    function test_operator_departure_allows_one_immediate_seal() public {
        registerAndSeal(4);
        deregister(0);
        checkSealedAtOnceAndOnce();
        eject(1);
        checkSealedAtOnceAndOnce();
        jail(2);
        checkSealedAtOnceAndOnce();
    }

    function test_first_seal_reverts_without_active_operators() public {
        expectError(IAvsGovernance.NoOperators.selector);
        governance.sealOperatorSet();
        register(0, STAKE);
        activate();
        deregister(0);
        expectError(IAvsGovernance.NoOperators.selector);
        governance.sealOperatorSet();
        assertEq(governance.latestVersion(), 0);
    }

    function test_sealed_set_is_empty_after_all_operators_leave() public {
        registerAndSeal(1);
        deregister(0);
        governance.sealOperatorSet();
        checkSet(2, 0, 0);
        assertEq(
            governance.sealedSet(2).pointer.code,
            bytes.concat(hex"00", bytes5(uint40(vm.getBlockNumber())), new bytes(125)) // no operators, no stake, no keys
        );

        register(1, STAKE);
        sealLater();
        checkSet(3, 2, STAKE);
    }

    // ---- steps

    /// @dev After a departure, a set can be sealed at once.
    function checkTotalWithout(uint256 leaver, uint96 total) private {
        eject(leaver);
        assertEq(governance.sealedSet(governance.sealOperatorSet()).totalStake, total);
    }

    function checkSealedAtOnceAndOnce() private {
        governance.sealOperatorSet();
        expectSealRefused(vm.getBlockNumber() + EPOCH_BLOCKS);
    }

    function checkSet(uint32 version, uint128 occupied, uint96 totalStake) private view {
        SealedSet memory set = governance.sealedSet(version);
        assertEq(set.occupied, occupied);
        assertEq(set.totalStake, totalStake);
        uint256 count = 0;
        for (uint128 left = occupied; left != 0; left >>= 1) {
            count += left & 1;
        }
        assertEq(set.count, count);
    }

    function checkEntry(uint32 version, uint256 slot, address operator, uint96 stake) private view {
        (address sealedOperator, uint96 sealedStake) = OperatorSet.entryIn(governance.sealedSet(version).pointer, slot);
        assertEq(sealedOperator, operator);
        assertEq(sealedStake, stake);
    }
}
