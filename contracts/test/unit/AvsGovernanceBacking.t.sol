// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {IStakeSource} from "../../src/interfaces/IStakeSource.sol";
import {OperatorSet} from "../../src/libraries/operators/OperatorSet.sol";
import {Backing} from "../../src/types/Types.sol";
import {FakeStakeSource} from "../support/FakeStakeSource.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev External stake: four operators have the minimum stake, and one owner has 100 ether at the stake source.
contract AvsGovernanceBackingTest is GovernanceTest {
    uint96 private constant ELSEWHERE = 100 ether;
    uint96 private constant HERE = 4 * MIN_STAKE;
    FakeStakeSource private source;

    function setUp() public override {
        super.setUp();
        source = new FakeStakeSource();
        vm.prank(timelock);
        vm.expectEmit(address(governance));
        emit IAvsGovernance.StakeSourceChanged(address(source));
        governance.setStakeSource(source);
        for (uint256 i = 0; i < 4; ++i) {
            register(i, MIN_STAKE);
        }
        source.set(ownerAt(3), ELSEWHERE);
        activate();
    }

    function test_setStakeSource_reverts_for_unauthorized_callers() public {
        expectMissingRole(guardian, "PARAMETERS_ROLE");
        vm.prank(guardian);
        governance.setStakeSource(IStakeSource(address(0)));
    }

    // ---- votes

    function test_backing_counts_when_read_again_after_the_delay() public {
        back(3);
        assertEq(read(3), 0);
        skip(ACTIVATION_DELAY - 1);
        assertEq(read(3), 0); // another read does not restart the delay
        skip(1);
        checkNextTotal(HERE); // nobody has read it
        vm.expectEmit(address(governance));
        emit IAvsGovernance.BackingRead(operatorOf(3), ELSEWHERE);
        assertEq(read(3), ELSEWHERE);
        checkNextTotal(HERE + ELSEWHERE);
        assertEq(recordOf(3).stake, MIN_STAKE);
        Backing[] memory backings = governance.backings();
        assertEq(backings.length, 4); // up to the last slot that has one
        assertEq(backings[3].account, ownerAt(3));
        assertEq(backings[3].votes, ELSEWHERE);
    }

    function test_backing_present_at_only_one_reading_never_counts() public {
        back(3);
        read(3);
        source.set(ownerAt(3), 0);
        skip(ACTIVATION_DELAY);
        assertEq(read(3), 0);
        source.set(ownerAt(3), ELSEWHERE);
        assertEq(read(3), 0);
    }

    function test_lowest_backing_read_during_the_delay_counts() public {
        back(3);
        read(3);
        source.set(ownerAt(3), ELSEWHERE - 1);
        read(3);
        source.set(ownerAt(3), ELSEWHERE + 1);
        skip(ACTIVATION_DELAY);
        assertEq(read(3), ELSEWHERE - 1);
    }

    function test_backing_increase_counts_after_the_delay() public {
        backFully(3);
        source.set(ownerAt(3), 2 * ELSEWHERE);
        read(3);
        skip(ACTIVATION_DELAY);
        assertEq(read(3), 2 * ELSEWHERE);
    }

    function test_backing_decrease_counts_immediately() public {
        backFully(3);
        source.set(ownerAt(3), 1 ether);
        assertEq(read(3), 1 ether);
        checkNextTotal(HERE + 1 ether);
    }

    function test_backing_from_the_owner_of_two_operators_counts_once() public {
        backFully(3);
        give(2, ownerAt(3));
        expectBackingFixed(ownerAt(3), 2);
        assertEq(read(2), 0);
        checkNextTotal(HERE + ELSEWHERE);
    }

    /// @dev Attack: an operator signs a false verdict, and moves its external stake to another operator before the
    ///      ruling.
    function test_backing_cannot_be_moved_to_escape_a_slash() public {
        backFully(3);
        expectBackingFixed(ownerAt(3), 3);
        give(3, ownerAt(2)); // perhaps another account of the same owner
        expectBackingFixed(ownerAt(2), 3);
        vm.prank(address(center));
        governance.slash(operatorOf(3), 1_000, CASE, false);
        governance.slashBacking(operatorOf(3), CASE);
        assertEq(source.stakeOf(ownerAt(3)), ELSEWHERE * 9 / 10);
    }

    function test_account_can_back_another_operator_after_the_first_exits() public {
        backFully(3);
        deregister(3);
        governance.sealOperatorSet();
        skip(UNBONDING_BLOCKS);
        complete(3);
        give(2, ownerAt(3));
        vm.prank(ownerAt(3));
        governance.backOperator(operatorOf(2));
        read(2);
        skip(ACTIVATION_DELAY);
        assertEq(read(2), ELSEWHERE);

        register(4, MIN_STAKE);
        assertEq(recordOf(4).slot, 3);
        back(4); // nor is the slot taken
    }

    function test_backing_is_capped_so_that_the_total_stake_fits() public {
        jail(1);
        topUp(1, 1 ether); // this deposit reduces the headroom once
        unjail(1);
        source.set(ownerAt(2), type(uint96).max);
        source.set(ownerAt(3), type(uint96).max);
        back(2);
        read(2);
        backFully(3);
        read(2);
        checkNextTotal(type(uint96).max);
    }

    /// @dev An operator can withdraw its external stake and seal in one transaction, before anybody reads the change.
    function test_backing_lost_after_a_seal_allows_an_early_seal() public {
        backFully(3);
        checkNextTotal(HERE + ELSEWHERE);
        read(3);
        expectSealRefused(vm.getBlockNumber() + EPOCH_BLOCKS);
        source.set(ownerAt(3), 0);
        read(3);
        governance.sealOperatorSet();
        assertEq(governance.sealedSet(2).totalStake, HERE);
    }

    function test_small_losses_allow_an_early_seal_only_once_they_add_up_to_one_percent() public {
        backFully(3);
        checkNextTotal(HERE + ELSEWHERE);
        uint96 onePercent = (recordOf(3).stake + ELSEWHERE) / 100;
        uint96[3] memory losses = [1, onePercent / 2, onePercent - 1];
        for (uint256 i = 0; i < losses.length; ++i) {
            source.set(ownerAt(3), ELSEWHERE - losses[i]);
            read(3);
            expectSealRefused(vm.getBlockNumber() + EPOCH_BLOCKS);
        }
        source.set(ownerAt(3), ELSEWHERE - onePercent);
        read(3);
        assertEq(governance.sealOperatorSet(), 2);
    }

    function test_backOperator_reverts_for_a_non_owner_or_a_leaving_operator() public {
        expectNotOwner(address(this));
        governance.backOperator(operatorOf(3));
        deregister(3);
        vm.prank(ownerAt(3));
        expectNotActive(3);
        governance.backOperator(operatorOf(3));
        expectNotActive(3);
        governance.readBacking(operatorOf(3));
    }

    // ---- slashes

    function test_slashed_backing_loses_votes_at_once_and_stake_on_collection() public {
        backFully(3);
        vm.prank(address(center));
        vm.expectEmit(address(governance));
        emit IAvsGovernance.BackingSlashed(operatorOf(3), ownerAt(3), CASE, 1_000);
        governance.slash(operatorOf(3), 1_000, CASE, false);
        source.setBroken(true);
        vm.expectRevert(FakeStakeSource.Broken.selector);
        governance.slashBacking(operatorOf(3), CASE);

        source.setBroken(false);
        governance.slashBacking(operatorOf(3), CASE);
        assertEq(source.stakeOf(ownerAt(3)), ELSEWHERE * 9 / 10);
        assertEq(read(3), ELSEWHERE * 9 / 10);
        vm.expectRevert(IAvsGovernance.NothingToCollect.selector);
        governance.slashBacking(operatorOf(3), CASE);
        checkBalance(); // external stake is not part of the contract's balance
    }

    function test_voting_weight_cannot_grow_until_a_slash_is_collected() public {
        backFully(3);
        slash(3, 1_000, CASE);
        source.set(ownerAt(3), 2 * ELSEWHERE);
        read(3);
        skip(ACTIVATION_DELAY);
        assertEq(read(3), ELSEWHERE * 9 / 10);

        governance.slashBacking(operatorOf(3), CASE);
        read(3);
        skip(ACTIVATION_DELAY);
        assertEq(read(3), 2 * ELSEWHERE * 9 / 10);
    }

    function test_withdrawn_backing_loses_its_votes_despite_an_uncollected_slash() public {
        backFully(3);
        slash(3, 1_000, CASE);
        source.set(ownerAt(3), 1 ether);
        assertEq(read(3), 1 ether);
    }

    function test_jailed_operator_with_backing_has_no_votes_in_the_next_set() public {
        source.set(ownerAt(2), ELSEWHERE);
        backFully(2);
        jail(2);
        uint32 version = governance.sealOperatorSet();
        (, uint96 votes) = OperatorSet.entryIn(governance.sealedSet(version).pointer, 2);
        assertEq(votes, 0);
    }

    /// @dev A slash discards an increase that was read before it.
    function test_slash_restarts_the_delay_of_a_pending_backing_increase() public {
        backFully(3);
        source.set(ownerAt(3), 2 * ELSEWHERE);
        read(3);
        vm.prank(address(center));
        governance.slash(operatorOf(3), 1_000, CASE, false);
        governance.slashBacking(operatorOf(3), CASE);
        skip(ACTIVATION_DELAY);
        assertEq(read(3), ELSEWHERE * 9 / 10);
    }

    // ---- a source that fails

    function test_broken_stake_source_keeps_the_last_value_and_lets_everyone_leave() public {
        backFully(3);
        source.setBroken(true);
        vm.expectRevert(FakeStakeSource.Broken.selector);
        governance.readBacking(operatorOf(3));
        assertEq(read(2), 0); // it has no backing, so the source is not called
        checkNextTotal(HERE + ELSEWHERE);
        for (uint256 i = 0; i < 4; ++i) {
            deregister(i);
        }
        governance.sealOperatorSet();
        skip(UNBONDING_BLOCKS);
        for (uint256 i = 0; i < 4; ++i) {
            complete(i);
        }
        assertEq(destination().balance, HERE);
    }

    function test_backing_from_a_removed_source_ends_at_the_next_reading() public {
        backFully(3);
        vm.prank(timelock);
        governance.setStakeSource(IStakeSource(address(0)));
        assertEq(read(3), 0);
        checkNextTotal(HERE);
    }

    // ---- steps

    function back(uint256 index) private {
        vm.prank(ownerAt(index));
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorBacked(operatorOf(index), ownerAt(index));
        governance.backOperator(operatorOf(index));
    }

    function give(uint256 index, address to) private {
        vm.prank(ownerAt(index));
        governance.transferOwner(operatorOf(index), to);
        acceptBy(to, index);
    }

    function expectBackingFixed(address owner, uint256 index) private {
        vm.prank(owner);
        vm.expectRevert(IAvsGovernance.BackingFixed.selector);
        governance.backOperator(operatorOf(index));
    }

    function backFully(uint256 index) private {
        back(index);
        read(index);
        skip(ACTIVATION_DELAY);
        read(index);
    }

    function read(uint256 index) private returns (uint96) {
        return governance.readBacking(operatorOf(index));
    }

    function checkNextTotal(uint256 expected) private {
        if (governance.latestVersion() != 0) skip(EPOCH_BLOCKS);
        assertEq(governance.sealedSet(governance.sealOperatorSet()).totalStake, expected);
    }
}
