// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {EIP712} from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";

import {BlsSignatureVerifier} from "./BlsSignatureVerifier.sol";
import {PrevRandaoSeedSource} from "./PrevRandaoSeedSource.sol";
import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "./interfaces/IAvsGovernance.sol";
import {IAvsLogic} from "./interfaces/IAvsLogic.sol";
import {IModelSubmission} from "./interfaces/IModelSubmission.sol";
import {Certificates} from "./libraries/tasks/Certificates.sol";
import {Digests} from "./libraries/Digests.sol";
import {Markets} from "./libraries/tasks/Markets.sol";
import {OperatorSet} from "./libraries/operators/OperatorSet.sol";
import {Rewards} from "./libraries/projects/Rewards.sol";
import {Roles} from "./libraries/Roles.sol";
import {Settings} from "./libraries/tasks/Settings.sol";
import {Settlements} from "./libraries/tasks/Settlements.sol";
import {Slashes} from "./libraries/operators/Slashes.sol";
import {Tasks} from "./libraries/tasks/Tasks.sol";
import {Center, SettlementParts} from "./types/Center.sol";
import {
    Certificate,
    CertifiedTask,
    Code,
    Evaluation,
    FeeShare,
    Operator,
    OperatorStatus,
    SealedSet,
    SignedVote,
    Task,
    TaskInfo,
    TaskRequest,
    Verdict
} from "./types/Types.sol";

