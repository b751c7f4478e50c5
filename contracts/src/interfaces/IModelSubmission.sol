// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Need} from "../types/Market.sol";
import {FeeShare, Outcome, Project, ProjectParams, Submission, Verdict, WithheldReward} from "../types/Types.sol";

/// @title The market and all escrow: projects, submissions, rewards, bonds, fees, credits.
interface IModelSubmission {
    /// @dev What is decided at deployment.
    struct Limits {
        uint32 maxPending; // limits a project's queue; each submission in it costs a bond
        uint32 maxPendingPerAccount;
        uint32 openTimeout; // blocks after which a revealed head that cannot open is cancelled
        uint16 minAttemptBlocks;
        uint24 minDisputeBlocks;
        uint24 maxDisputeBlocks;
        uint24 resolveBlocks; // from a dispute to the block from which the verdict stands
        uint96 disputeBond; // in the chain's own coin
        uint96 coinMinFee; // the least fee of a project in the chain's own coin
        uint40 firstProject; // market m on one AttestationCenter counts its projects from m · 2³²
    }

    // ---- project owners

    /// @notice Publish a project and escrow pool + budget. Opens the task of its baseline (submission 0) if possible.
    /// @dev The terms are fixed for the project's life. Refused during a pause.
    function createProject(ProjectParams calldata params) external payable returns (uint256 projectId);

    /// @notice `createProject` and `setGate` in one transaction, so that the project cannot open without its gate. The
    ///         gate has until block `openUntil`.
    function createGatedProject(ProjectParams calldata params, address gate)
        external
        payable
        returns (uint256 projectId);

    /// @notice Add to pool and budget of a project that is BASELINE or OPEN. Anyone may call.
    function topUp(uint256 projectId, uint96 pool, uint96 budget) external payable;

    /// @notice Change what the project says about itself. Owner only.
    function setMetadata(uint256 projectId, string calldata metadataCid) external;

    /// @notice Name the contract that says when the project's submissions may be shown, and on which data they are evaluated
    ///         (`IGate`). Owner only, once, and before the baseline is settled. What still waits for it after block `until`
    ///         is CANCELLED.
    /// @dev If the gate is this market's `holdout`, the project is a competition (`IHoldout`). Only then may its reward
    ///      rule be LINEAR.
    function setGate(uint256 projectId, address gate, uint40 until) external;

    /// @notice Let an account pay for up to `places` pending submissions, more than others may. Owner only.
    function setSponsor(uint256 projectId, address sponsor, uint32 places) external;

    /// @notice Refuse new commits. Pending submissions finish and are paid. Owner, or anyone from block `openUntil` on.
    /// @dev Reverts while the baseline is pending; the baseline has a time limit. Reverts while submissions of a
    ///      suspended project are pending: they have to be cancelled, not evaluated.
    function closeProject(uint256 projectId) external;

    /// @notice Credit the rest of pool and budget to the owner when no submission is pending. Owner, or anyone from
    ///         ESCROW_GRACE seconds after it was closed on.
    function withdrawEscrow(uint256 projectId) external;

    // ---- contributors

    /// @notice Enter a hidden challenger with the bond. Submissions are evaluated in the order of their commits.
    /// @dev Reverts from block `openUntil` on, during a pause, and in a competition.
    function commit(uint256 projectId, bytes32 commitment) external payable returns (uint32 index);

    /// @notice Enter a hidden challenger of an author who need not have coins. The caller pays the bond and gets back what
    ///         is left of it; reward and name are the author's. The author signed `Entry(commitment, payer)`, once.
    /// @dev The caller may have as many pending submissions as any account, or as many as the owner gave its sponsor.
    ///      `holdout` needs no signature, because the author itself calls it.
    function commitFor(uint256 projectId, bytes32 commitment, address author, bytes calldata signature)
        external
        payable
        returns (uint32 index);

    /// @notice Show the committed parameters and open their task, once the submission is the head. Contributor only.
    /// @dev Reverts unless the task opens in the same call, so that no model becomes public for nothing. A transaction that
    ///      commits something cannot reveal. The time for it, `revealBlocks`, starts with the event `HeadWaits`.
    function reveal(uint256 projectId, uint32 index, string calldata parametersCid, bytes32 salt) external;

