// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

// Enum numbers and struct fields are append-only: they are signed, stored and shared with `zarathustra/core`.

/// The result code of an evaluation. NONE is rejected, so that an empty struct cannot pass as a valid evaluation.
///
/// UNFINISHED means that the voters' machines did not finish in time, and is not a verdict on the model. The market
/// receives it only at the task's deadline, in place of an expiry and with all numbers zero, so nobody earns the fee.
/// The market may then open another task. After the last one, it sends the fee to the treasury.
enum Code {
    NONE,
    VALID,
    INVALID,
    UNAVAILABLE,
    EVALUATOR_FAILED,
    UNFINISHED
}

/// The final result of a submission. NONE means that it is still pending.
enum Outcome {
    NONE,
    IMPROVED,
    NOT_IMPROVED,
    WORSE,
    INVALID,
    UNAVAILABLE,
    EVALUATOR_FAILED,
    EXPIRED,
    CANCELLED,
    UNREVEALED
}

enum ProjectStatus {
    NONE,
    BASELINE,
    OPEN,
    CLOSED,
    SUSPENDED,
    CANCELLED
}

enum SubmissionStatus {
    NONE,
    COMMITTED,
    REVEALED,
    EVALUATING,
    FINAL
}

enum TaskStatus {
    NONE,
    OPEN,
    SETTLED,
    EXPIRED
}

/// FIXED pays `maxReward`; LINEAR pays `min(maxReward, guaranteed + rewardRate × gainLowerBound)`. Only a competition
/// can have a guaranteed part. CAPPED pays as LINEAR does, but after any win except the first, all rewards total at most
/// `rewardRate × (challengerScore − baselineScore) + maxReward / 10`. A CAPPED win also earns at most what the pool has
/// left, whereas the other rules score a model only while the pool holds `maxReward`.
enum RewardRule {
    FIXED,
    LINEAR,
    CAPPED
}

/// A performer's result for one attempt, signed with EIP-712. Scores are in millionths, and are not range-checked.
struct Evaluation {
    bytes32 taskId;
    uint8 attempt;
    address performer;
    bytes32 inputHash;
    Code code;
    int64 championScore;
    int64 challengerScore;
    int64 gainLowerBound;
    bytes32 reportHash;
}

/// A task record in the format that is common among AVSs. `data` is abi.encode(Evaluation), and `proofOfTask` is the
/// report's CID in any text form. `taskDefinitionId` is neither signed nor read by any contract.
struct TaskInfo {
    string proofOfTask;
    bytes data;
    address taskPerformer;
    uint16 taskDefinitionId;
}

/// The aggregated signatures on one vote. Bit i of `bitmap` is set if slot i of the task's operator set signed.
/// `signature` is a 256-byte EIP-2537 G2 point, and `posterSlot` is the sender's slot. `header` is the seed block's
/// RLP-encoded header, and may be empty if the seed is already stored.
struct Certificate {
    uint128 bitmap;
    bool approved;
    uint8 posterSlot;
    bytes signature;
    bytes performerSignature;
    bytes header;
}

/// A task with its certificate, as passed to `submitTasks`.
struct CertifiedTask {
    TaskInfo info;
    Certificate certificate;
}

/// A vote with an aggregate signature, used as evidence of how its signers voted. It needs no quorum.
struct SignedVote {
    Evaluation evaluation;
    bool approved;
    uint128 bitmap;
    bytes signature;
}

/// A task that ModelSubmission asks AttestationCenter to open.
struct TaskRequest {
    bytes32 taskId;
    uint40 projectId;
    uint32 submissionIndex;
    uint8 opening;
    bytes32 inputRoot;
    uint32 k;
    uint32 championIndex;
    uint16 quorumBps;
    uint16 attemptBlocks;
    uint16 seedDelay;
    uint8 maxAttempts;
}

