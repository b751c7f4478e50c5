// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {Certificate, CertifiedTask, Code, Evaluation, Task, TaskInfo, TaskStatus} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {OperatorActions} from "./OperatorActions.sol";

/// @dev Actions of aggregators: certificates with every verdict, signed by all or some operators, and invalid ones.
abstract contract CertificateActions is OperatorActions {
    uint256 private constant HASH_WINDOW = 256; // blocks whose headers can be proven without EIP-2935

    TaskInfo private lastInfo;
    Certificate private lastCertificate;
    uint256 private lastKey;

    /// @dev Post an approval by all or some operators, sometimes for an attempt that has ended.
    function actApprove(uint256 seed) external counted("approve") {
        (Post memory post, bool isReady) = draft(seed);
        if (!isReady) return;
        post.approved = true;
        post.bitmap = chance(seed, 20, 2) ? seals[post.version].occupied : randomSlots(seed, post.version, 5);
        submit(post, post.bitmap, true);
    }

    /// @dev Offer a model, and approve scores for its project's running task. Separate actions rarely add up to a sealed
    ///      win, without which no key is published and no win is undone.
    function actSell(uint256 seed) external counted("sell") {
        uint256 id = commitAndOffer(seed);
        if (!isRunning(id)) return;
        (Post memory post, bool isReady) = draftFor(runningTaskOf(id), seed);
        if (!isReady) return;
        post.evaluation.code = Code.VALID;
        post.approved = true;
        post.bitmap = seals[post.version].occupied;
        submit(post, post.bitmap, true);
    }

    /// @dev Post a rejection by some operators, or by all except the performer. More than the quorum slashes the
    ///      performer.
    function actReject(uint256 seed) external counted("reject") {
        (Post memory post, bool isReady) = draft(seed);
        if (!isReady) return;
        useAttempt(post, center.effectiveAttempt(post.taskId));
        uint128 others = seals[post.version].occupied & ~bit(post.performerSlot);
        post.bitmap = chance(seed, 20, 2) ? others : others & randomSlots(seed, post.version, 2);
        submit(post, post.bitmap, true);
    }

    /// @dev Each operator votes once. The rejecters post first, then the approvers.
    function actSplitVote(uint256 seed) external counted("split vote") {
        (Post memory post, bool isReady) = draft(seed);
        if (!isReady) return;
        useAttempt(post, center.effectiveAttempt(post.taskId));
        uint128 occupied = seals[post.version].occupied;
        post.bitmap = chance(seed, 21, 3)
            ? bit(slotNumbered(post.version, seed % seals[post.version].count))
            : randomSlots(seed, post.version, 3);
        submit(post, post.bitmap, true);
        post.bitmap = occupied & ~post.bitmap;
        post.approved = true;
        submit(post, post.bitmap, true);
        mark("split vote");
    }

    /// @dev Post a forged certificate, whose bitmap includes an operator that did not sign or an empty slot.
    function actForge(uint256 seed) external counted("forge") {
        (Post memory post, bool isReady) = draft(seed);
        if (!isReady) return;
        uint128 occupied = seals[post.version].occupied;
        post.approved = true;
        post.bitmap = occupied;
        uint128 signers = occupied & ~bit(slotNumbered(post.version, seed % seals[post.version].count));
        if (chance(seed, 22, 2)) {
            signers = occupied;
            post.bitmap = occupied | bit(127);
        }
        if (submit(post, signers, false)) blame(3, "a vote that was not signed counted");
        mark("forged");
    }

    /// @dev Invariant 2: replaying an accepted certificate reverts.
    function actReplay(uint256) external counted("replay") {
        if (lastCertificate.bitmap == 0) return;
        bytes memory call = abi.encodeCall(IAttestationCenter.submitTask, (lastInfo, lastCertificate));
        (bool succeeded,) = attempt(signerOf[lastKey], address(center), 0, call);
        if (succeeded) blame(2, "a certificate that counted twice");
        mark("replayed");
    }

    // ---- steps

    /// @dev Post a certificate that `signers` signed, and check that it is accepted if the rules require that.
    function submit(Post memory post, uint128 signers, bool isHonest) internal returns (bool succeeded) {
        if (post.bitmap == 0) return false;
        TaskInfo memory info = infoOf(post.evaluation);
        Certificate memory certificate = certificateOf(post, signers);
        bytes memory call = abi.encodeCall(IAttestationCenter.submitTask, (info, certificate));
        if (callCount % 4 == 0) {
            CertifiedTask[] memory tasks = new CertifiedTask[](1);
            tasks[0] = CertifiedTask(info, certificate);
            call = abi.encodeCall(IAttestationCenter.submitTasks, (tasks, certificate.signature));
        }
        bool isDue = isHonest && mustSucceed(post);
        uint256 poster = keyAt[post.version][post.posterSlot];
        (succeeded,) = attempt(signerOf[poster], address(center), 0, call);
        if (!succeeded && isDue) blame(5, "a correct certificate was refused");
        if (!succeeded) return false;
        if (!post.approved) {
            noteRejection(post);
            return true;
        }
        noteApproval(post);
        lastInfo = info;
        lastCertificate = certificate;
        lastKey = poster;
    }

    function certificateOf(Post memory post, uint128 signers) private returns (Certificate memory certificate) {
        certificate.bitmap = post.bitmap;
        certificate.approved = post.approved;
        certificate.posterSlot = post.posterSlot;
        certificate.signature = voteOf(post.version, signers, post.evaluation, post.approved);
        certificate.performerSignature = signEcdsa(
            signingSecret(keyAt[post.version][post.performerSlot]),
            Digests.evaluationDigest(separatorOf(address(center)), post.evaluation)
        );
        certificate.header = headerIfNeeded(post.taskId);
    }

    /// @dev Return the signers' aggregate signature of a vote.
    function voteOf(uint256 version, uint128 signers, Evaluation memory evaluation, bool approved)
        internal
        view
        returns (bytes memory)
    {
        uint256 secret = 0;
        for (uint256 slot = 0; slot < SEATS; ++slot) {
            if (signers & bit(slot) == 0) continue;
            secret = addmod(secret, blsSecret(seatAt[version][slot]), BlsSigner.ORDER);
        }
        return BlsSigner.signVote(secret, voteDigestOf(evaluation, approved));
    }

    /// @dev The seed block's header, if the seed is not fixed and the block's hash is at hand.
    function headerIfNeeded(bytes32 taskId) internal returns (bytes memory) {
        if (center.seedOf(taskId) != 0) return "";
        makeHeader(taskOf(taskId).seedBlock);
        return headerFor(taskId);
    }

    function useAttempt(Post memory post, uint8 number) internal view {
        uint256 performer = addmod(uint256(seedFor(post.taskId)), number, seals[post.version].count);
        post.performerSlot = slotNumbered(post.version, performer);
        post.evaluation.attempt = number;
        post.evaluation.performer = signerOf[keyAt[post.version][post.performerSlot]];
    }

    // ---- choices

    /// @dev Draft an evaluation of a running task, advancing the chain to its first attempt if necessary.
    function draft(uint256 seed) internal returns (Post memory post, bool isReady) {
        (bytes32 taskId, bool isFound) = anyRunning(seed);
        if (isFound) return draftFor(taskId, seed);
    }

    function draftFor(bytes32 taskId, uint256 seed) internal returns (Post memory post, bool isReady) {
        post.taskId = taskId;
        Task memory task = taskOf(post.taskId);
        waitUntil(task.seedBlock + 1);
        if (vm.getBlockNumber() >= deadlineOf(post.taskId) || !hasSeed(post.taskId)) return (post, false);
        (post.projectId, post.index, post.version) = (task.projectId, task.submissionIndex, task.setVersion);
        post.evaluation = randomEvaluation(seed, post.taskId);
        // forge-lint: disable-next-line(unsafe-typecast) At most the effective attempt.
        useAttempt(post, uint8(draw(seed, 23, 0, center.effectiveAttempt(post.taskId))));
        uint256 turn = (vm.getBlockNumber() / turnBlocks) % seals[post.version].count;
        bool isInTurn = !chance(seed, 24, 3);
        post.posterSlot = slotNumbered(post.version, isInTurn ? turn : seed % seals[post.version].count);
        post.hasTurn = post.posterSlot == slotNumbered(post.version, turn);
        return (post, true);
    }

    function hasSeed(bytes32 taskId) internal view returns (bool) {
        return center.seedOf(taskId) != 0 || vm.getBlockNumber() <= taskOf(taskId).seedBlock + HASH_WINDOW;
    }

    function mustSucceed(Post memory post) private view returns (bool) {
        if (administration.isPaused() || taskOf(post.taskId).status != TaskStatus.OPEN) return false;
        uint256 signed = stakeOf(post.version, post.bitmap) * BPS;
        uint256 total = seals[post.version].total;
        uint256 quorumBps = books[post.projectId].quorumBps;
        if (post.approved) return signed > total * quorumBps;
        bool isEffective = post.evaluation.attempt == center.effectiveAttempt(post.taskId);
        return isEffective && signed >= total * (BPS - quorumBps);
    }

    /// @dev The task of a running head, if there is one.
    function anyRunning(uint256 seed) internal view returns (bytes32, bool) {
        uint256 count = projectTotal();
        uint256 start = draw(seed, 25, 0, count - 1);
        for (uint256 i = 0; i < count; ++i) {
            uint256 id = 1 + (start + i) % count;
            if (isRunning(id)) return (runningTaskOf(id), true);
        }
        return (0, false);
    }

    function runningTaskOf(uint256 id) private view returns (bytes32) {
        return taskIdAt(id, books[id].head, submissionAt(id, books[id].head).opening - 1);
    }

    /// @dev Generate an evaluation that is usually VALID, and an improvement in a third of the cases.
    function randomEvaluation(uint256 seed, bytes32 taskId) internal view returns (Evaluation memory evaluation) {
        Task memory task = taskOf(taskId);
        evaluation.taskId = taskId;
        evaluation.inputHash = Digests.inputHash(task.inputRoot, seedFor(taskId));
        evaluation.reportHash = Digests.reportHash(REPORT_CID);
        uint256 drawn = draw(seed, 26, 0, task.submissionIndex == 0 ? 60 : 24);
        evaluation.code = Code.VALID;
        if (drawn < 2) evaluation.code = Code.INVALID;
        else if (drawn < 4) evaluation.code = Code.UNAVAILABLE;
        else if (drawn == 4) evaluation.code = Code.EVALUATOR_FAILED;
        evaluation.championScore = int64(int256(draw(seed, 27, 0, 1_000_000)));
        int256 gain = int256(draw(seed, 28, 0, 60_000)) - 20_000;
        evaluation.challengerScore = int64(evaluation.championScore + gain);
        evaluation.gainLowerBound = int64(gain - int256(draw(seed, 29, 0, 10_000)));
    }

    /// @dev Pick each occupied slot with probability (n − 1) / n.
    function randomSlots(uint256 seed, uint256 version, uint256 n) internal view returns (uint128 slots) {
        for (uint256 slot = 0; slot < SEATS; ++slot) {
            if (seals[version].occupied & bit(slot) != 0 && !chance(seed, 1_000 + slot, n)) slots |= bit(slot);
        }
    }
}
