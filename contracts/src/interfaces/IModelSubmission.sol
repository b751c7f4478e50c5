// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Need} from "../types/Market.sol";
import {
    FeeShare,
    Offer,
    OfferTerms,
    Outcome,
    Project,
    ProjectParams,
    Submission,
    TaskFunds,
    Verdict,
    WithheldReward
} from "../types/Types.sol";
import {IDepositStop} from "./IDepositStop.sol";

/// @title The market: manages projects and submissions, and holds their rewards, bonds and fees in escrow.
/// @dev Each project has a queue of submissions. Its *head* is the first submission that is not final. A
///      project without a gate is *sealed*: it takes offers of encrypted models, and no outcome costs more than a fee.
interface IModelSubmission is IDepositStop {
    /// @dev Limits that are fixed at deployment.
    struct Limits {
        uint32 maxPending; // maximum length of a project's queue; each submission in it costs a bond
        uint32 maxPendingPerAccount;
        uint32 openTimeout; // blocks after which a submission is cancelled if its task cannot open
        uint16 minAttemptBlocks;
        uint24 minDisputeBlocks;
        uint24 maxDisputeBlocks;
        uint24 resolveBlocks; // blocks that the resolver has to rule on a dispute before the verdict stands
        uint96 disputeBond; // in ETH
        uint96 coinMinFee; // the minimum fee of a project that pays in ETH
        uint40 firstProject; // offset of project ids: m · 2³² for market m of an AttestationCenter
    }

    /// @dev A token that the constructor sets up, as `setToken` and `setPrizeCap` would.
    struct InitialToken {
        address token;
        uint96 minFee;
        uint96 prizeCap;
    }

    // ---- project owners

    /// @notice Publish a project and deposit its reward pool and budget. Opens the task of its baseline (submission 0)
    ///         if possible.
    /// @dev The terms never change afterwards. Reverts during a pause.
    function createProject(ProjectParams calldata params) external payable returns (uint256 projectId);

    /// @notice Call `createProject` and `setGate` atomically, so that the project cannot open without its gate. The
    ///         gate's deadline is block `openUntil`.
    /// @dev If the gate is Holdout, `maxReward` may be zero, for a competition without a prize.
    function createGatedProject(ProjectParams calldata params, address gate)
        external
        payable
        returns (uint256 projectId);

    /// @notice Add funds to the reward pool and the budget of a BASELINE or OPEN project. Anyone may call.
    function topUp(uint256 projectId, uint96 pool, uint96 budget) external payable;

    /// @notice Replace the CID of the project's description. Owner only.
    function setMetadata(uint256 projectId, string calldata metadataCid) external;

    /// @notice Set the project's `IGate`, which decides when submissions can be revealed and on which data they are
    ///         evaluated. Owner only, once, and before the baseline is settled. Submissions that are still waiting for
    ///         the gate after block `until` are CANCELLED.
    /// @dev If the gate is this market's `holdout`, the project is a competition (`IHoldout`). No other gate is allowed
    ///      with LINEAR rewards.
    function setGate(uint256 projectId, address gate, uint40 until) external;

    /// @notice Allow one account to pay the bonds of up to `places` pending submissions, above the usual limit. Owner
    ///         only.
    function setSponsor(uint256 projectId, address sponsor, uint32 places) external;

    /// @notice Stop accepting commits. Pending submissions are still evaluated and paid. The owner may call at any
    ///         time, and anyone from block `openUntil` on.
    /// @dev Reverts while the baseline is pending, which has a timeout. Also reverts while a suspended project has
    ///      pending submissions, because they must be cancelled instead of evaluated. A running competition can be
    ///      closed only while `IHoldout.requireClosable` allows it.
    function closeProject(uint256 projectId) external;

    /// @notice Credit a closed project's remaining pool and budget to its owner, once no submission is pending. The
    ///         owner may call immediately, and anyone ESCROW_GRACE seconds after the project was closed.
    function withdrawEscrow(uint256 projectId) external;

    // ---- contributors

    /// @notice Commit to a model without revealing it, and pay the bond. Submissions are evaluated in commit order.
    /// @dev Reverts from block `openUntil` on, during a pause, and in a competition.
    function commit(uint256 projectId, bytes32 commitment) external payable returns (uint32 index);

