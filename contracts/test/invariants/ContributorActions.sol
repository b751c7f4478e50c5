// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {IModelSubmission} from "../../src/interfaces/IModelSubmission.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {OfferTerms, ProjectStatus, RewardStatus, Submission, SubmissionStatus} from "../../src/types/Types.sol";
import {OwnerActions} from "./OwnerActions.sol";

/// @dev Actions of contributors and disputers. When it is paid, one contributor reverts, one burns all gas and one
///      reenters.
abstract contract ContributorActions is OwnerActions {
    uint256 private constant FIRST_CONTRIBUTOR = 3; // of five in `accounts`

    uint256 private committedIn; // the action of the last commit
    uint256 private committedAt; // its block

    function actCommit(uint256 seed) external counted("commit") {
        commitTo(chance(seed, 4, 8) ? anyProject(seed) : openProject(seed), seed);
    }

    /// @dev Most contributors also try to offer or reveal at once.
    function commitTo(uint256 id, uint256 seed) internal {
        (uint32 index, address account) = tryCommit(id, seed);
        if (index == 0 || chance(seed, 2, 5)) return;
        if (chance(seed, 6, 3)) return offer(id, index, account, seed);
        if (!chance(seed, 3, 5)) wait(1);
        reveal(id, index, account);
    }

    /// @dev Commit to an open project and offer at once, as the client does. Return the project.
    function commitAndOffer(uint256 seed) internal returns (uint256 id) {
        id = openProject(seed);
        (uint32 index, address account) = tryCommit(id, seed);
        if (index != 0) offer(id, index, account, seed);
    }

    /// @dev Return the new submission and its contributor. The index is 0 if the commit was refused.
    function tryCommit(uint256 id, uint256 seed) private returns (uint32 index, address account) {
        Book storage book = books[id];
        account = accounts[draw(seed, 1, FIRST_CONTRIBUTOR, FIRST_CONTRIBUTOR + 4)];
        bytes memory call = abi.encodeCall(IModelSubmission.commit, (id, commitmentBy(account, id, seed)));
        uint256 value = fund(account, book.token, book.bond);
        (bool succeeded,) = attempt(account, address(submissions), value, call);
        if (!succeeded) {
            mark("commit refused");
            return (0, account);
        }
        if (!isExact(book.token)) blame(1, "a bond that was not paid");
        bool isOpen = book.status == ProjectStatus.OPEN && vm.getBlockNumber() < book.openUntil;
        if (!isOpen || administration.isPaused()) blame(5, "a commit that nobody asked for");
        (committedIn, committedAt) = (callCount, vm.getBlockNumber());
        index = book.count++;
        salts[id][index] = seed;
        paidIn[book.token] += book.bond;
        mark("committed");
    }

    /// @dev Commit with another account paying the author's bond, sometimes the project's sponsor.
    function actCommitFor(uint256 seed) external counted("commit for") {
        uint256 id = openProject(seed);
        Book storage book = books[id];
        address payer =
            chance(seed, 1, 2) ? informer : accounts[draw(seed, 2, FIRST_CONTRIBUTOR, FIRST_CONTRIBUTOR + 4)];
        bytes memory call = commitForCall(id, payer, seed);
        uint256 value = fund(payer, book.token, book.bond);
        (bool succeeded,) = attempt(payer, address(submissions), value, call);
        if (!succeeded) return mark("commit refused");
        (committedIn, committedAt) = (callCount, vm.getBlockNumber());
        uint32 index = book.count++;
        salts[id][index] = seed;
        payers[id][index] = payer;
        paidIn[book.token] += book.bond;
        mark("paid for");
        (succeeded,) = attempt(payer, address(submissions), fund(payer, book.token, book.bond), call);
        if (succeeded) blame(1, "a consent that served twice");
    }

    /// @dev Try to reveal some submissions of a project, including ones that are not the head.
    function actReveal(uint256 seed) external counted("reveal") {
        uint256 id = anyProject(seed);
        for (uint32 index = books[id].head; index < books[id].count; ++index) {
            if (chance(seed, index, 4)) continue; // some never reveal
            Submission memory submission = submissionAt(id, index);
            if (submission.status == SubmissionStatus.COMMITTED) reveal(id, index, submission.contributor);
        }
    }

    /// @dev Try to offer some submissions of a project, at any place in its queue.
    function actOffer(uint256 seed) external counted("offer") {
        uint256 id = anyProject(seed);
        for (uint32 index = books[id].head; index < books[id].count; ++index) {
            if (index != 0 && !chance(seed, index, 4)) offer(id, index, submissionAt(id, index).contributor, seed);
        }
    }

    /// @dev Try to forfeit an overtaken head, if there is one. Only its contributor may succeed.
    function actForfeit(uint256 seed) external counted("forfeit") {
        uint256 id = anyProject(seed);
        for (uint256 other = 1; other <= projectTotal(); ++other) {
            if (books[other].head < books[other].overtakenBelow) id = other;
        }
        uint32 head = books[id].head;
        if (head == books[id].count) return;
        Submission memory submission = submissionAt(id, head);
        address sender = chance(seed, 1, 6) ? books[id].owner : submission.contributor;
        bool isDue = sender == submission.contributor && submission.status == SubmissionStatus.COMMITTED
            && head < books[id].overtakenBelow;
        (bool succeeded,) =
            attempt(sender, address(submissions), 0, abi.encodeCall(IModelSubmission.forfeit, (id, head)));
        if (succeeded != isDue) blame(5, "forfeiting a submission");
        if (!succeeded) return;
        sync(id);
        mark("forfeited");
    }

    function actExtend(uint256 seed) external counted("extend") {
        uint256 id = anyProject(seed);
        // forge-lint: disable-next-line(unsafe-typecast) A few tasks.
        extend(id, books[id].head + (chance(seed, 1, 4) ? 1 : 0), uint8(draw(seed, 2, 1, 3)));
    }

    function actDispute(uint256 seed) external counted("dispute") {
        RewardStatus status = chance(seed, 2, 6) ? RewardStatus.AWAITING_KEY : RewardStatus.WITHHELD;
        (uint256 id, uint32 index) = anyHeld(seed, status);
        if (id == 0) return;
        Held storage held = helds[id][index];
        address account = chance(seed, 1, 3) ? contributor : informer; // perhaps of its own reward
        bytes memory call = abi.encodeCall(IAttestationCenter.dispute, (held.taskId));
        (bool succeeded,) = attempt(account, address(center), DISPUTE_BOND, call);
        bool isDue = status == RewardStatus.WITHHELD && vm.getBlockNumber() < held.until;
        if (succeeded != isDue) blame(5, "disputing a reward");
        if (!succeeded) return;
        paidIn[COIN] += DISPUTE_BOND;
        held.status = RewardStatus.DISPUTED;
        held.disputer = account;
        uint256 ruledUntil = vm.getBlockNumber() + RESOLVE_BLOCKS;
        if (ruledUntil > held.until) held.until = ruledUntil;
        mark("disputed");
    }

    // ---- steps

    function extend(uint256 id, uint32 index, uint8 tasks) internal {
        Book storage book = books[id];
        uint256 amount = tasks * book.fee;
        bytes memory call = abi.encodeCall(IModelSubmission.extend, (id, index, tasks));
        bool isOpenToAll = gatedUntil[id] != 0 || index == 0 || index >= book.count;
        address sender = isOpenToAll ? outsider : submissionAt(id, index).contributor;
        (bool succeeded,) = attempt(sender, address(submissions), fund(sender, book.token, amount), call);
        bool isDue = index != 0 && index < book.count && vm.getBlockNumber() < book.publishedUntil;
        if (succeeded != (isDue && isExact(book.token))) blame(5, "prepaying tasks");
        if (!succeeded) return;
        prepaids[id][index].unused += tasks;
        paidIn[book.token] += amount;
        mark("extended");
    }

    /// @dev Invariant 8: a reveal succeeds if and only if it opens the task. A pause, a lack of funds or a lack of
    ///      operators therefore never makes a model public without an evaluation.
    function reveal(uint256 id, uint32 index, address account) internal {
        Book storage book = books[id];
        bool isSameCall = committedIn == callCount;
        if (!isSameCall && committedAt == vm.getBlockNumber()) wait(1); // forge can run several calls as one transaction
        bool isNext = index == book.head && !(isSameCall && committedAt == vm.getBlockNumber());
        bool canPay = book.pool >= book.maxReward && book.budget >= book.fee;
        bool hasData = gatedUntil[id] == 0 || gatekeeper.isOpen(id);
        bool isLive = book.status != ProjectStatus.SUSPENDED && !sales[id][book.champion].isSecret;
        bool isDue = isNext && canPay && hasData && isLive && center.canOpen();
        bool isAuthor = account == author;
        bytes memory call = isAuthor ? revealForCall(id, index) : revealCall(id, index);
        (bool succeeded,) = attempt(isAuthor ? outsider : account, address(submissions), 0, call);
        if (succeeded != isDue) blame(8, "revealing a submission");
        if (!succeeded) return mark("reveal refused");
        mark("revealed");
        sync(id);
        if (!isRunning(id)) blame(8, "a model that became public for nothing");
    }

    /// @dev Invariant 8: neither a pause nor a lack of funds or operators blocks an offer.
    function offer(uint256 id, uint32 index, address account, uint256 seed) private {
        OfferTerms memory terms = drawTerms(id, index, seed);
        bool isDue = gatedUntil[id] == 0 && submissionAt(id, index).status == SubmissionStatus.COMMITTED;
        bool isAuthor = account == author;
        bytes memory call = offerCall(id, index, terms, isAuthor);
        (bool succeeded,) = attempt(isAuthor ? outsider : account, address(submissions), 0, call);
        if (succeeded != isDue) blame(8, "offering a submission");
        if (!succeeded) return;
        sales[id][index] = Sale(terms.price, true);
        mark(index == books[id].head ? "offered at the head" : "offered in the queue");
        sync(id);
    }

    /// @dev The limit is never below the rewards so far, but later wins often exceed it.
    function drawTerms(uint256 id, uint32 index, uint256 seed) private view returns (OfferTerms memory) {
        uint256 price = chance(seed, 7, 2) ? 0 : draw(seed, 8, 1, books[id].maxReward + 1);
        uint256 room = chance(seed, 9, 2) ? 0 : draw(seed, 10, 0, 4 * books[id].maxReward);
        uint96 paidLimit = SafeCast.toUint96(books[id].rewardsPaid + room);
        return OfferTerms(SafeCast.toUint96(price), paidLimit, sha256(abi.encode(keyOf(id, index))));
    }

    /// @dev Encode an `offer` call, or an `offerFor` call with the author's signature.
    function offerCall(uint256 id, uint32 index, OfferTerms memory terms, bool isAuthor)
        private
        view
        returns (bytes memory)
    {
        uint256 salt = salts[id][index];
        if (!isAuthor) return abi.encodeCall(IModelSubmission.offer, (id, index, cidOf(salt), bytes32(salt), terms));
        bytes memory consent = signOffer(commitmentBy(author, id, salt), terms);
        return abi.encodeCall(IModelSubmission.offerFor, (id, index, cidOf(salt), bytes32(salt), terms, consent));
    }

    function signOffer(bytes32 commitment, OfferTerms memory terms) private view returns (bytes memory) {
        return signEcdsa(AUTHOR_KEY, Digests.offerDigest(separatorOf(address(submissions)), commitment, terms));
    }

    function commitForCall(uint256 id, address payer, uint256 salt) private view returns (bytes memory) {
        bytes32 commitment = commitmentBy(author, id, salt);
        bytes32 digest = Digests.entryDigest(separatorOf(address(submissions)), commitment, payer);
        bytes memory consent = signEcdsa(AUTHOR_KEY, digest);
        return abi.encodeCall(IModelSubmission.commitFor, (id, commitment, author, consent));
    }

    function revealCall(uint256 id, uint32 index) private view returns (bytes memory) {
        uint256 salt = salts[id][index];
        return abi.encodeCall(IModelSubmission.reveal, (id, index, cidOf(salt), bytes32(salt)));
    }

    /// @dev Encode a `revealFor` call with the author's signature.
    function revealForCall(uint256 id, uint32 index) private view returns (bytes memory) {
        uint256 salt = salts[id][index];
        bytes32 separator = separatorOf(address(submissions));
        bytes32 digest = Digests.revealDigest(separator, commitmentBy(author, id, salt), index);
        bytes memory consent = signEcdsa(AUTHOR_KEY, digest);
        return abi.encodeCall(IModelSubmission.revealFor, (id, index, cidOf(salt), bytes32(salt), consent));
    }

    // ---- choices

    /// @dev A project that takes commits, if there is one.
    function openProject(uint256 seed) private view returns (uint256 id) {
        uint256 count = projectTotal();
        uint256 start = draw(seed, 5, 0, count - 1);
        for (uint256 i = 0; i < count; ++i) {
            id = 1 + (start + i) % count;
            bool isOpen = books[id].status == ProjectStatus.OPEN && vm.getBlockNumber() < books[id].openUntil;
            if (isOpen && isExact(books[id].token)) return id;
        }
    }

    function commitmentBy(address account, uint256 id, uint256 salt) private view returns (bytes32) {
        return Digests.commitment(block.chainid, address(submissions), id, account, cidOf(salt), bytes32(salt));
    }

    function cidOf(uint256 salt) private pure returns (string memory) {
        return salt % 2 == 0 ? BETTER_CID : BEST_CID;
    }

    /// @dev A submission whose reward has this status; id 0 if there is none.
    function anyHeld(uint256 seed, RewardStatus status) internal view returns (uint256, uint32) {
        uint256 count = projectTotal();
        for (uint256 i = 0; i < count; ++i) {
            uint256 id = 1 + (seed % count + i) % count;
            uint32 head = books[id].head;
            for (uint32 n = 1; n < head; ++n) {
                uint32 index = chance(seed, 101, 2) ? n : head - n;
                if (helds[id][index].status == status) return (id, index);
            }
        }
        return (0, 0);
    }
}