/// @title Tracks evaluation tasks, verifies their certificates, and handles fee claims, disputes and conflict proofs.
/// @dev It holds no funds. It inherits the signature verifier and the seed source, because calling them as separate
///      contracts would add 6,600 gas to every certificate.
///
///      The states of a task: NONE ─ openTask ─► OPEN ─ approval ─► SETTLED, or OPEN ─ expireTask ─► EXPIRED.
contract AttestationCenter is IAttestationCenter, EIP712, BlsSignatureVerifier, PrevRandaoSeedSource {
    using Certificates for Certificates.Posting;
    using Markets for Center;
    using Settings for Center;
    using Settlements for Center;
    using Slashes for Center;
    using Tasks for Center;

    /// @dev The addresses that this contract works with. The contracts among them need not be deployed yet.
    struct Wiring {
        IAdministration administration;
        IAvsGovernance governance;
        IAvsLogic avsLogic;
        IModelSubmission modelSubmission;
        address treasury;
    }

    IAdministration public immutable administration;
    IAvsGovernance public immutable governance;
    IAvsLogic public immutable avsLogic;
    IModelSubmission public immutable modelSubmission;
    address public immutable treasury;

    Center private _center;

    constructor(Wiring memory wiring, Parameters memory parameters_)
        EIP712(Digests.DOMAIN_NAME, Digests.DOMAIN_VERSION)
    {
        administration = wiring.administration;
        governance = wiring.governance;
        avsLogic = wiring.avsLogic;
        modelSubmission = wiring.modelSubmission;
        treasury = wiring.treasury;
        _center.setParameters(parameters_);
    }

    // ---- tasks

    /// @inheritdoc IAttestationCenter
    function openTask(TaskRequest calldata request) external {
        if (msg.sender != address(marketOf(request.projectId))) revert NotModelSubmission(msg.sender);
        Markets.validate(request);
        _center.requireRunning();
        uint32 version = governance.latestVersion();
        SealedSet memory set = OperatorSet.factsOf(address(governance), version);
        if (!_center.canUse(set)) revert TooFewOperators(set.count, _center.minOperators);
        _center.open(request, version);
    }

    /// @inheritdoc IAttestationCenter
    function fixSeed(bytes32 taskId, bytes calldata header) external returns (bytes32 seed) {
        seed = _center.seeds[taskId];
        if (seed != 0) return seed;
        seed = _deriveSeed(taskId, _center.requireTask(taskId), header);
        _center.seeds[taskId] = seed;
        emit SeedFixed(taskId, seed);
    }

    /// @inheritdoc IAttestationCenter
    function submitTask(TaskInfo calldata info, Certificate calldata certificate) external {
        _center.requireRunning();
        Certificates.Posting memory posting = _check(info, certificate);
        Certificates.requireSigned(posting.vote, 1, certificate.signature);
        _conclude(posting, info, certificate);
    }

    /// @inheritdoc IAttestationCenter
    function submitTasks(CertifiedTask[] calldata tasks, bytes calldata signature) external {
        _center.requireRunning();
        // slither-disable-next-line uninitialized-local It starts empty.
        bytes memory votes;
        // slither-disable-next-line uninitialized-local The first task sets it.
        uint256 market;
        for (uint256 i = 0; i < tasks.length; ++i) {
            Certificates.Posting memory posting = _check(tasks[i].info, tasks[i].certificate);
            if (i == 0) market = Markets.numberOf(posting.task.projectId);
            else if (Markets.numberOf(posting.task.projectId) != market) revert TasksOfTwoMarkets();
            votes = bytes.concat(votes, posting.vote);
            // Apply it now, so that the next task sees the new state. An invalid signature reverts everything below.
            _conclude(posting, tasks[i].info, tasks[i].certificate);
        }
        Certificates.requireSigned(votes, tasks.length, signature);
    }

    /// @inheritdoc IAttestationCenter
    function expireTask(bytes32 taskId) external {
        Task memory task = _center.expire(taskId);
        emit TaskExpired(taskId);
        IAvsLogic logic = _logicOf(task.projectId);
        if (!Tasks.isUnfinished(task)) return logic.afterTaskExpiry(task.projectId, task.submissionIndex);
        // slither-disable-next-line uninitialized-local Nobody earns anything: all other numbers are zero.
        Verdict memory verdict;
        (verdict.projectId, verdict.submissionIndex) = (task.projectId, task.submissionIndex);
        (verdict.evaluation.taskId, verdict.evaluation.code) = (taskId, Code.UNFINISHED);
        logic.afterTaskSubmission(verdict);
    }

    // ---- fees

    /// @inheritdoc IAttestationCenter
    function claim(address operator, uint64 upTo) external {
        _claim(operator, Settlements.Span(0, 0, upTo));
    }

    /// @inheritdoc IAttestationCenter
    function claimIn(uint8 market, address operator, uint64 upTo) external {
        _claim(operator, Settlements.Span(market, 0, upTo));
    }

    /// @dev Claim an operator's earnings up to `span.end`. `span.from` is overwritten with the operator's cursor.
    function _claim(address operator, Settlements.Span memory span) private {
        Operator memory record = governance.getOperator(operator);
        // An unregistered address has an empty record, and would otherwise claim the fees of slot 0.
        if (record.status == OperatorStatus.NONE) revert NothingToClaim();
        span.from = _center.cursorOf(span.market, operator, record.firstSettlement);
        if (span.end > settlementCount()) span.end = settlementCount();
        if (span.end <= span.from) revert NothingToClaim();
        _center.cursors[span.market][operator] = span.end;
        if (span.market == 0) emit FeesClaimed(operator, span.from, span.end);
        else emit FeesClaimedIn(span.market, operator, span.from, span.end);

        FeeShare[] memory shares = _center.earnedBy(governance, record, span);
        if (shares.length != 0) _logicIn(span.market).payOperator(record.rewardsReceiver, shares);
    }

    // ---- disputes and proofs

    /// @inheritdoc IAttestationCenter
    function dispute(bytes32 taskId) external payable {
        Task memory task = _center.requireSettled(taskId);
        emit TaskDisputed(taskId, msg.sender);
        _logicOf(task.projectId).afterDispute{value: msg.value}(task.projectId, task.submissionIndex, msg.sender);
    }

    /// @inheritdoc IAttestationCenter
    function resolve(bytes32 taskId, bool isOverturned) external {
        administration.requireRole(Roles.RESOLVER, msg.sender);
        Task memory task = _center.requireSettled(taskId);
        emit DisputeResolved(taskId, isOverturned);
        address disputer = _logicOf(task.projectId).afterResolution(task.projectId, task.submissionIndex, isOverturned);
        if (isOverturned) _center.punishSigners(taskId, task, governance, disputer, treasury);
    }

    /// @inheritdoc IAttestationCenter
    function proveConflict(SignedVote calldata first, SignedVote calldata second, bytes calldata header) external {
        bytes32 taskId = first.evaluation.taskId;
        Task memory task = _center.requireTask(taskId);
        bytes32 seed = _seedFor(taskId, task, header);
        uint128 culprits = Certificates.checkConflict(first, second, task, seed, _domainSeparatorV4(), governance);

        uint256 amount = _center.punishCulprits(taskId, task.setVersion, culprits, governance, treasury);
        if (amount == 0) revert NothingToSlash();
        // slither-disable-next-line reentrancy-events The call returns the amount, and each case slashes only once.
        emit ConflictProven(taskId, first.evaluation.attempt, culprits, amount);
    }

    // ---- parameters

    /// @inheritdoc IAttestationCenter
    function setParameters(Parameters calldata next) external {
        administration.requireRole(Roles.PARAMETERS, msg.sender);
        _center.setParameters(next);
    }

    /// @inheritdoc IAttestationCenter
    function admitMarket(uint8 number, IAvsLogic logic) external {
        administration.requireRole(Roles.PARAMETERS, msg.sender);
        _center.admit(number, logic);
    }

    /// @inheritdoc IAttestationCenter
    function notePause(uint64 until) external {
        if (msg.sender != address(administration)) revert NotAdministration(msg.sender);
        _center.pausedUntil = until;
    }

    // ---- steps of submitTask and submitTasks

    /// @dev Validate a certificate, except for its aggregate signature.
    function _check(TaskInfo calldata info, Certificate calldata certificate)
        private
        view
        returns (Certificates.Posting memory posting)
    {
        posting.evaluation = abi.decode(info.data, (Evaluation));
        bytes32 taskId = posting.evaluation.taskId;
        posting.task = _center.tasks[taskId];
        posting.checkAttempt(certificate.approved);
        bytes32 seed = _seedFor(taskId, posting.task, certificate.header);
        (posting.set, posting.blob) = OperatorSet.load(address(governance), posting.task.setVersion);
        posting.checkPoster(certificate.posterSlot);
        posting.checkPerformer(_domainSeparatorV4(), seed, info, certificate.performerSignature);
        posting.checkContent(seed, info.proofOfTask);
        posting.checkVotes(_domainSeparatorV4(), certificate);
    }

    function _conclude(Certificates.Posting memory posting, TaskInfo calldata info, Certificate calldata certificate)
        private
    {
        if (!certificate.approved) _reject(posting, certificate.bitmap);
        else if (posting.isUnfinished) _noteUnfinished(posting, certificate.bitmap);
        else _approve(posting, info, certificate);
    }

    function _seedFor(bytes32 taskId, Task memory task, bytes calldata header) private view returns (bytes32 seed) {
        if (header.length != 0) return _deriveSeed(taskId, task, header);
        seed = _center.seeds[taskId];
        if (seed == 0) revert SeedNotFixed(taskId);
    }

    function _deriveSeed(bytes32 taskId, Task memory task, bytes calldata header) private view returns (bytes32) {
        bytes32 randomness = randomnessOf(task.seedBlock, header);
        return Digests.seed(randomness, block.chainid, address(marketOf(task.projectId)), taskId);
    }

    function _approve(Certificates.Posting memory posting, TaskInfo calldata info, Certificate calldata certificate)
        private
    {
        Task memory task = posting.task;
        Evaluation memory evaluation = posting.evaluation;
        // Only the operator whose turn it is earns the aggregator's share, so copying its calldata does not pay.
        bool hasTurn = posting.hasTurn(certificate.posterSlot, _center.turnBlocks);
        uint32 signedShare = Rewards.shareOfWhole(posting.signedStake, posting.set.totalStake);
        uint32 number = _center.recordApproval(
            certificate.bitmap,
            task.setVersion,
            hasTurn,
            SettlementParts({
                projectId: task.projectId,
                performerSlot: posting.performerSlot,
                posterSlot: certificate.posterSlot,
                signedShare: signedShare
            })
        );
        _center.close(evaluation.taskId, number);
        emit TaskSubmitted(
            evaluation.taskId,
            evaluation.attempt,
            evaluation.performer,
            msg.sender,
            posting.evaluationHash,
            certificate.bitmap,
            posting.signedStake,
            number,
            info.proofOfTask
        );
        // slither-disable-next-line calls-loop If a batch reverts, its certificates can be posted one by one.
        _logicOf(task.projectId)
            .afterTaskSubmission(
                Verdict({
                projectId: task.projectId,
                submissionIndex: task.submissionIndex,
                evaluation: evaluation,
                isAggregatorPaid: hasTurn,
                signedShare: signedShare,
                signedStake: posting.signedStake,
                totalStake: posting.set.totalStake
            })
            );
    }

    function _noteUnfinished(Certificates.Posting memory posting, uint128 bitmap) private {
        Evaluation memory evaluation = posting.evaluation;
        _center.noteUnfinished(evaluation.taskId);
        emit TaskUnfinished(evaluation.taskId, evaluation.attempt, evaluation.performer, bitmap);
    }

    function _reject(Certificates.Posting memory posting, uint128 bitmap) private {
        Evaluation memory evaluation = posting.evaluation;
        _center.endAttempt(evaluation.taskId, posting.effectiveAttempt);
        emit TaskRejected(evaluation.taskId, evaluation.attempt, evaluation.performer, posting.evaluationHash, bitmap);
    }

    // ---- markets

    /// @inheritdoc IAttestationCenter
    function marketOf(uint256 projectId) public view returns (IModelSubmission) {
        uint256 number = Markets.numberOf(projectId);
        return number == 0 ? modelSubmission : _center.markets[number].modelSubmission;
    }

    function _logicOf(uint40 projectId) private view returns (IAvsLogic) {
        return _logicIn(Markets.numberOf(projectId));
    }

    function _logicIn(uint256 market) private view returns (IAvsLogic) {
        return market == 0 ? avsLogic : _center.markets[market].avsLogic;
    }

    // ---- views

    /// @inheritdoc IAttestationCenter
    function canOpen() external view returns (bool) {
        uint32 version = governance.latestVersion();
        return !_center.isPaused() && _center.canUse(OperatorSet.factsOf(address(governance), version));
    }

    /// @inheritdoc IAttestationCenter
    function getTask(bytes32 taskId) external view returns (Task memory) {
        return _center.tasks[taskId];
    }

    /// @inheritdoc IAttestationCenter
    function effectiveAttempt(bytes32 taskId) external view returns (uint8) {
        return Certificates.effectiveAttempt(_center.tasks[taskId], taskId);
    }

    /// @inheritdoc IAttestationCenter
    function seedOf(bytes32 taskId) external view returns (bytes32) {
        return _center.seeds[taskId];
    }

    /// @inheritdoc IAttestationCenter
    function parameters() external view returns (Parameters memory) {
        return _center.getParameters();
    }

    /// @inheritdoc IAttestationCenter
    function settlementCount() public view returns (uint64) {
        return _center.settlementCount;
    }

    /// @inheritdoc IAttestationCenter
    function cursorOf(address operator) external view returns (uint64) {
        return cursorIn(0, operator);
    }

    /// @inheritdoc IAttestationCenter
    function cursorIn(uint8 market, address operator) public view returns (uint64) {
        return _center.cursorOf(market, operator, governance.getOperator(operator).firstSettlement);
    }
}
