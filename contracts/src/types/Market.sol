// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../interfaces/IModelSubmission.sol";
import {ProjectStatus, RewardRule, Submission, WithheldReward} from "./Types.sol";

// How ModelSubmission stores projects. New storage is what a transaction pays most for, so each word is filled.

/// All that ModelSubmission stores. Projects are counted from 1.
struct Market {
    IModelSubmission.Limits limits;
    uint256 projectCount;
    Ledger escrow;
    mapping(uint256 projectId => ProjectEntry) entries;
    mapping(bytes32 digest => bool) usedSignatures; // of entries: a reveal serves once by itself
}

/// What ModelSubmission owes, and the tokens that it accepts.
struct Ledger {
    mapping(address token => uint256) owed;
    mapping(address account => mapping(address token => uint256)) credits;
    mapping(uint16 number => TokenTerms) tokens; // number 0 is the coin
    mapping(address token => uint16) numbers;
    uint16 tokenCount;
}

/// One project. `Project` in `Types.sol` explains the fields. Its owner, the block of its creation and its `termsHash`
/// are its baseline's `contributor`, `since` and `content`. Fields that are used together lie together: with the rule
/// FIXED, a settlement writes only the first two words. LINEAR alone uses the last.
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
    bool hasExtras; // a gate, a sponsor, an extension, or a bond that another account paid: looked up only then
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

/// A project with its submissions. They become final in order, so the pending ones are exactly those from
/// `project.head` on.
struct ProjectEntry {
    ProjectRecord project;
    mapping(uint32 index => Submission) submissions;
    mapping(uint32 index => WithheldReward) withheld;
    mapping(uint32 index => address) payers; // zero: the contributor
    mapping(uint32 index => bytes32) data; // what the gate named; zero without one
    Sponsor sponsor;
    Gate gate;
    Wait wait;
    uint40 closedAt; // in Unix seconds: a week in blocks is another time on each chain
    uint40 originalUntil; // `openUntil` as published, once an early close has overwritten it; otherwise zero
    uint32 overtakenBelow; // submissions with a lower index were committed before the champion last changed
    mapping(uint32 index => Extension) extensions;
}

/// The fees that are held for a submission's further tasks: `prepaid` that have not started, and one more if `isRunning`.
struct Extension {
    uint8 prepaid;
    bool isRunning;
}

/// An account that may pay for the submissions of many authors, `places` at one time.
struct Sponsor {
    address account;
    uint32 places;
}

/// The contract that says when a project's submissions may be shown. It has until block `until` to do so.
struct Gate {
    address where;
    uint40 until;
    bool isHoldout; // it is the market's own Holdout, the only gate that the market trusts
}

/// What a project's head needs before its task can open. NOTHING: the task can open now, or nothing is pending.
enum Need {
    NOTHING,
    REVEAL, // all else is there: its contributor's time runs
    OPERATORS, // too few operators
    DATA // the project's gate is closed
}

/// What the head needed when `advance` last looked, in one word. Its time limit counts from `since`, and starts again when
/// the head, its need or the last pause is another one: `pausedUntil` is as Administration had it.
struct Wait {
    uint32 index;
    Need need;
    uint40 since;
    uint64 pausedUntil;
}

/// A token that projects may use while `minFee` is not zero. Its number in the list takes less room in a project than
/// its address.
struct TokenTerms {
    address token;
    uint96 minFee;
}

/// The parts of a final submission's bond. `contributor` + `treasury` is the bond, less the fee if the operators are
/// paid from the bond. `ownerPays`: the operators are paid from the project's budget.
struct BondShares {
    uint96 contributor;
    uint96 treasury;
    bool ownerPays;
}

/// The parts of an evaluation fee. `unearned`, the share of absent stake, goes to the treasury.
struct FeeParts {
    uint96 performer;
    uint96 aggregator;
    uint96 attesters;
    uint96 unearned;
}