    /// @notice Commit on behalf of an author, who needs no funds. The caller pays the bond and receives any refund of
    ///         it, while the submission and its reward belong to the author.
    /// @dev `signature` is the author's signature of `Entry(commitment, payer)`, and can be used once. `holdout` needs
    ///      none, because it has checked the author's consent. The caller is subject to the limit of pending
    ///      submissions per account, or to the sponsor's limit.
    function commitFor(uint256 projectId, bytes32 commitment, address author, bytes calldata signature)
        external
        payable
        returns (uint32 index);

    /// @notice Reveal a sealed model's CID, its price and the SHA-256 of its key, at any place in the queue of a sealed
    ///         project. Contributor only. A verdict that would pay less than `price` is NOT_IMPROVED, unless rewards
    ///         are FIXED. The offer is returned unscored, with its whole bond, if at its turn `rewardsPaid` exceeds
    ///         `paidLimit` or a CAPPED pool has less than `price` left.
    /// @dev The head's task opens in the same call if it can, and any other with `advance`. The time to offer is
    ///      `revealBlocks` from the commit, and at least ten blocks from `HeadWaits`. It works during a pause.
    ///      Reverts with `OfferOutdated` if the offer would be returned, unless it comes within `revealBlocks` of the
    ///      commit, and the project has had a win since 300 blocks before the commit.
    function offer(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        OfferTerms calldata terms
    ) external;

