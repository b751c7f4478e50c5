// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../src/interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Roles} from "../../src/libraries/Roles.sol";
import {Offence, OperatorStatus} from "../../src/types/Types.sol";
import {CenterTest} from "../support/CenterTest.sol";
import {RecordingMarket} from "../support/RecordingMarket.sol";

/// @dev A signer of an overturned verdict loses 20 % of 32 ether, and the disputer's reward.
contract AttestationCenterDisputesTest is CenterTest {
    uint96 private constant SLASHED = 6.4 ether + INFORMER_REWARD;
    bytes32 private constant REASON = "OVERTURNED";
    address private disputer = makeAddress("disputer");

    // ---- dispute

    function test_dispute_forwards_the_bond_and_emits_an_event() public {
        bytes32 taskId = settleBy(7, 3);
        vm.expectEmit(address(center));
        emit IAttestationCenter.TaskDisputed(taskId, disputer);
        dispute(taskId);
        RecordingMarket.Dispute memory found = market.disputes()[0];
        assertEq(found.place.projectId, 1);
        assertEq(found.place.index, 7);
        assertEq(found.disputer, disputer);
        assertEq(found.bond, 3 ether);
        assertEq(address(market).balance, 3 ether);
        assertEq(address(center).balance + address(avsLogic).balance, 0);
    }

    function test_dispute_works_while_paused() public {
        bytes32 taskId = settleBy(1, ALL);
        pause();
        dispute(taskId);
        assertEq(market.disputes().length, 1);
    }

    function test_dispute_rejected_by_the_market_reverts_and_keeps_no_bond() public {
        bytes32 taskId = settleBy(1, ALL);
        market.refuse();
        vm.deal(disputer, 3 ether);
        vm.prank(disputer);
        vm.expectRevert(RecordingMarket.Refused.selector);
        center.dispute{value: 3 ether}(taskId);
        assertEq(disputer.balance, 3 ether);
    }

    function test_dispute_reverts_for_an_unsettled_task() public {
        bytes32 open = openAndStart(1);
        bytes32 expired = openAndStart(2);
        bytes32 unknown = keccak256("unknown");
        expectTaskNotSettled(open);
        center.dispute(open);
        expire(expired);
        expectTaskNotSettled(expired);
        center.dispute(expired);
        expectTaskNotSettled(unknown);
        center.dispute(unknown);
    }

    // ---- resolve

    function test_overturned_verdict_slashes_only_its_signers() public {
        bytes32 taskId = settleBy(7, 5);
        dispute(taskId);
        vm.expectEmit(address(center));
        emit IAttestationCenter.DisputeResolved(taskId, true);
        for (uint256 index = 0; index < 3; index += 2) {
            vm.expectEmit(address(governance));
            emit IAvsGovernance.OperatorSlashed(operatorOf(index), caseOf(taskId), SLASHED, STAKE - SLASHED);
        }
        resolve(taskId, true);

        assertEq(market.resolutions()[0].place.projectId, 1);
        assertEq(market.resolutions()[0].place.index, 7);
        assertTrue(market.resolutions()[0].isOverturned, "overturned");
        checkStakes(STAKE - SLASHED, STAKE, STAKE - SLASHED);
        assertEq(governance.creditOf(disputer), INFORMER_REWARD); // regardless of the amount slashed
        assertEq(governance.creditOf(treasury), 2 * SLASHED - INFORMER_REWARD);
        assertEq(governance.pot(), 0);
        for (uint256 index = 0; index < 3; ++index) {
            bool isActive = governance.getOperator(operatorOf(index)).status == OperatorStatus.ACTIVE;
            assertTrue(isActive, "nobody is jailed");
        }
    }

    /// @dev The contract cannot tell who controls the disputer's account. It may be the dishonest signers themselves.
    function test_signers_disputing_from_another_account_lose_their_full_slash() public {
        bytes32 taskId = settleBy(1, ALL);
        dispute(taskId);
        resolve(taskId, true);
        assertLe(3 * STAKE / 5, governance.creditOf(treasury));
        uint256 left = governance.creditOf(disputer);
        for (uint256 index = 0; index < 3; ++index) {
            left += stakeOf(index);
        }
        assertLe(left, 3 * (STAKE - STAKE / 5));
    }

    function test_disputer_reward_is_limited_to_the_available_stake() public {
        bytes32 taskId = settleBy(1, 3);
        vm.startPrank(address(center));
        governance.slash(operatorOf(0), 9_999, "all but 0.0032 ether", false);
        governance.slash(operatorOf(1), 9_999, "all but 0.0032 ether", false);
        vm.stopPrank();
        dispute(taskId);
        resolve(taskId, true);
        assertEq(governance.creditOf(disputer), 0.0064 ether);
        assertEq(governance.creditOf(treasury), 0);
    }

    function test_signer_disputing_its_own_verdict_gets_no_reward() public {
        address[2] memory selves = [ownerOf(operatorOf(0)), operatorOf(1)];
        for (uint32 i = 0; i < 2; ++i) {
            bytes32 taskId = settleBy(i, ALL);
            disputer = selves[i];
            dispute(taskId);
            uint256 treasurys = governance.creditOf(treasury);
            resolve(taskId, true);
            assertLe(treasurys + 1, governance.creditOf(treasury));
            assertEq(governance.creditOf(disputer), 0);
            vm.roll(vm.getBlockNumber() + 2 * (EPOCH_BLOCKS + 1));
        }
    }

    function test_resolve_slashes_the_signers_of_the_disputed_task_not_of_a_later_one() public {
        bytes32 taskId = settleBy(1, 3);
        settleBy(2, 6);
        dispute(taskId);
        resolve(taskId, true);
        checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE);
    }

    function test_resolving_twice_slashes_once() public {
        bytes32 taskId = settleBy(1, ALL);
        dispute(taskId);
        resolve(taskId, true);
        vm.recordLogs();
        resolve(taskId, true); // the real market refuses
        assertEq(vm.getRecordedLogs().length, 1); // DisputeResolved alone
        checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE - SLASHED);
        assertEq(governance.pot(), 0);
        assertEq(governance.creditOf(disputer), INFORMER_REWARD);
    }

    /// @dev Attack: a dishonest resolver rules at the end of an epoch, and again at the start of the next one.
    function test_resolve_slashes_each_signer_once_within_epochBlocks() public {
        bytes32[4] memory tasks = [settleBy(1, 3), settleBy(2, 3), settleBy(3, ALL), settleBy(4, 3)];
        uint256 next = 3 * (EPOCH_BLOCKS + 1); // the first block of an epoch
        uint256[4] memory blocks = [next - 1, next, next + EPOCH_BLOCKS, next + EPOCH_BLOCKS + 1];
        for (uint256 i = 0; i < 4; ++i) {
            vm.roll(blocks[i]);
            dispute(tasks[i]);
            resolve(tasks[i], true);
            assertTrue(market.resolutions()[i].isOverturned, "each ruling counts");
            if (i < 2) checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE);
            if (i == 2) checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE - SLASHED); // operator 2 is new
        }
        uint256 twice = STAKE - SLASHED - (STAKE - SLASHED) / 5 - INFORMER_REWARD;
        checkStakes(twice, twice, STAKE - SLASHED);
    }

    /// @dev Rulings against a slot's previous operator do not affect the next one.
    function test_new_operator_in_a_reused_slot_is_neither_slashed_nor_made_immune() public {
        bytes32 taskId = settleBy(1, ALL);
        deregister(0);
        governance.sealOperatorSet();
        vm.roll(vm.getBlockNumber() + UNBONDING_BLOCKS);
        governance.releaseSlot(operatorOf(0));
        register(3, STAKE);
        assertEq(governance.getOperator(operatorOf(3)).slot, 0);
        dispute(taskId);
        resolve(taskId, true);
        assertEq(stakeOf(3), STAKE);

        activateAndSeal();
        vm.prank(address(center));
        assertEq(
            governance.slashAll(Offence("another case", 3, 1, 100, true, disputer), treasury),
            0.32 ether + INFORMER_REWARD
        );
    }

    function test_resolve_slashes_a_signer_that_has_left() public {
        bytes32 taskId = settleBy(1, ALL);
        deregister(0);
        governance.sealOperatorSet();
        vm.roll(vm.getBlockNumber() + UNBONDING_BLOCKS - 1);
        dispute(taskId);
        resolve(taskId, true);
        checkStakes(STAKE - SLASHED, STAKE - SLASHED, STAKE - SLASHED);
    }

    function test_upheld_verdict_slashes_nobody() public {
        bytes32 taskId = settleBy(1, ALL);
        dispute(taskId);
        vm.expectEmit(address(center));
        emit IAttestationCenter.DisputeResolved(taskId, false);
        resolve(taskId, false);
        assertFalse(market.resolutions()[0].isOverturned, "upheld");
        checkStakes(STAKE, STAKE, STAKE);
        assertEq(governance.creditOf(disputer), 0);
    }

    function test_resolve_works_while_paused() public {
        bytes32 taskId = settleBy(1, ALL);
        dispute(taskId);
        pause();
        resolve(taskId, true);
        assertEq(market.resolutions().length, 1);
    }

    function test_only_the_resolver_can_resolve() public {
        bytes32 taskId = settleBy(1, ALL);
        dispute(taskId);
        address[3] memory others = [timelock, operatorOf(0), disputer];
        for (uint256 i = 0; i < 3; ++i) {
            vm.prank(others[i]);
            vm.expectRevert(abi.encodeWithSelector(IAdministration.MissingRole.selector, others[i], Roles.RESOLVER));
            center.resolve(taskId, true);
        }
    }

    function test_resolve_reverts_for_an_unsettled_task() public {
        bytes32 open = openAndStart(1);
        bytes32 expired = openAndStart(2);
        expire(expired);
        bytes32[3] memory tasks = [open, expired, keccak256("unknown")];
        for (uint256 i = 0; i < 3; ++i) {
            vm.prank(resolver);
            expectTaskNotSettled(tasks[i]);
            center.resolve(tasks[i], true);
        }
    }

    function test_resolution_rejected_by_the_market_slashes_nobody() public {
        bytes32 taskId = settleBy(1, ALL);
        dispute(taskId);
        market.refuse();
        vm.prank(resolver);
        vm.expectRevert(RecordingMarket.Refused.selector);
        center.resolve(taskId, true);
        checkStakes(STAKE, STAKE, STAKE);
    }

    // ---- steps

    function dispute(bytes32 taskId) private {
        vm.deal(disputer, 3 ether);
        vm.prank(disputer);
        center.dispute{value: 3 ether}(taskId);
    }

    function resolve(bytes32 taskId, bool isOverturned) private {
        vm.prank(resolver);
        center.resolve(taskId, isOverturned);
    }

    function caseOf(bytes32 taskId) private pure returns (bytes32) {
        return keccak256(abi.encode(REASON, taskId));
    }
}