/// The stored form of a task, in two words. Attempt number `attempt` starts at block seedBlock + attemptOffset. Only a
/// rejecting certificate updates these two fields; the effective attempt also advances with time, without a write.
struct Task {
    TaskStatus status;
    uint8 attempt;
    uint8 maxAttempts;
    uint16 quorumBps;
    uint16 attemptBlocks;
    uint16 attemptOffset;
    uint32 setVersion;
    uint48 seedBlock;
    uint40 projectId;
    uint32 submissionIndex;
    uint32 settlement; // the settlement's number once SETTLED; before that, 1 if UNFINISHED was certified
    bytes32 inputRoot;
}

/// An approved evaluation, which AttestationCenter passes through AvsLogic to ModelSubmission. `isAggregatorPaid` is
/// set if the certificate was posted during the poster's turn. `signedShare` is signedStake / totalStake, scaled by 2³²
/// − 1 and rounded down.
struct Verdict {
    uint40 projectId;
    uint32 submissionIndex;
    Evaluation evaluation;
    bool isAggregatorPaid;
    uint32 signedShare;
    uint96 signedStake;
    uint96 totalStake;
}

/// One operator's roles in one settlement, which determine its share of the fee. `stake` is its stake if it signed, and
/// 0 otherwise. `aggregatorShare` is the verdict's `signedShare` if it posted during its turn, and 0 otherwise.
struct FeeShare {
    uint40 projectId;
    bool isPerformer;
    bool isAggregatorPaid;
    uint32 aggregatorShare;
    uint96 stake;
    uint96 totalStake;
}

/// The summary of a sealed operator set, in two words. Bit i of `occupied` is set if slot i has an operator. The full
/// set is the code of the contract at `pointer`, in the layout that `OperatorSet` describes.
struct SealedSet {
    address pointer;
    uint40 sealedAt;
    uint8 count;
    uint128 occupied;
    uint96 totalStake;
}

/// An operator is JAILED when a conflict or a ruling leaves it below the minimum stake. `unjail` reactivates it.
enum OperatorStatus {
    NONE,
    ACTIVE,
    EXITING,
    EJECTED,
    EXITED,
    JAILED
}

/// An operator, identified by the signing (ECDSA) address that it registered with, even after a key rotation. Only
/// `owner` can withdraw its stake.
struct Operator {
    OperatorStatus status;
    uint8 slot;
    uint96 stake;
    address owner;
    address rewardsReceiver;
    address signingKey;
    uint40 activeFrom; // first block at which a sealed set can include it
    uint32 lastVersion; // last set version that can include it, once it has left; 0 while it is active
    uint40 firstSettlement; // the settlement count at its registration; its fee claims start there
}

/// An offence by several operators: those in `slots` of a sealed set lose `bps` of their stakes. `isRuling` is set if
/// it rests on the resolver's decision instead of a proof. `informer` is the account that reported or disputed it.
struct Offence {
    bytes32 caseId;
    uint32 setVersion;
    uint128 slots;
    uint16 bps;
    bool isRuling;
    address informer;
}

/// The argument of `registerOperator`. `blsKey` is a 128-byte EIP-2537 G1 point, `possession` is a 256-byte G2 point,
/// and `consent` is a 65-byte ECDSA signature by the signing key.
struct Registration {
    bytes blsKey;
    bytes possession;
    address signingKey;
    bytes consent;
    address rewardsReceiver;
    uint96 stake;
}

/// The argument of `createProject`. Amounts are in the token's smallest unit, scores in millionths, periods in blocks.
struct ProjectParams {
    string architectureCid;
    string parametersCid;
    string evaluatorCid;
    string metadataCid; // the project's description; not part of any task's input
    address token; // zero for ETH
    uint96 pool; // pays rewards
    uint96 budget; // pays the evaluation fees that the owner has to pay
    RewardRule rewardRule;
    uint96 maxReward;
    uint96 rewardRate; // for LINEAR: the reward per millionth of gainLowerBound
    uint96 bond;
    uint96 fee;
    int64 minGain;
    int64 worseTolerance;
    uint32 tolerance;
    uint16 rounds;
    uint32 alphaPpm;
    uint16 quorumBps;
    uint16 seedDelay;
    uint8 maxAttempts;
    uint16 attemptBlocks;
    uint16 revealBlocks;
    uint24 disputeBlocks;
    uint40 openUntil;
    bool ownerPaysMisses;
}