    /// @notice Offer on behalf of a contributor that signed `Offer(commitment, price, paidLimit, keyHash)`. Anyone
    ///         may call.
    /// @dev The signature has no index, so that an author can sign before the commit. It is valid for every submission
    ///      with this commitment, so a new price needs a new salt.
    function offerFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        OfferTerms calldata terms,
        bytes calldata signature
    ) external;

    /// @notice Reveal a plain model and open its task, once the submission is the head. Only the contributor and
    ///         `holdout` may call.
    /// @dev Reverts unless the task opens in the same call, so that a model never becomes public without being
    ///      evaluated. It does not open while the champion's key is missing, or the pool holds less than
    ///      `maxReward`. Also reverts if the same transaction made a commit outside a competition. Behind a gate, the
    ///      reveal period of `revealBlocks` starts with the `HeadWaits` event. In a sealed project, it is the time to
    ///      offer.
    function reveal(uint256 projectId, uint32 index, string calldata parametersCid, bytes32 salt) external;

    /// @notice Reveal on behalf of a contributor that signed `Reveal(commitment, submissionIndex)`. Anyone may call, so
    ///         the contributor need not be online when its turn comes.
    function revealFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        bytes calldata signature
    ) external;

    /// @notice Abandon an overtaken submission at the head of the queue without revealing it. Contributor only.
    /// @dev The outcome is UNREVEALED, and one fee goes to the treasury. If the project is suspended or cannot pay
    ///      `maxReward`, the outcome is CANCELLED, which is free.
    function forfeit(uint256 projectId, uint32 index) external;

    /// @notice Prepay further tasks for a pending challenger, at one fee each. In a sealed project, only the
    ///         contributor may pay, unless a plain model is revealed. Elsewhere anyone may. A competition's check cannot
    ///         be extended.
    /// @dev While a prepaid task is left, a revealed submission that would end without a verdict is reopened instead.
    ///      This works until the published `openUntil`, even in a closed project, and for at most 255 tasks in total.
    ///      The fee of a prepaid task that gets no verdict goes to the treasury. All other prepaid fees are credited to
    ///      the contributor, or to its payee in a competition. For a version 2 claim, this reverts with `BondNeeded`
    ///      beyond `IHoldout.bondedTasks`.
    function extend(uint256 projectId, uint32 index, uint8 tasks) external payable;

    // ---- anyone

    /// @notice Move a project's queue forward: open the head's task, start its timeout, or end the head once the
    ///         timeout has passed. Anyone may call.
    /// @dev Opening a task reserves `maxReward` and the fee, so a winner can always be paid. If the pool or the budget
    ///      cannot cover them, the head is CANCELLED. An offer in a CAPPED project reserves what the pool has left,
    ///      if that is less. Every state of the head has a timeout, which for EVALUATING is the task's deadline. The
    ///      other timeouts restart when the head's `Need` changes, and after each pause.
    /// @return steps The number of steps performed, or 0 if there was nothing to do.
    function advance(uint256 projectId, uint256 maxSteps) external returns (uint256 steps);

    /// @notice Publish the key of an offer that has won, which starts the dispute period of its reward. Anyone may call.
    /// @dev Nobody can verify a win without the keys of both models, so the previous champion's key must come first.
    ///      A late key is accepted until the win is undone. Sending one is risky, because whoever sees the transaction
    ///      can undo the win first and keep the key.
    function publishKey(uint256 projectId, uint32 index, bytes32 key) external;

    /// @notice Undo a win whose key has been missing for KEY_BLOCKS. Anyone may call. The reward returns to the pool,
    ///         the previous champion is restored, and nobody is slashed.
    /// @dev Wins are undone in their order. Those that built on an undone win can be undone at once, and a task that is
    ///      running cannot win, so the budget pays its fee. Their models stay secret. A CAPPED project opens no
    ///      task until all of those wins are undone.
    function undoWin(uint256 projectId, uint32 index) external;

    /// @notice Credit a withheld reward once it can no longer be disputed, or the resolver has not ruled in time.
    function release(uint256 projectId, uint32 index) external;

    /// @notice Pay the caller's credit in `token` to `to`.
    function withdraw(address token, address to) external returns (uint256 amount);

    /// @notice Pay an account's credit to that account. Anyone may call.
    function withdrawFor(address account, address token) external returns (uint256 amount);

    /// @notice Pay an account's credit to `to`. Anyone may call, with the account's signature of
    ///         `Withdrawal(account, token, to, nonce, expiry)`. `expiry` is the last Unix second in which it is valid.
    function withdrawBySig(address account, address token, address to, uint40 expiry, bytes calldata signature)
        external
        returns (uint256 amount);

    // ---- Holdout only

    /// @notice Make a project a version 2 competition. Its winner gets `amount` whatever its gain. Each of its
    ///         submissions gets six free tasks, and waits up to `idleBlocks` for operators.
    function setGuarantee(uint256 projectId, uint96 amount, uint32 idleBlocks) external;

    /// @notice Credit a competition's guaranteed part from its pool to the treasury, and return the amount.
    function forfeitGuarantee(uint256 projectId) external returns (uint96 amount);

    /// @notice Send Holdout up to `amount` of an ERC-20 token and collect it again, to test the token.
    /// @dev Always reverts, so nothing moves. The error is `TokenWorks` if both transfers arrived in full.
    function probeToken(address token, uint256 amount) external;

    // ---- AvsLogic only

    /// @notice Finalize the head with an approved evaluation and record the credits. Transfers no tokens and opens no
    ///         task.
    /// @dev UNFINISHED is not an evaluation, and ends the head's task like `expire`. The second time, the fee goes to
    ///      the treasury, from a challenger's bond or, for the baseline, from the project's budget. A claim in a
    ///      competition is not charged.
    function settle(Verdict calldata verdict) external;

    /// @notice Handle the expiry of the head's task. After its first task, the submission returns to REVEALED. After
    ///         the second, or the sixth in a version 2 competition, it becomes EXPIRED unless another task was prepaid.
    function expire(uint40 projectId, uint32 index) external;

    /// @notice Freeze a withheld reward until the resolver rules. msg.value must be the dispute bond.
    /// @dev Reverts while the winner's key is missing.
    function dispute(uint40 projectId, uint32 index, address disputer) external payable;

    /// @notice Apply the resolver's ruling on a dispute.
    /// @dev If the verdict is upheld, the contributor receives the reward and the dispute bond. If it is overturned,
    ///      the reward returns to the pool and the disputer's bond is refunded. The previous champion is then restored,
    ///      or the project is suspended if a later task has been opened.
    function resolve(uint40 projectId, uint32 index, bool isOverturned) external returns (address disputer);

    /// @notice Credit an operator's receiver with its share of each fee, as performer, attester and aggregator.
    /// @dev Rounding dust, less than one unit per signer and task, stays in the contract.
    function payOperator(address receiver, FeeShare[] calldata shares) external;

    // ---- PARAMETERS_ROLE

    /// @notice Set a token's minimum fee for new projects, or forbid the token with 0. Existing projects are not
    ///         affected.
    /// @dev Do not allow a token that rebases, charges a fee on transfers or can freeze this contract's balance.
    ///      Credits in such a token might not be paid in full. Competitions take a token that refuses a transfer of
    ///      zero for a frozen one.
    function setToken(address token, uint96 minFee) external;

    /// @notice Cap the reward pool of each project in this token, and with it every prize. Zero removes the cap.
    /// @dev It applies to new projects and top-ups. Funds that are already in a pool are paid as usual.
    function setPrizeCap(address token, uint96 cap) external;

    // ---- views

    function getProject(uint256 projectId) external view returns (Project memory);

    function projectCount() external view returns (uint256);

    /// @notice Return the block of a project's latest `MetadataChanged`, or 0 if there is none. It saves a log scan.
    function metadataChangedAt(uint256 projectId) external view returns (uint40);

    /// @notice Return a project's gate, or zero if it has none.
    function gateOf(uint256 projectId) external view returns (address);

    function getSubmission(uint256 projectId, uint32 index) external view returns (Submission memory);

    /// @notice Return a submission's offer, or all zeros if it has none.
    function getOffer(uint256 projectId, uint32 index) external view returns (Offer memory);

    /// @notice Return the rewards paid when the task with this `k` opened, and the part of the pool that it reserved.
    /// @dev Both are zero if rewards are FIXED, or the project has a gate.
    function taskFundsOf(uint256 projectId, uint32 k) external view returns (TaskFunds memory);

    /// @notice Return the id of a submission's latest task, or zero if none was opened.
    function latestTaskOf(uint256 projectId, uint32 index) external view returns (bytes32);

    /// @notice Return whether the submission is pending and the champion has changed since its commit. It can
    ///         then be forfeited, and WORSE costs one fee instead of the bond even behind a gate.
    function isOvertaken(uint256 projectId, uint32 index) external view returns (bool);

    /// @notice Return how many of a submission's prepaid tasks have not started.
    function prepaidTasks(uint256 projectId, uint32 index) external view returns (uint8);

    /// @notice Return how many tasks were ever prepaid for a pending submission.
    function boughtTasks(uint256 projectId, uint32 index) external view returns (uint16);

    /// @notice Return how many tasks of a submission in a version 2 competition have ended without a verdict, not
    ///         counting those that met a pause. The first six are free.
    function missedTasks(uint256 projectId, uint32 index) external view returns (uint8);

    /// @notice Return the nonce of an account's next signed withdrawal.
    function nonceOf(address account) external view returns (uint256);

    /// @notice Return how many submissions the pool and the budget can still pay for, besides any that is being
    ///         evaluated. A CAPPED pool sets no limit while it has the smallest reward left.
    function coveredEntries(uint256 projectId) external view returns (uint256);

    /// @notice Return what the head was waiting for at the last `advance`, and the last block before it times out.
    ///         NOTHING means that no timeout is running.
    function waitOf(uint256 projectId) external view returns (uint32 index, Need need, uint256 until);

    function withheldReward(uint256 projectId, uint32 index) external view returns (WithheldReward memory);

    /// @notice Return a project's token and evaluation fee.
    function feeOf(uint256 projectId) external view returns (address token, uint96 fee);

    /// @notice Return the amount that the account can withdraw.
    function creditOf(address account, address token) external view returns (uint256);

    /// @notice Return the total that the contract owes in a token: pools, budgets, bonds, withheld rewards, prepaid and
    ///         unclaimed fees, and credits.
    function escrowOf(address token) external view returns (uint256);

    /// @notice Return the minimum fee of a project in this token, or 0 if the token is not allowed.
    function minFeeOf(address token) external view returns (uint96);

    /// @notice Return the cap on a project's reward pool in this token, or 0 if there is none.
    function prizeCapOf(address token) external view returns (uint96);

    /// @notice Compute the commitment that `commit` expects, for contracts and for callers that do not use the SDK.
    function commitmentOf(uint256 projectId, address contributor, string calldata parametersCid, bytes32 salt)
        external
        view
        returns (bytes32);

    function limits() external view returns (Limits memory);

    event ProjectCreated(uint256 indexed projectId, address indexed owner, ProjectParams params);
    event MetadataChanged(uint256 indexed projectId, string metadataCid);
    event ProjectOpened(uint256 indexed projectId, int64 championScore);
    event ProjectClosed(uint256 indexed projectId);
    event ProjectSuspended(uint256 indexed projectId);
    event ProjectCancelled(uint256 indexed projectId);
    event GateNamed(uint256 indexed projectId, address indexed gate, uint40 until);
    event DataNamed(uint256 indexed projectId, uint32 indexed index, bytes32 data);
    event SponsorChanged(uint256 indexed projectId, address indexed sponsor, uint32 places);
    event ToppedUp(uint256 indexed projectId, uint96 pool, uint96 budget);
    event SubmissionCommitted(
        uint256 indexed projectId, uint32 indexed index, address indexed contributor, bytes32 commitment
    );
    event SubmissionPaidFor(uint256 indexed projectId, uint32 indexed index, address indexed payer);
    event SubmissionRevealed(uint256 indexed projectId, uint32 indexed index, string parametersCid);
    event SubmissionOffered(uint256 indexed projectId, uint32 indexed index, uint96 price, bytes32 keyHash);
    event HeadWaits(uint256 indexed projectId, uint32 indexed index, Need need, uint256 until);
    /// @notice Other wins have left too little for a submission. Its `SubmissionSettled` follows, as CANCELLED.
    ///         `price` and `paidLimit` are those of its offer, or zero if it has none.
    event SubmissionReturned(
        uint256 indexed projectId,
        uint32 indexed index,
        uint32 championIndex,
        uint96 rewardsPaid,
        uint96 remainder,
        uint96 price,
        uint96 paidLimit
    );
    event SubmissionReopened(uint256 indexed projectId, uint32 indexed index);
    event SubmissionExtended(uint256 indexed projectId, uint32 indexed index, uint8 tasks);
    event SubmissionSettled(
        uint256 indexed projectId,
        uint32 indexed index,
        bytes32 indexed taskId,
        Outcome outcome,
        int64 championScore,
        int64 challengerScore,
        int64 gainLowerBound
    );
    event ModelImproved(uint256 indexed projectId, uint32 indexed index, int64 gainLowerBound);
    event ChampionRestored(uint256 indexed projectId, uint32 indexed index);
    event KeyAwaited(uint256 indexed projectId, uint32 indexed index, uint256 amount, uint64 until);
    event KeyPublished(uint256 indexed projectId, uint32 indexed index, bytes32 key);
    event WinUndone(uint256 indexed projectId, uint32 indexed index);
    event RewardWithheld(uint256 indexed projectId, uint32 indexed index, uint256 amount, uint64 until);
    event RewardDisputed(uint256 indexed projectId, uint32 indexed index, address indexed disputer, uint64 until);
    event RewardPaid(uint256 indexed projectId, uint32 indexed index, address indexed contributor, uint256 amount);
    event RewardReturned(uint256 indexed projectId, uint32 indexed index, uint256 amount);
    event BondReturned(uint256 indexed projectId, uint32 indexed index, address indexed payer, uint256 amount);
    event EscrowReturned(uint256 indexed projectId, address indexed owner, uint256 amount);
    event BondSlashed(uint256 indexed projectId, uint32 indexed index, uint256 amount);
    event Credited(address indexed account, address indexed token, uint256 amount);
    event Withdrawn(address indexed account, address indexed token, address to, uint256 amount);
    event TokenChanged(address indexed token, uint96 minFee);
    event PrizeCapChanged(address indexed token, uint96 cap);

    error NotAvsLogic(address caller);
    error NotHoldout(address caller);
    error BondNeeded(uint256 bondedTasks);
    error TokenWorks();
    error NotProjectOwner(address caller);
    error NotContributor(address caller);
    error UnknownProject(uint256 projectId);
    error UnknownSubmission(uint256 projectId, uint32 index);
    error SubmissionNotRunning(uint256 projectId, uint32 index);
    error OpeningFailed();
    error ProjectNotOpen(uint256 projectId);
    error ProjectStillOpen(uint256 projectId);
    error SubmissionsPending(uint256 projectId);
    error SubmissionNotCommitted(uint32 index);
    error WrongCommitment();
    error BadSignature(address signer);
    error SignatureUsed();
    error SignatureExpired(uint40 expiry);
    error GateFixed();
    error DataKnown(uint256 projectId);
    error EnterThroughHoldout(uint256 projectId);
    error SubmissionNotNext(uint32 head);
    error NotOvertaken(uint32 index);
    error RevealTooEarly();
    error TooManyPending(uint256 maximum);
    error TooManyPendingOfAccount(uint256 maximum);
    error NotSealed(uint256 projectId);
    error OfferOutdated(uint96 rewardsPaid, uint96 largestReward);
    error NoKeyAwaited(uint256 projectId, uint32 index);
    error KeyMissing(uint32 index);
    error WrongKey();
    error NothingWithheld(uint256 projectId, uint32 index);
    error WithheldUntil(uint64 until);
    error DisputeTooLate(uint64 until);
    error NotDisputed(uint256 projectId, uint32 index);
    error BadCid();
    error BadParameter(string name);
    error TokenNotAllowed(address token);
    error PoolAboveCap(uint96 cap);
    error NothingToWithdraw();
    error ZeroAddress();
    error NotDeployed(string name, address where);
    error WrongWiring(address where, string getter, address found, address expected);
}
