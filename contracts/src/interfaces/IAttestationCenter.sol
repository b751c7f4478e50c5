// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Certificate, CertifiedTask, SignedVote, Task, TaskInfo, TaskRequest} from "../types/Types.sol";
import {IAdministration} from "./IAdministration.sol";
import {IAvsGovernance} from "./IAvsGovernance.sol";
import {IAvsLogic} from "./IAvsLogic.sol";
import {IModelSubmission} from "./IModelSubmission.sol";
import {ISeedSource} from "./ISeedSource.sol";
import {ISignatureVerifier} from "./ISignatureVerifier.sol";

/// @title Tracks evaluation tasks, verifies their certificates, and handles fee claims, disputes and conflict proofs.
/// @dev It holds no funds.
interface IAttestationCenter is ISignatureVerifier, ISeedSource {
    /// @notice Settings that the timelock can change. `minOperators` applies to new tasks, and the others apply
    ///         immediately. A slash rate of 0 disables that slash.
    struct Parameters {
        uint8 minOperators;
        uint32 turnBlocks; // length of one operator's turn as aggregator
        uint16 guiltySlashBps; // has no effect, and remains for ABI compatibility; at most 500
        uint16 conflictSlashBps; // for an operator that cast conflicting votes; at most 2,000
        uint16 overturnedSlashBps; // for the signers of a verdict that the resolver overturned; at most 2,000
    }

    /// @notice Open a task with the latest sealed operator set. Only the project's market may call.
    /// @dev Reverts during a pause, and if the quorum or the task's duration is outside the allowed range.
    function openTask(TaskRequest calldata request) external;

    /// @notice Derive the task's seed from its seed block and store it. Anyone may call; idempotent.
    /// @param header The seed block's RLP-encoded header. Ignored if the seed is already stored.
    function fixSeed(bytes32 taskId, bytes calldata header) external returns (bytes32 seed);

    /// @notice Post a certificate. An approval settles the task, and a rejection ends the current attempt.
    /// @dev Any operator in the task's set may call, except during a pause. An approval is accepted until the deadline,
    ///      for any attempt that has begun. A rejection is accepted only for the effective attempt, and starts the next
    ///      attempt immediately. It slashes nobody.
    ///
    ///      An approval of UNFINISHED does not settle the task and pays nobody. It is accepted in the last
    ///      `attemptBlocks` before the deadline, and needs only enough stake that the rest cannot reach the quorum.
    ///      `expireTask` then reports it to the market.
    function submitTask(TaskInfo calldata info, Certificate calldata certificate) external;

    /// @notice Post the certificates of several tasks atomically, with a single signature check. See `submitTask`.
    /// @dev All tasks must belong to one market, because a market that reverts or burns gas would undo the others'
    ///      certificates.
    /// @param tasks The tasks and their certificates. The certificates' `signature` fields are ignored.
    /// @param signature The sum of the certificates' aggregate signatures.
    function submitTasks(CertifiedTask[] calldata tasks, bytes calldata signature) external;

    /// @notice Expire a task that has reached its deadline. Anyone may call.
    /// @dev The market is notified of the expiry or, if UNFINISHED was certified, receives a verdict with that code.
    function expireTask(bytes32 taskId) external;

    /// @notice Credit an operator's earnings from the settlements before `upTo` to its receiver. Anyone may call.
    /// @dev Covers the fees of market 0.
    function claim(address operator, uint64 upTo) external;

    /// @notice Like `claim`, for the fees of one market. Claims are per market, so that a market that cannot pay does
    ///         not block the others.
    function claimIn(uint8 market, address operator, uint64 upTo) external;

    /// @notice Dispute an IMPROVED verdict whose reward is still withheld. msg.value must be the dispute bond.
    function dispute(bytes32 taskId) external payable;

    /// @notice Rule on a dispute. RESOLVER_ROLE only.
    /// @dev If the verdict is overturned, its signers are slashed and the disputer receives
    ///      `AvsGovernance.informerReward`. Rulings slash an operator at most once within `epochBlocks`.
    function resolve(bytes32 taskId, bool isOverturned) external;

    /// @notice Slash all operators that signed both of two conflicting votes. Anyone may call, and the caller receives
    ///         `AvsGovernance.informerReward`.
    /// @dev Two votes in one attempt conflict if they approve different evaluations, or if one approves and one rejects
    ///      the same evaluation. Both must be for the task's canonical input, so a vote on a branch that a reorg
    ///      removed is not an offence. Each vote may have one signer or many. An operator that was slashed for a
    ///      conflict within `epochBlocks` is skipped, and the same proof can be sent again later.
    /// @param header The seed block's header, as for `fixSeed`.
    function proveConflict(SignedVote calldata first, SignedVote calldata second, bytes calldata header) external;

    /// @notice Set the parameters. PARAMETERS_ROLE only.
    function setParameters(Parameters calldata next) external;

