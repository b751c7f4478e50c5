// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {CertifiedTask, Evaluation, SignedVote} from "../../src/types/Types.sol";
import {AttestationFixture} from "./AttestationFixture.sol";
import {BlsSigner} from "./BlsSigner.sol";

/// @dev Three operators of equal stake: two are enough to approve and to reject.
abstract contract CenterTest is AttestationFixture {
    uint128 internal constant ALL = 7;
    /// The slots 0, 2, 3 and 5 of a set with gaps.
    uint128 internal constant GAPPED = 45;

    function setUp() public virtual {
        deployWithOperators(3);
    }

    // ---- other sets

    function deployWithStakes(uint96 first, uint96 second, uint96 third) internal {
        deploy();
        register(0, first);
        register(1, second);
        register(2, third);
        activateAndSeal();
    }

    /// @dev Six operators, of which 1 and 4 have left: tasks use version 2, with the slots `GAPPED`.
    function deployWithGaps() internal {
        deployWithOperators(6);
        deregister(1);
        deregister(4);
        governance.sealOperatorSet();
        assertEq(governance.sealedSet(2).occupied, GAPPED);
    }

    function setParameters(IAttestationCenter.Parameters memory next) internal {
        vm.prank(timelock);
        center.setParameters(next);
    }

    // ---- tasks

    function settleBy(uint32 submissionIndex, uint128 bitmap) internal returns (bytes32 taskId) {
        taskId = openAndStart(submissionIndex);
        decide(taskId, 0, bitmap, true);
    }

    function submit(uint256 poster, Evaluation memory evaluation, uint128 bitmap, bool approved) internal {
        submitAs(poster, infoOf(evaluation), certify(evaluation, bitmap, approved));
    }

    function expire(bytes32 taskId) internal {
        vm.roll(deadlineOf(taskId));
        center.expireTask(taskId);
    }

    /// @dev Go to the start of the next turn of the operator with this number among the occupied slots.
    function goToTurn(uint256 number, uint256 count) internal {
        uint256 turn = vm.getBlockNumber() / TURN_BLOCKS + 1;
        while (turn % count != number) ++turn;
        vm.roll(turn * TURN_BLOCKS);
    }

    /// @dev Build approvals of two tasks by the same signers, and the sum of their signatures.
    function certifyBoth(bytes32[2] memory taskIds, uint128 bitmap)
        internal
        view
        returns (CertifiedTask[] memory tasks, bytes memory signature)
    {
        tasks = new CertifiedTask[](2);
        for (uint256 i = 0; i < 2; ++i) {
            Evaluation memory evaluation = evaluationOf(taskIds[i], 0);
            tasks[i] = CertifiedTask(infoOf(evaluation), certify(evaluation, bitmap, true));
        }
        signature = BlsSigner.addG2(tasks[0].certificate.signature, tasks[1].certificate.signature);
    }

    function voteOf(Evaluation memory evaluation, bool approved, uint128 bitmap)
        internal
        view
        returns (SignedVote memory)
    {
        bytes memory signature = BlsSigner.signVote(secretOf(bitmap), voteDigestOf(evaluation, approved));
        return SignedVote(evaluation, approved, bitmap, signature);
    }

    function stakeOf(uint256 index) internal view returns (uint256) {
        return governance.getOperator(operatorOf(index)).stake;
    }

    // ---- expectations

    function expectTaskNotOpen(bytes32 taskId) internal {
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.TaskNotOpen.selector, taskId));
    }

    function expectTaskNotSettled(bytes32 taskId) internal {
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.TaskNotSettled.selector, taskId));
    }

    function checkStakes(uint256 first, uint256 second, uint256 third) internal view {
        assertEq(stakeOf(0), first);
        assertEq(stakeOf(1), second);
        assertEq(stakeOf(2), third);
    }
}
