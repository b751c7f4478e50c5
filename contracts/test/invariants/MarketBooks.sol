// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {
    Code,
    Evaluation,
    Outcome,
    Project,
    ProjectStatus,
    RewardStatus,
    Submission,
    SubmissionStatus
} from "../../src/types/Types.sol";
import {StakeBooks} from "./StakeBooks.sol";

/// @dev The reference model of projects, submissions, rewards and bonds. One call can finalize several submissions, and
///      `sync` records them in order.
abstract contract MarketBooks is StakeBooks {
    /// The approval that the current call posts, if any.
    struct Approval {
        uint256 projectId;
        uint32 index;
        bytes32 taskId;
        uint256 unearned;
        Evaluation evaluation;
    }

    Approval internal approval;

    function credit(address account, address money, uint256 amount) internal {
        credits[account][money] += amount;
    }

    /// @dev Record the changes to a project's submissions since the last call.
    function sync(uint256 id) internal {
        Book storage book = books[id];
        Project memory project = submissions.getProject(id);
        if (project.head < book.head) blame(2, "a final submission that is pending again");
        while (book.head < project.head) {
            uint32 index = book.head++;
            noteFinal(id, index);
        }
        if (book.head < book.count) {
            noteRenewal(id, book.head);
            noteOpening(id, book.head);
        }
        delete approval;
    }

    /// @dev Record the start of a prepaid task. Any earlier one got no verdict, so its fee goes to the treasury.
    function noteRenewal(uint256 id, uint32 index) private {
        Prepaid storage prepaid = prepaids[id][index];
        if (prepaid.unused == 0 || submissions.prepaidTasks(id, index) == prepaid.unused) return;
        if (vm.getBlockNumber() >= books[id].publishedUntil) blame(5, "a prepaid task after the project's end");
        if (prepaid.isRunning) credit(treasury, books[id].token, books[id].fee);
        prepaids[id][index] = Prepaid(prepaid.unused - 1, true);
        mark("prepaid task started");
    }

    /// @dev Only a prepaid task that got no verdict costs its fee. The contributor gets the others back.
    function notePrepaidEnd(uint256 id, uint32 index, address account, bool isEvaluated) private {
        Book storage book = books[id];
        Prepaid storage prepaid = prepaids[id][index];
        bool isCharged = !isEvaluated && book.status != ProjectStatus.SUSPENDED;
        if (prepaid.isRunning) credit(isCharged ? treasury : account, book.token, book.fee);
        credit(account, book.token, prepaid.unused * book.fee);
        delete prepaids[id][index];
    }

    function noteOpening(uint256 id, uint32 index) private {
        Submission memory submission = submissionAt(id, index);
        if (submission.status != SubmissionStatus.EVALUATING) return;
        bytes32 taskId = taskIdAt(id, index, submission.opening - 1);
        if (workNumbers[taskId] != 0) return;
        Book storage book = books[id];
        uint32 k = index == 0 ? 0 : book.evaluated++;
        if (submission.k != k) blame(9, "a task whose k was used before");
        uint32 version = center.getTask(taskId).setVersion;
        if (version != latest) blame(3, "a task of another set than the latest");
        works.push(Work(taskId, id, index, version, 0, 0, 0));
        workNumbers[taskId] = works.length;
        mark(submission.opening == 1 ? "opened" : "opened again");
    }

    function taskIdAt(uint256 id, uint32 index, uint8 opening) internal view returns (bytes32) {
        bytes32 typeHash = keccak256(
            "Task(uint256 chainId,address modelSubmission,uint256 projectId,uint32 submissionIndex,uint8 opening)"
        );
        return keccak256(abi.encode(typeHash, block.chainid, address(submissions), id, index, opening));
    }

    function noteFinal(uint256 id, uint32 index) private {
        Submission memory submission = submissionAt(id, index);
        Outcome outcome = submission.outcome;
        if (finals[id][index] != Outcome.NONE || outcome == Outcome.NONE) blame(2, "a submission that settled twice");
        finals[id][index] = outcome;
        mark(string.concat("outcome ", outcomeName(outcome)));
        Book storage book = books[id];
        bool isEvaluated = outcome >= Outcome.IMPROVED && outcome <= Outcome.EVALUATOR_FAILED;
        if (isEvaluated) {
            bool isCertified = approval.projectId == id && approval.index == index;
            if (!isCertified || outcome != expectedOutcome(id, index)) blame(3, "an outcome without its certificate");
            credit(treasury, book.token, approval.unearned); // what absent stake would have earned
        }
        if (index == 0) return noteBaseline(id, outcome, isEvaluated);
        notePrepaidEnd(id, index, submission.contributor, isEvaluated);
        if (outcome == Outcome.IMPROVED) notePromotion(id, index, submission.k);
        if (outcome == Outcome.EVALUATOR_FAILED) noteSuspension(id);
        address payer = payers[id][index];
        if (payer == address(0)) payer = submission.contributor;
        if ((outcome == Outcome.NOT_IMPROVED || outcome == Outcome.WORSE) && submission.k < book.undoneBelow) {
            book.budget -= book.fee;
            return credit(payer, book.token, book.bond);
        }
        if (!costsOneFee(id, index, outcome)) return noteBond(book, payer, outcome);
        credit(payer, book.token, book.bond - book.fee);
        if (outcome == Outcome.UNREVEALED) credit(treasury, book.token, book.fee);
    }

    /// @dev Return whether an exception to the table in `noteBond` applies.
    function costsOneFee(uint256 id, uint32 index, Outcome outcome) private returns (bool) {
        if (outcome == Outcome.UNREVEALED) return true; // the project is sealed, or nobody may have the gate's data
        if (outcome == Outcome.NOT_IMPROVED && isDeclined(id, index)) {
            mark("below the price");
            return true;
        }
        if (outcome == Outcome.WORSE && index < books[id].overtakenBelow) {
            mark("overtaken and worse");
            return true;
        }
        return gatedUntil[id] == 0 && (outcome == Outcome.WORSE || outcome == Outcome.INVALID);
    }

    function outcomeName(Outcome outcome) private pure returns (string memory) {
        if (outcome == Outcome.IMPROVED) return "IMPROVED";
        if (outcome == Outcome.NOT_IMPROVED) return "NOT_IMPROVED";
        if (outcome == Outcome.WORSE) return "WORSE";
        if (outcome == Outcome.INVALID) return "INVALID";
        if (outcome == Outcome.UNAVAILABLE) return "UNAVAILABLE";
        if (outcome == Outcome.EVALUATOR_FAILED) return "EVALUATOR_FAILED";
        if (outcome == Outcome.EXPIRED) return "EXPIRED";
        return outcome == Outcome.CANCELLED ? "CANCELLED" : "UNREVEALED";
    }

    function noteBaseline(uint256 id, Outcome outcome, bool isEvaluated) private {
        Book storage book = books[id];
        if (isEvaluated) book.budget -= book.fee;
        if (outcome == Outcome.NOT_IMPROVED) {
            book.status = ProjectStatus.OPEN;
            book.championScore = approval.evaluation.challengerScore;
            return mark("project opened");
        }
        book.status = ProjectStatus.CANCELLED;
        mark("project cancelled");
        noteEscrow(id);
    }

    function noteEscrow(uint256 id) internal {
        Book storage book = books[id];
        credit(book.owner, book.token, book.pool + book.budget);
        book.pool = 0;
        book.budget = 0;
    }

    function noteSuspension(uint256 id) internal {
        if (books[id].status != ProjectStatus.SUSPENDED) mark("project suspended");
        books[id].status = ProjectStatus.SUSPENDED;
    }

    /// @dev The rows of the outcome table in `docs/spec/protocol.md`.
    function noteBond(Book storage book, address account, Outcome outcome) private {
        bool isMiss = outcome == Outcome.NOT_IMPROVED;
        bool ownerPays =
            outcome == Outcome.IMPROVED || outcome == Outcome.EVALUATOR_FAILED || (isMiss && paysMisses(book));
        if (ownerPays) book.budget -= book.fee;
        if (ownerPays || outcome == Outcome.EXPIRED || outcome == Outcome.CANCELLED) {
            credit(account, book.token, book.bond);
        } else if (isMiss || outcome == Outcome.UNAVAILABLE) {
            credit(account, book.token, book.bond - book.fee);
        } else {
            credit(treasury, book.token, book.bond - book.fee);
        }
    }

    /// @dev Return whether the owner pays for a NOT_IMPROVED submission: it opted in, and paying shuts nobody out.
    function paysMisses(Book storage book) private view returns (bool) {
        uint256 feesForRewards = book.pool / book.maxReward * book.fee;
        bool isBudgetSpare = book.budget >= feesForRewards + book.fee;
        bool isQueueShort = book.count - book.head < submissions.limits().maxPending / 2;
        return book.ownerPaysMisses && isBudgetSpare && isQueueShort;
    }

    function notePromotion(uint256 id, uint32 index, uint32 k) private {
        Book storage book = books[id];
        Held storage held = helds[id][index];
        held.reward = expectedReward(book);
        held.k = k;
        held.until = vm.getBlockNumber() + KEY_BLOCKS;
        held.previousChampion = book.champion;
        held.previousScore = book.championScore;
        held.taskId = approval.taskId;
        held.status = RewardStatus.AWAITING_KEY;
        book.pool -= held.reward;
        book.rewardsPaid += held.reward;
        book.champion = index;
        book.overtakenBelow = book.count;
        book.championScore = approval.evaluation.challengerScore;
        if (!sales[id][index].isSecret) noteDisputePeriod(id, index);
    }

    function noteDisputePeriod(uint256 id, uint32 index) internal {
        Held storage held = helds[id][index];
        held.status = RewardStatus.WITHHELD;
        held.until = vm.getBlockNumber() + books[id].disputeBlocks;
        if (books[id].disputeBlocks == 0) noteReward(id, index);
    }

    /// @dev The reward, and the bond of a dispute that failed, become credits.
    function noteReward(uint256 id, uint32 index) internal {
        Held storage held = helds[id][index];
        address account = submissionAt(id, index).contributor;
        credit(account, books[id].token, held.reward);
        if (held.status == RewardStatus.DISPUTED) credit(account, COIN, DISPUTE_BOND);
        held.status = RewardStatus.NONE;
        held.reward = 0;
        mark("reward paid");
    }

    function noteOverturned(uint256 id, uint32 index) internal {
        Book storage book = books[id];
        Held storage held = helds[id][index];
        noteReturn(book, held);
        credit(held.disputer, COIN, DISPUTE_BOND);
        mark("overturned");
        if (book.status == ProjectStatus.SUSPENDED || book.evaluated != held.k + 1) return noteSuspension(id);
        noteRestoration(book, held);
    }

    function noteUndone(uint256 id, uint32 index) internal {
        Book storage book = books[id];
        Held storage held = helds[id][index];
        noteReturn(book, held);
        mark("win undone");
        if (sales[id][held.previousChampion].isSecret) return mark("win on an undone win");
        book.undoneBelow = book.evaluated;
        noteRestoration(book, held);
    }

    function noteReturn(Book storage book, Held storage held) private {
        book.pool += held.reward;
        book.rewardsPaid -= held.reward;
        held.status = RewardStatus.NONE;
        held.reward = 0;
    }

    function noteRestoration(Book storage book, Held storage held) private {
        book.champion = held.previousChampion;
        book.overtakenBelow = book.count;
        book.championScore = held.previousScore;
        mark("champion restored");
    }

    // ---- the expected effects of `approval`

    function expectedOutcome(uint256 id, uint32 index) private view returns (Outcome) {
        Evaluation storage evaluation = approval.evaluation;
        if (index != 0 && books[id].status == ProjectStatus.SUSPENDED) return Outcome.EVALUATOR_FAILED;
        if (evaluation.code == Code.INVALID) return Outcome.INVALID;
        if (evaluation.code == Code.UNAVAILABLE) return Outcome.UNAVAILABLE;
        if (evaluation.code == Code.EVALUATOR_FAILED) return Outcome.EVALUATOR_FAILED;
        if (index == 0) return Outcome.NOT_IMPROVED;
        int256 lower = evaluation.gainLowerBound;
        if (hasWon(id, index)) return isDeclined(id, index) ? Outcome.NOT_IMPROVED : Outcome.IMPROVED;
        if (lower >= books[id].minGain) return Outcome.NOT_IMPROVED;
        int256 upper = 2 * (int256(evaluation.challengerScore) - evaluation.championScore) - lower;
        return upper < -books[id].worseTolerance ? Outcome.WORSE : Outcome.NOT_IMPROVED;
    }

    /// @dev Return whether the verdict proves a gain against a champion whose win has not been undone.
    function hasWon(uint256 id, uint32 index) private view returns (bool) {
        Book storage book = books[id];
        return approval.evaluation.gainLowerBound >= book.minGain && submissionAt(id, index).k >= book.undoneBelow;
    }

    function isDeclined(uint256 id, uint32 index) private view returns (bool) {
        return hasWon(id, index) && books[id].isLinear && expectedReward(books[id]) < sales[id][index].price;
    }

    function expectedReward(Book storage book) private view returns (uint256 reward) {
        if (!book.isLinear) return book.maxReward;
        // forge-lint: disable-next-line(unsafe-typecast) An improvement's bound is positive.
        reward = book.rate * uint256(int256(approval.evaluation.gainLowerBound));
        if (reward > book.maxReward) reward = book.maxReward;
    }
}
