// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {Center} from "../../types/Center.sol";
import {SealedSet, Task, TaskRequest, TaskStatus} from "../../types/Types.sol";
import {Attempts} from "./Attempts.sol";

/// @title Storage and state transitions of tasks in AttestationCenter.
library Tasks {
    /// @dev The value of `Task.settlement` that marks an unsettled task as certified UNFINISHED. `Task` has no space
    ///      for another field, and a separate storage word would make every expiry more expensive.
    uint32 private constant UNFINISHED = 1;

    /// @notice Store a new task that uses the given version of the operator set.
    function open(Center storage self, TaskRequest calldata request, uint32 version) internal {
        if (self.tasks[request.taskId].status != TaskStatus.NONE) {
            revert IAttestationCenter.TaskAlreadyExists(request.taskId);
        }
        Task memory task = Task({
            status: TaskStatus.OPEN,
            attempt: 0,
            maxAttempts: request.maxAttempts,
            quorumBps: request.quorumBps,
            attemptBlocks: request.attemptBlocks,
            attemptOffset: 0,
            setVersion: version,
            seedBlock: uint48(block.number) + request.seedDelay,
            projectId: request.projectId,
            submissionIndex: request.submissionIndex,
            settlement: 0,
            inputRoot: request.inputRoot
        });
        self.tasks[request.taskId] = task;
        emit IAttestationCenter.TaskOpened(
            request.taskId,
            request.projectId,
            request.submissionIndex,
            request.opening,
            request.inputRoot,
            request.k,
            request.championIndex,
            version,
            task.seedBlock,
            Attempts.deadlineOf(task)
        );
    }

    /// @notice Return whether a sealed set has enough operators and stake for a new task.
    /// @dev A set without stake is unusable, because a rejection would then need no stake at all.
    function canUse(Center storage self, SealedSet memory set) internal view returns (bool) {
        return set.count >= self.minOperators && set.totalStake != 0;
    }

    /// @notice Mark the task as SETTLED, and store the number of its settlement.
    function close(Center storage self, bytes32 taskId, uint32 settlement) internal {
        Task storage task = self.tasks[taskId];
        task.status = TaskStatus.SETTLED;
        task.settlement = settlement;
    }

    /// @notice Mark an open task to end as UNFINISHED, unless it is settled before its deadline.
    function noteUnfinished(Center storage self, bytes32 taskId) internal {
        self.tasks[taskId].settlement = UNFINISHED;
    }

    /// @notice End `attempt`, and start the next attempt in this block.
    function endAttempt(Center storage self, bytes32 taskId, uint8 attempt) internal {
        Task storage task = self.tasks[taskId];
        task.attempt = attempt + 1; // reverts above 255: an evaluation cannot name a later attempt
        task.attemptOffset = SafeCast.toUint16(block.number - task.seedBlock);
    }

    /// @notice Mark a task as EXPIRED and return it. Reverts before its deadline.
    function expire(Center storage self, bytes32 taskId) internal returns (Task memory task) {
        task = self.tasks[taskId];
        if (task.status != TaskStatus.OPEN) revert IAttestationCenter.TaskNotOpen(taskId);
        uint64 deadline = Attempts.deadlineOf(task);
        if (block.number < deadline) revert IAttestationCenter.DeadlineNotPassed(deadline);
        self.tasks[taskId].status = TaskStatus.EXPIRED;
    }

    // ---- views

    /// @notice Return whether a task that is not settled was certified as UNFINISHED.
    function isUnfinished(Task memory task) internal pure returns (bool) {
        return task.settlement == UNFINISHED;
    }

    function requireTask(Center storage self, bytes32 taskId) internal view returns (Task memory task) {
        task = self.tasks[taskId];
        if (task.status == TaskStatus.NONE) revert IAttestationCenter.UnknownTask(taskId);
    }

    function requireSettled(Center storage self, bytes32 taskId) internal view returns (Task memory task) {
        task = self.tasks[taskId];
        if (task.status != TaskStatus.SETTLED) revert IAttestationCenter.TaskNotSettled(taskId);
    }
}