/// A project as `getProject` returns it. Its CIDs are not stored: the `ProjectCreated` event in block `createdAt` has
/// them.
///
/// `head` is the first submission that is not final. `evaluated` counts the challengers' tasks opened so far, and so is
/// the next task's k. Commits are rejected from block `openUntil` on. `termsHash` is `Digests.termsHash` of the
/// published terms. `baselineScore` and `rewardsPaid` are not recorded for FIXED rewards. `reserved` is the part of the
/// pool that the running task can win, and is not in `poolFree`.
struct Project {
    ProjectStatus status;
    address owner;
    address token;
    uint40 createdAt;
    uint96 poolFree;
    uint96 budgetFree;
    uint32 submissionCount;
    uint32 head;
    uint40 headSince;
    uint32 evaluated;
    uint32 championIndex;
    int64 championScore;
    int64 baselineScore;
    uint96 rewardsPaid;
    RewardRule rewardRule;
    uint96 maxReward;
    uint96 rewardRate;
    uint96 bond;
    uint96 fee;
    int64 minGain;
    int64 worseTolerance;
    uint16 quorumBps;
    uint16 seedDelay;
    uint8 maxAttempts;
    uint16 attemptBlocks;
    uint16 revealBlocks;
    uint24 disputeBlocks;
    uint40 openUntil;
    bool ownerPaysMisses;
    bytes32 termsHash;
    uint96 reserved;
}

/// A submission, in two words. Before the reveal, `since` is the block of the commit and `content` is the commitment.
/// Afterwards, `since` is the block of the `SubmissionRevealed` event and `content` is the keccak256 of the model's
/// CID. The baseline's `content` is the project's `termsHash`, which covers the baseline's CID.
///
/// `opening` counts the tasks that were opened for the submission, and `k` belongs to the latest one.
struct Submission {
    address contributor;
    uint40 since;
    SubmissionStatus status;
    Outcome outcome;
    uint8 opening;
    uint32 k;
    bytes32 content;
}

/// The terms on which a sealed model is sold, or all zeros for a plain model. A reward below `price` is a miss, unless
/// rewards are FIXED. `offeredAt` is a block number. `key` decrypts the model, and is zero until it has been published
/// after a win. `keyHash` is its SHA-256. The offer is returned unscored if the project's `rewardsPaid` exceeds
/// `paidLimit` at its turn.
struct Offer {
    uint96 price;
    uint64 offeredAt;
    bytes32 keyHash;
    bytes32 key;
    uint96 paidLimit;
}

/// The fields of an `Offer` that its contributor chooses.
struct OfferTerms {
    uint96 price;
    uint96 paidLimit;
    bytes32 keyHash;
}

/// A project's `rewardsPaid` when a task opened, and the part of the pool that the task reserved.
struct TaskFunds {
    uint96 rewardsPaid;
    uint96 reserved;
}

/// An operator's X25519 public key and the block of its publication, which is zero if there is none.
struct PublishedKey {
    bytes32 key;
    uint64 publishedAt;
}

/// An operator's external (restaked) stake as of the last `readBacking`. `votes` is its current voting power. `rising`
/// is a higher amount that takes effect if a read at or after block `countsFrom` confirms it, or 0 if there is none.
struct Backing {
    address account;
    uint96 votes;
    uint96 rising;
    uint40 countsFrom;
}

/// NONE means that no reward is being withheld.
enum RewardStatus {
    NONE,
    WITHHELD,
    DISPUTED,
    AWAITING_KEY
}

/// The reward of an IMPROVED submission while its key is missing or its verdict can be disputed. From block `until` on,
/// a win that is AWAITING_KEY can be undone, and any other reward can be released.
struct WithheldReward {
    RewardStatus status;
    uint96 reward;
    uint40 until;
    uint32 previousChampion;
    int64 previousScore;
    address disputer;
}

/// The inputs that all tasks of a project share, and the baseline's weights. `termsHash` is its EIP-712 struct hash.
struct Terms {
    string architectureCid;
    string parametersCid;
    string evaluatorCid;
    uint16 rounds;
    uint32 alphaPpm;
    uint32 tolerance;
}