    /// @notice Allow another market to open tasks. PARAMETERS_ROLE only. An admitted market can never be replaced.
    /// @param number The market's number. Its project ids start at number · 2³², and 0 is the deployment's original
    ///        market.
    /// @param logic The market's AvsLogic, from which the market's address is read.
    function admitMarket(uint8 number, IAvsLogic logic) external;

    /// @notice Update the local copy of `Administration.pausedUntil`. Administration only.
    function notePause(uint64 until) external;

    /// @notice Return whether a task can be opened now: there is no pause, and the latest sealed set has enough
    ///         operators and stake.
    function canOpen() external view returns (bool);

    function getTask(bytes32 taskId) external view returns (Task memory);

    /// @notice Return the seed that `fixSeed` stored, or zero if there is none.
    function seedOf(bytes32 taskId) external view returns (bytes32);

    /// @notice Return the task's current attempt. Reverts before the seed block, and from the deadline on.
    function effectiveAttempt(bytes32 taskId) external view returns (uint8);

    function parameters() external view returns (Parameters memory);

    /// @notice Return the number of settlements. They are numbered from 0.
    function settlementCount() external view returns (uint64);

    /// @notice Return the number of the settlement at which the operator's next claim starts.
    function cursorOf(address operator) external view returns (uint64);

    /// @notice Like `cursorOf`, for `claimIn`.
    function cursorIn(uint8 market, address operator) external view returns (uint64);

    /// @notice Return the market that a project id belongs to, or zero if that market has not been admitted.
    function marketOf(uint256 projectId) external view returns (IModelSubmission);

    function administration() external view returns (IAdministration);

    function governance() external view returns (IAvsGovernance);

    function avsLogic() external view returns (IAvsLogic);

    function modelSubmission() external view returns (IModelSubmission);

    function treasury() external view returns (address);

    event TaskOpened(
        bytes32 indexed taskId,
        uint256 indexed projectId,
        uint32 indexed submissionIndex,
        uint8 opening,
        bytes32 inputRoot,
        uint32 k,
        uint32 championIndex,
        uint32 setVersion,
        uint64 seedBlock,
        uint64 deadline
    );
    event SeedFixed(bytes32 indexed taskId, bytes32 seed);
    event TaskSubmitted(
        bytes32 indexed taskId,
        uint8 attempt,
        address indexed performer,
        address indexed aggregator,
        bytes32 evaluationHash,
        uint128 bitmap,
        uint96 signedStake,
        uint64 settlement,
        string proofOfTask
    );
    event TaskRejected(
        bytes32 indexed taskId, uint8 attempt, address indexed performer, bytes32 evaluationHash, uint128 bitmap
    );
    /// Emitted only by earlier releases, which slashed the performer of a rejected evaluation.
    event PerformerGuilty(bytes32 indexed taskId, uint8 attempt, address indexed performer, uint96 amount);
    event TaskUnfinished(bytes32 indexed taskId, uint8 attempt, address indexed performer, uint128 bitmap);
    event TaskExpired(bytes32 indexed taskId);
    event TaskDisputed(bytes32 indexed taskId, address indexed disputer);
    event DisputeResolved(bytes32 indexed taskId, bool isOverturned);
    event ConflictProven(bytes32 indexed taskId, uint8 attempt, uint128 culprits, uint256 amount);
    event FeesClaimed(address indexed operator, uint64 fromSettlement, uint64 upTo);
    event FeesClaimedIn(uint256 indexed market, address indexed operator, uint64 fromSettlement, uint64 upTo);
    event MarketAdmitted(uint8 indexed number, address indexed modelSubmission, address avsLogic);
    event ParametersChanged(Parameters parameters);

    error NotModelSubmission(address caller);
    error NotAdministration(address caller);
    error UnknownTask(bytes32 taskId);
    error BadTask();
    error TaskAlreadyExists(bytes32 taskId);
    error TaskNotOpen(bytes32 taskId);
    error TaskNotSettled(bytes32 taskId);
    error TooFewOperators(uint256 count, uint256 minimum);
    error SeedNotFixed(bytes32 taskId);
    error DeadlinePassed(uint64 deadline);
    error DeadlineNotPassed(uint64 deadline);
    error AttemptNotStarted(uint8 attempt);
    error NotEffectiveAttempt(uint8 attempt, uint8 effective);
    error UnfinishedTooEarly(uint64 from);
    error NotThePerformer(address performer, address expected);
    error BadPerformerSignature();
    error WrongReportHash();
    error WrongInputHash();
    error BadCode();
    error NotInOperatorSet(address caller);
    error EmptySlotSigned(uint8 slot);
    error NoSigners();
    error TasksOfTwoMarkets();
    error QuorumNotReached(uint96 signed, uint96 total);
    error BadAggregateSignature();
    error NotConflicting();
    error NothingToSlash();
    error NothingToClaim();
    error MarketAlreadyAdmitted(uint8 number);
    error BadParameter(string name);
}