    /// @notice Reveal for the contributor, who signed `Reveal(commitment, submissionIndex)`. Anyone may call: a submission
    ///         can become the next one at any hour.
    function revealFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        bytes calldata signature
    ) external;

    /// @notice Give up the hidden head without revealing it, if it is overtaken. Contributor only.
    /// @dev The outcome is UNREVEALED, and one fee goes to the treasury. If the project is suspended or cannot pay, the
    ///      outcome is CANCELLED, which is free.
    function forfeit(uint256 projectId, uint32 index) external;

    /// @notice Prepay one fee each for further tasks of a pending challenger. Anyone may pay.
    /// @dev A revealed submission that would end without a verdict is reopened instead while a prepaid task is left: until
    ///      the published `openUntil`, even in a closed project, and for at most 255 tasks in all. If that task gets no
    ///      verdict either, its fee goes to the treasury. All other prepaid fees are credited to the contributor.
    function extend(uint256 projectId, uint32 index, uint8 tasks) external payable;

    // ---- anyone

    /// @notice Start the time of a head that waits, make it final when its time is over, or open its task. Anyone may call.
    /// @dev Opening reserves `maxReward` and the fee, so a winner can always be paid. A head that the pool or the budget
    ///      cannot pay is CANCELLED. A time limit ends each state of a head; for EVALUATING it is the task's deadline. The
    ///      others start again when the head needs something else, and after each pause.
    /// @return steps The number of steps that were done; 0 if there is nothing to do.
    function advance(uint256 projectId, uint256 maxSteps) external returns (uint256 steps);

    /// @notice Credit a withheld reward once it can no longer be disputed, or the resolver has not ruled in time.
    function release(uint256 projectId, uint32 index) external;

    /// @notice Pay the caller's credit in `token` to `to`.
    function withdraw(address token, address to) external returns (uint256 amount);

    /// @notice Pay an account's credit to that account. Anyone may call.
    function withdrawFor(address account, address token) external returns (uint256 amount);

    // ---- AvsLogic only

    /// @notice Make the head final by an approved evaluation and write all credits. Moves no token and opens no task.
    /// @dev UNFINISHED is no evaluation: it ends the head's task like `expire`. The second time, the fee of the submission
    ///      goes from its bond to the treasury, or that of a baseline from its project's budget. A claim in a competition
    ///      is not charged for it.
    function settle(Verdict calldata verdict) external;

    /// @notice After the head's first task expired, put it back to REVEALED; after the second, make it EXPIRED
    ///         unless a further task was prepaid.
    function expire(uint40 projectId, uint32 index) external;

    /// @notice Hold a withheld reward back until the resolver rules. msg.value is the dispute's bond.
    function dispute(uint40 projectId, uint32 index, address disputer) external payable;

    /// @notice Rule on a dispute. Overturned: the reward goes back to the pool and the disputer gets its bond back; the
    ///         previous champion returns if no later task was opened, else the project is suspended. Upheld: the
    ///         contributor gets reward and bond.
    function resolve(uint40 projectId, uint32 index, bool isOverturned) external returns (address disputer);

    /// @notice Credit an operator's receiver with its part of each fee, as performer, attester and aggregator.
    /// @dev The remainder of rounding, less than one unit a signer and task, stays in the contract.
    function payOperator(address receiver, FeeShare[] calldata shares) external;

    // ---- PARAMETERS_ROLE

    /// @notice Set a token's least fee for new projects; zero forbids it. Existing projects keep their token.
    /// @dev Do not allow a token that rebases, takes a fee on transfers or can freeze this contract's balance: the
    ///      credits of its projects could then not be paid in full.
    function setToken(address token, uint96 minFee) external;

    // ---- readers

    function getProject(uint256 projectId) external view returns (Project memory);

    function projectCount() external view returns (uint256);

    /// @notice Return a project's gate, or zero if it has none.
    function gateOf(uint256 projectId) external view returns (address);

    function getSubmission(uint256 projectId, uint32 index) external view returns (Submission memory);

    /// @notice Return the id of a submission's latest task; zero if none was opened.
    function latestTaskOf(uint256 projectId, uint32 index) external view returns (bytes32);

    /// @notice Return whether the submission is pending and the champion has changed since its commit. WORSE and UNREVEALED
    ///         then cost one fee instead of the bond.
    function isOvertaken(uint256 projectId, uint32 index) external view returns (bool);

    /// @notice Return how many of a submission's prepaid tasks have not started.
    function prepaidTasks(uint256 projectId, uint32 index) external view returns (uint8);

    /// @notice Return how many submissions pool and budget can still pay, beside the one that is evaluated now.
    function coveredEntries(uint256 projectId) external view returns (uint256);

    /// @notice Return what the head needed when `advance` last looked, and the last block in which it may come. NOTHING: no
    ///         time limit of the head runs.
    function waitOf(uint256 projectId) external view returns (uint32 index, Need need, uint256 until);

    function withheldReward(uint256 projectId, uint32 index) external view returns (WithheldReward memory);

    /// @notice Return a project's token and evaluation fee.
    function feeOf(uint256 projectId) external view returns (address token, uint96 fee);

    /// @notice Return the amount that the account can withdraw.
    function creditOf(address account, address token) external view returns (uint256);

    /// @notice Return all that the contract owes in a token: pools + budgets + bonds + withheld rewards + prepaid and
    ///         unclaimed fees + credits.
    function escrowOf(address token) external view returns (uint256);

    /// @notice Return the least fee of a project in this token; zero: the token is not allowed.
    function minFeeOf(address token) external view returns (uint96);

    /// @notice Return the commitment to commit, for those who build it on chain or by hand.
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
    event HeadWaits(uint256 indexed projectId, uint32 indexed index, Need need, uint256 until);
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

    error NotAvsLogic(address caller);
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
    error GateFixed();
    error DataKnown(uint256 projectId);
    error EnterThroughHoldout(uint256 projectId);
    error SubmissionNotNext(uint32 head);
    error NotOvertaken(uint32 index);
    error RevealTooEarly();
    error TooManyPending(uint256 maximum);
    error TooManyPendingOfAccount(uint256 maximum);
    error NothingWithheld(uint256 projectId, uint32 index);
    error WithheldUntil(uint64 until);
    error DisputeTooLate(uint64 until);
    error NotDisputed(uint256 projectId, uint32 index);
    error BadCid();
    error BadParameter(string name);
    error TokenNotAllowed(address token);
    error NothingToWithdraw();
    error ZeroAddress();
    error NotDeployed(string name, address where);
    error WrongWiring(address where, string getter, address found, address expected);
}
