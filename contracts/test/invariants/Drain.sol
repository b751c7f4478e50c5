// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {OperatorStatus, ProjectStatus, RewardStatus} from "../../src/types/Types.sol";
import {MoodyToken} from "../support/FakeTokens.sol";
import {OrderChecks} from "./OrderChecks.sol";

/// @dev Checks that all funds can be recovered from any state. Operators, project owners and the resolver stop acting,
///      and the guardian pauses whenever it can. Timeouts and public calls must turn all funds into credits. In half of
///      the runs the operators leave first, so that no task can open. In the others, tasks still open and expire.
abstract contract Drain is OrderChecks {
    uint256 private constant STEPS = 400; // enough for any queue, even across a few pauses
    uint256 private constant AT_ONCE = 16;

    function drain() external {
        token.setMood(MoodyToken.Mood.HONEST, 0);
        if (vm.getBlockNumber() % 2 == 0) drainStakes();
        for (uint256 id = 1; id <= projectTotal(); ++id) {
            undoSecretWins(id);
            emptyQueue(id);
        }
        for (uint256 id = 1; id <= projectTotal(); ++id) {
            releaseAll(id);
            bool isOpen = books[id].status == ProjectStatus.OPEN || books[id].status == ProjectStatus.SUSPENDED;
            if (!isOpen) continue;
            waitUntil(books[id].openUntil);
            tryClose(id, outsider);
        }
        for (uint256 id = 1; id <= projectTotal(); ++id) {
            if (books[id].status != ProjectStatus.CLOSED || books[id].pool + books[id].budget == 0) continue;
            waitUntil(books[id].openUntil + submissions.ESCROW_GRACE());
            tryWithdrawEscrow(id, outsider);
        }
        for (uint256 index = 0; index < SEATS; ++index) {
            if (canClaim(index, dues.length)) claim(index, dues.length);
        }
        drainStakes();
        payAll();
        checkDrained();
    }

    function undoSecretWins(uint256 id) private {
        for (uint32 index = 1; index < books[id].head; ++index) {
            if (helds[id][index].status != RewardStatus.AWAITING_KEY) continue;
            waitUntil(helds[id][index].until);
            pauseAgain();
            undoWin(id, index);
        }
    }

    function emptyQueue(uint256 id) private {
        for (uint256 i = 0; books[id].head < books[id].count; ++i) {
            if (i == STEPS) return blame(5, "a queue that does not empty");
            pauseAgain();
            advance(id, AT_ONCE);
            if (!isRunning(id)) {
                wait(OPEN_TIMEOUT + 1);
                continue;
            }
            bytes32 taskId = taskIdAt(id, books[id].head, submissionAt(id, books[id].head).opening - 1);
            waitUntil(deadlineOf(taskId));
            expire(workNumbers[taskId] - 1);
        }
    }

    function releaseAll(uint256 id) private {
        for (uint32 index = 1; index < books[id].head; ++index) {
            if (helds[id][index].status == RewardStatus.NONE) continue;
            waitUntil(helds[id][index].until);
            release(id, index);
        }
    }

    /// @dev Withdraw all stake. The owners only deregister, and public calls do the rest.
    function drainStakes() private {
        for (uint256 index = 0; index < SEATS; ++index) {
            if (isIn(index)) leaveSet(index);
        }
        if (isSealDue) sealSet();
        wait(UNBONDING_BLOCKS);
        for (uint256 index = 0; index < SEATS; ++index) {
            if (isLeaving(index)) releaseSeat(index);
        }
    }

    /// @dev Pay out all credits. An account that cannot receive a payment withdraws to another address.
    function payAll() private {
        pauseAgain();
        for (uint256 i = 0; i < accounts.length; ++i) {
            address account = accounts[i];
            if (stakeCredits[account] != 0) withdrawStake(account);
            for (uint256 j = 0; j < monies.length; ++j) {
                if (credits[account][monies[j]] != 0) withdrawFor(account, monies[j]);
                if (credits[account][monies[j]] != 0) withdraw(account, monies[j], elsewhere);
            }
        }
    }

    function pauseAgain() private {
        if (canPause()) pauseByGuardian();
    }

    /// @dev Check that only rounding dust remains: less than one unit per signer.
    function checkDrained() private view {
        checkAll();
        for (uint256 id = 1; id <= projectTotal(); ++id) {
            bool isOver = books[id].status == ProjectStatus.CLOSED || books[id].status == ProjectStatus.CANCELLED;
            require(isOver, "5: a project that stays open");
        }
        uint256 limit = dues.length * SEATS;
        for (uint256 j = 0; j < monies.length; ++j) {
            require(feesDue[monies[j]] == 0, "5: a fee that nobody can claim");
            require(balanceIn(monies[j], address(submissions)) == dust[monies[j]], "5: money that stays");
            require(dust[monies[j]] < limit + 1, "5: more than the remainders of divisions");
        }
        for (uint256 index = 0; index < SEATS; ++index) {
            OperatorStatus status = seats[index].status;
            require(status == OperatorStatus.NONE || status == OperatorStatus.EXITED, "5: an operator that stays");
        }
        require(address(governance).balance == 0 && pot == 0, "5: stake that stays");
    }
}
