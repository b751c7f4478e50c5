// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../interfaces/IModelSubmission.sol";
import {ProjectStatus, RewardRule, Submission, TaskFunds, WithheldReward} from "./Types.sol";

// Storage layout of ModelSubmission. New storage words dominate a transaction's gas, so fields are packed tightly.

/// The complete storage of ModelSubmission. Projects are numbered from 1.
struct Market {
    IModelSubmission.Limits limits;
    uint256 projectCount;
    Ledger escrow;
    mapping(uint256 projectId => ProjectEntry) entries;
    mapping(bytes32 digest => bool) usedSignatures; // Entry digests only: a Reveal or an Offer moves no funds
    mapping(address account => uint256) nonces; // of signed withdrawals
}

/// The amounts that ModelSubmission owes, and the tokens that it accepts.
struct Ledger {
    mapping(address token => uint256) owed;
    mapping(address account => mapping(address token => uint256)) credits;
    mapping(uint16 number => TokenTerms) tokens; // number 0 is ETH
    mapping(address token => uint16) numbers;
    uint16 tokenCount;
    bool areDepositsStopped;
    mapping(address token => uint96) prizeCaps; // zero means no cap
}

/// The stored form of a project. `Project` in `Types.sol` explains the fields. The owner, the creation block and
/// `termsHash` are stored in the baseline submission, as `contributor`, `since` and `content`. Fields that are used
/// together share a word: with FIXED rewards, a settlement writes only the first two words. Only the other rules use
/// the last word.
struct ProjectRecord {
    uint96 poolFree;
    uint96 budgetFree;
    int32 championScore;
    int32 minGain;
    //
    ProjectStatus status;
    RewardRule rewardRule;
    uint16 tokenId;
    uint32 head;
    uint40 headSince;
    uint32 championIndex;
    uint96 maxReward;
    uint24 disputeBlocks;
    //
    uint96 bond;
    uint96 fee;
    int32 worseTolerance;
    bool ownerPaysMisses;
    uint16 attemptBlocks;
    bool hasExtras; // if false, skip the lookups of gate, sponsor, extensions and third-party payers
    //
    uint96 rewardRate;
    uint32 submissionCount;
    uint32 evaluated;
    uint40 openUntil;
    uint16 revealBlocks;
    uint16 seedDelay;
    uint16 quorumBps;
    uint8 maxAttempts;
    //
    uint96 rewardsPaid;
    int64 baselineScore;
}

/// A project with its submissions. Submissions become final in order, so the pending ones are exactly those from
/// `project.head` (the front of the queue) on.
struct ProjectEntry {
    ProjectRecord project;
    mapping(uint32 index => Submission) submissions;
    mapping(uint32 index => WithheldReward) withheld;
    mapping(uint32 index => address) payers; // zero if the contributor paid
    mapping(uint32 index => bytes32) data; // the data hash from the gate; zero without a gate
    Sponsor sponsor;
    Gate gate;
    Wait wait;
    uint40 closedAt; // in Unix seconds, because block times differ between chains
    uint40 originalUntil; // `openUntil` as published, once an early close has overwritten it; otherwise zero
    uint32 overtakenBelow; // submissions with a lower index were committed before the champion last changed
    uint40 metadataChangedAt; // a block number
    uint32 undoneBelow; // tasks with a lower `k` were opened before a win was last undone
    uint40 staleUntil; // a commit before this block may have been prepared without knowing of the latest win
    uint32 lastOrphan; // the champion when a win was last undone, and so the last of the wins that built on it
    mapping(uint32 index => Extension) extensions;
    Guarantee guarantee;
    mapping(uint32 index => uint8) missedTasks; // counted only under a guarantee
    mapping(uint32 index => OfferRecord) offers;
    mapping(uint32 k => TaskFunds) funds; // only if rewards depend on the gain, and the project has no gate
}

/// The stored form of an `Offer`.
struct OfferRecord {
    uint96 price;
    uint96 paidLimit;
    uint64 offeredAt;
    bytes32 keyHash;
    bytes32 key;
}

/// The terms of a version 2 competition, which Holdout sets. `idleBlocks` is zero in all other projects.
struct Guarantee {
    uint96 amount; // the part of the reward that does not depend on the gain
    uint32 idleBlocks; // replaces `openTimeout`
}

/// The prepaid fees of a submission: `prepaid` for tasks that have not started, plus one if `isRunning`.
struct Extension {
    uint8 prepaid;
    bool isRunning;
    uint16 bought; // all tasks that were ever prepaid
}

/// An account that may pay the bonds of other authors, for up to `places` pending submissions.
struct Sponsor {
    address account;
    uint32 places;
}

/// The contract that decides when a project's submissions can be revealed. It must name their data by block `until`.
struct Gate {
    address where;
    uint40 until;
    bool isHoldout; // true for the market's own Holdout, the only gate that the market trusts
}

/// The condition that the first pending submission (the head) is waiting for before its task can open. NOTHING means
/// that the task can open now, or that no submission is pending.
enum Need {
    NOTHING,
    REVEAL, // only the reveal is missing, so the reveal period is running
    OPERATORS, // too few operators
    DATA // the project's gate has not named the data yet
}

/// The timeout of the queue's head as of the last `advance`, in one word. It runs from block `since`, and restarts when
/// the head or its `need` changes, or after a pause. `pausedUntil` is a copy from Administration that detects pauses.
struct Wait {
    uint32 index;
    Need need;
    uint40 since;
    uint64 pausedUntil;
}

/// A token that projects may use while `minFee` is not zero. Projects store its number, which is smaller than an
/// address.
struct TokenTerms {
    address token;
    uint96 minFee;
}

/// The split of a final submission's bond. `contributor` + `treasury` equals the bond, minus the fee if the bond pays
/// it. If `ownerPays` is set, the project's budget pays the fee instead.
struct BondShares {
    uint96 contributor;
    uint96 treasury;
    bool ownerPays;
}

/// The split of an evaluation fee. `unearned` is the share of stake that did not sign, and goes to the treasury.
struct FeeParts {
    uint96 performer;
    uint96 aggregator;
    uint96 attesters;
    uint96 unearned;
}
