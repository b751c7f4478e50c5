// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Code, Evaluation, Operator, OperatorStatus, TaskRequest} from "../../src/types/Types.sol";
import {CenterTest} from "../support/CenterTest.sol";

/// @dev Performers whose evaluation more than the quorum rejected, and what becomes of their slash. The slash of 1 % of
///      32 ether is 0.32 ether; the attesters' half of the fee is 0.05 ether.
contract AttestationCenterGuiltTest is CenterTest {
    uint96 private constant SLASHED = 0.32 ether;
    bytes32 private constant REASON = "GUILTY";
    uint96 private constant HALF_FEE = 0.05 ether;

    // ---- when the performer is slashed

    function test_performer_rejected_by_a_quorum_is_slashed_but_stays_active() public {
        bytes32 taskId = openAndStart(1);
        address performer = evaluationOf(taskId, 0).performer;
        vm.expectEmit(address(governance));
        emit IAvsGovernance.OperatorSlashed(performer, caseOf(taskId), SLASHED, STAKE - SLASHED);
        vm.expectEmit(address(center));
        emit IAttestationCenter.PerformerGuilty(taskId, 0, performer, SLASHED);
        decide(taskId, 0, 6, false);

        Operator memory operator = governance.getOperator(performer);
        assertTrue(operator.status == OperatorStatus.ACTIVE, "active");
        assertEq(operator.stake, STAKE - SLASHED);
    }

    function test_rejected_UNAVAILABLE_or_EVALUATOR_FAILED_code_is_never_slashed() public {
        bytes32 taskId = openAndStart(1);
        rejectWithCode(taskId, 0, Code.UNAVAILABLE);
        rejectWithCode(taskId, 1, Code.EVALUATOR_FAILED);
        checkAllInnocent();
    }

    function test_rejected_VALID_or_INVALID_code_is_slashed() public {
        bytes32 taskId = openAndStart(1);
        rejectWithCode(taskId, 0, Code.VALID);
        rejectWithCode(taskId, 1, Code.INVALID);
        assertEq(stakeOf(performerIndex(taskId, 0)), STAKE - SLASHED);
        assertEq(stakeOf(performerIndex(taskId, 1)), STAKE - SLASHED);
    }

    function test_performer_rejected_by_exactly_66_percent_is_not_guilty() public {
        deployWithStakes(66 ether, 17 ether, 17 ether);
        decide(openAndStart(1), 0, 1, false);
        assertEq(center.settlementCount(), 0);
    }

    function test_performer_rejected_by_more_than_66_percent_is_guilty() public {
        deployWithStakes(66 ether, 17 ether, 17 ether - 1);
        decide(openAndStart(1), 0, 1, false);
        assertEq(center.settlementCount(), 1);
    }

    function test_guilt_is_decided_by_the_quorum_of_the_task() public {
        TaskRequest memory request = requestOf(1);
        request.quorumBps = 6_667;
        market.open(center, request);
        goToStart(request.taskId);
        decide(request.taskId, 0, 3, false); // two thirds: enough to reject, but not to slash
        assertEq(center.settlementCount(), 0);
    }

    // ---- rate limits

    function test_performer_guilty_twice_in_one_task_is_slashed_once() public {
        bytes32 taskId = openAndStart(1);
        for (uint8 attempt = 0; attempt < 3; ++attempt) {
            decide(taskId, attempt, ALL, false);
        }
        assertEq(center.settlementCount(), 3); // each performer once

        vm.recordLogs();
        decide(taskId, 3, ALL, false); // the performer of attempt 0 again
        assertEq(vm.getRecordedLogs().length, 1); // TaskRejected alone
        assertEq(center.settlementCount(), 3);
        for (uint256 index = 0; index < 3; ++index) {
            assertEq(stakeOf(index), STAKE - SLASHED);
        }
    }

    function test_performer_guilty_in_two_tasks_two_epochs_apart_is_slashed_twice() public {
        bytes32 first = openAndStart(1);
        uint256 culprit = performerIndex(first, 0);
        decide(first, 0, ALL, false);
        vm.roll(vm.getBlockNumber() + 2 * (EPOCH_BLOCKS + 1));
        bytes32 second = openAndStart(2);
        uint8 attempt = 0;
        while (performerIndex(second, attempt) != culprit) ++attempt;
        if (attempt != 0) vm.roll(taskOf(second).seedBlock + uint256(attempt) * ATTEMPT_BLOCKS);
        decide(second, attempt, ALL, false);
        assertEq(stakeOf(culprit), STAKE - SLASHED - (STAKE - SLASHED) / 100);
    }

    // ---- where the slash goes

    function test_rejecters_get_up_to_half_of_a_fee_paid_in_the_stake_token() public {
        decide(openAndStart(1), 0, 6, false); // two thirds of the stake
        assertEq(governance.creditOf(treasury), SLASHED - HALF_FEE * 2 / 3);
        assertEq(governance.pot(), HALF_FEE * 2 / 3);
        expectClaim(1, HALF_FEE / 3);
        expectClaim(2, HALF_FEE / 3);
        assertEq(governance.pot(), 1); // both shares were rounded down
        assertEq(market.payments().length, 0);
    }

    function test_rejecters_share_the_slash_if_it_is_less_than_half_of_the_fee() public {
        market.setFee(3 * SLASHED);
        decide(openAndStart(1), 0, ALL, false);
        assertEq(governance.creditOf(treasury), SLASHED - SLASHED * 2 / 3);
        expectClaim(1, SLASHED / 3);
        expectClaim(2, SLASHED / 3);
        assertLe(governance.pot(), 1);
    }

    function test_rejecter_reward_is_based_on_the_full_slash_if_it_equals_half_the_fee() public {
        market.setFee(2 * SLASHED);
        decide(openAndStart(1), 0, 6, false);
        assertEq(governance.pot(), uint256(SLASHED) * 2 / 3);
    }

    function test_treasury_gets_two_more_units_if_half_the_fee_is_three_below_the_slash() public {
        market.setFee(2 * SLASHED - 5); // half of it is rounded down
        decide(openAndStart(1), 0, 6, false);
        assertEq(governance.pot(), uint256(SLASHED - 3) * 2 / 3);
    }

    function test_performer_rejecting_its_own_evaluation_gets_none_of_its_slash() public {
        bytes32 taskId = openAndStart(1);
        assertEq(performerIndex(taskId, 0), 0);
        decide(taskId, 0, ALL, false);
        assertEq(governance.creditOf(treasury), SLASHED - HALF_FEE * 2 / 3);
        expectClaim(1, HALF_FEE / 3);
        center.claim(operatorOf(0), 1);
        assertEq(governance.creditOf(receiverOf(0)), 0);
    }

    function test_rejecters_share_half_of_the_slash_if_the_fee_is_in_another_token() public {
        market.setFeeToken(makeAddress("token"));
        decide(openAndStart(1), 0, 6, false);
        assertEq(governance.creditOf(treasury), SLASHED - SLASHED / 2 * 2 / 3);
        expectClaim(1, SLASHED / 2 / 3);
        expectClaim(2, SLASHED / 2 / 3);
    }

    function test_rejecter_reward_is_capped_at_the_uint88_maximum() public {
        uint96 huge = 2 * 10 ** 28;
        deployWithStakes(huge, huge, huge);
        IAttestationCenter.Parameters memory next = defaultParameters();
        next.guiltySlashBps = 500;
        setParameters(next);
        market.setFeeToken(makeAddress("token"));
        decide(openAndStart(1), 0, ALL, false);
        assertEq(governance.creditOf(treasury), huge / 20 - uint256(type(uint88).max) * 2 / 3);
        expectClaim(1, type(uint88).max / 3);
    }

    function test_rejecters_are_rewarded_in_proportion_to_their_stake() public {
        deployWithStakes(20 ether, 30 ether, 50 ether);
        bytes32 taskId = openAndStart(1);
        assertEq(performerIndex(taskId, 0), 0);
        decide(taskId, 0, ALL, false);
        assertEq(governance.creditOf(treasury), 0.2 ether - HALF_FEE * 80 / 100);
        expectClaim(1, HALF_FEE * 30 / 100);
        expectClaim(2, HALF_FEE * 50 / 100);
        assertEq(governance.pot(), 0);
    }

    /// @dev `Settlement.value` holds an amount for a rejection, and must not be decoded as the slots of an approval.
    function test_reward_amount_is_not_misread_as_a_performer_slot() public {
        market.setFee(2_000_000); // half of this fee would decode as a performer in slot 0
        decide(openAndStart(1), 0, 6, false);
        center.claim(operatorOf(0), 1);
        assertEq(governance.creditOf(receiverOf(0)), 0);
        expectClaim(1, 333_333);
    }

    function test_zero_slash_rate_records_no_settlement() public {
        IAttestationCenter.Parameters memory next = defaultParameters();
        next.guiltySlashBps = 0;
        setParameters(next);
        bytes32 taskId = openAndStart(1);
        decide(taskId, 0, ALL, false);
        assertEq(center.settlementCount(), 0);
        assertEq(governance.pot(), 0);
    }

    // ---- steps

    function rejectWithCode(bytes32 taskId, uint8 attempt, Code code) private {
        Evaluation memory evaluation = evaluationOf(taskId, attempt);
        evaluation.code = code;
        submit(0, evaluation, ALL, false);
    }

    function caseOf(bytes32 taskId) private pure returns (bytes32) {
        return keccak256(abi.encode(REASON, taskId));
    }

    function checkAllInnocent() private view {
        assertEq(governance.pot(), 0);
        assertEq(center.settlementCount(), 0);
        for (uint256 index = 0; index < 3; ++index) {
            assertTrue(governance.getOperator(operatorOf(index)).status == OperatorStatus.ACTIVE, "active");
            assertEq(stakeOf(index), STAKE);
        }
    }

    function expectClaim(uint256 index, uint256 amount) private {
        vm.expectEmit(address(governance));
        emit IAvsGovernance.StakeCredited(receiverOf(index), amount);
        center.claim(operatorOf(index), 1);
        assertEq(governance.creditOf(receiverOf(index)), amount);
    }
}
