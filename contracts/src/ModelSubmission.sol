// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Address} from "@openzeppelin/contracts/utils/Address.sol";

import {MarketDesk} from "./MarketDesk.sol";
import {MarketStorage} from "./MarketStorage.sol";
import {OfferDesk} from "./OfferDesk.sol";
import {ProjectDesk} from "./ProjectDesk.sol";
import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {IAvsGovernance} from "./interfaces/IAvsGovernance.sol";
import {IAvsLogic} from "./interfaces/IAvsLogic.sol";
import {IDepositStop} from "./interfaces/IDepositStop.sol";
import {IHoldout} from "./interfaces/IHoldout.sol";
import {IModelSubmission} from "./interfaces/IModelSubmission.sol";
import {Champions} from "./libraries/projects/Champions.sol";
import {Consents} from "./libraries/projects/Consents.sol";
import {Digests} from "./libraries/Digests.sol";
import {Endings} from "./libraries/projects/Endings.sol";
import {Escrow} from "./libraries/projects/Escrow.sol";
import {Gates} from "./libraries/projects/Gates.sol";
import {Offers} from "./libraries/projects/Offers.sol";
import {Pools} from "./libraries/projects/Pools.sol";
import {ProjectRules} from "./libraries/projects/ProjectRules.sol";
import {Projects} from "./libraries/projects/Projects.sol";
import {Queue} from "./libraries/projects/Queue.sol";
import {Rewards} from "./libraries/projects/Rewards.sol";
import {Roles} from "./libraries/Roles.sol";
import {Submissions} from "./libraries/projects/Submissions.sol";
import {Tokens} from "./libraries/Tokens.sol";
import {Wiring} from "./libraries/Wiring.sol";
import {Ledger, Market, Need, ProjectEntry, ProjectRecord} from "./types/Market.sol";
import {
    Code,
    FeeShare,
    Offer,
    OfferTerms,
    Project,
    ProjectParams,
    Submission,
    SubmissionStatus,
    TaskFunds,
    Verdict,
    WithheldReward
} from "./types/Types.sol";

/// @title The market: manages projects and submissions, and holds their rewards, bonds and fees in escrow.
/// @dev A project's submissions become final strictly in commit order:
///
///     commit → COMMITTED ── reveal, which opens its task ──→ EVALUATING ── settle ──→ FINAL (six outcomes)
///                  │                                          │      ↑
///                  │ not revealed in time                     │ first expiry: REVEALED, then advance
///                  ├───────→ UNREVEALED, also by forfeit      ↓ no free or prepaid task left
///                  └───────→ CANCELLED: cannot open        EXPIRED
///
///     offer:   COMMITTED ── offer, at any place in the queue ──→ REVEALED ── advance, at its turn ──→ EVALUATING
///              or CANCELLED, with its whole bond, if other wins have left too little for it
///     key:     settle → AWAITING_KEY ── publishKey ──→ WITHHELD;  AWAITING_KEY ── undoWin ──→ back to the pool
///     project: BASELINE → OPEN → CLOSED;  OPEN | CLOSED → SUSPENDED → CLOSED;  BASELINE → CANCELLED
///     reward:  settle → WITHHELD ── release ──→ credited;  WITHHELD → DISPUTED ── resolve, release ──→ credited or back
///
///      Funds enter through createProject, topUp, commit, extend and dispute, and leave only through withdrawals. All
///      other calls move them between pools, budgets, bonds, withheld rewards, attesters' fees and credits.
contract ModelSubmission is IModelSubmission, MarketStorage {
    using Champions for Market;
    using Consents for Market;
    using Endings for Market;
    using Escrow for Ledger;
    using Gates for ProjectEntry;
    using Projects for Market;
    using Projects for ProjectEntry;
    using Queue for Market;
    using Submissions for ProjectEntry;

    uint64 public constant ESCROW_GRACE = Projects.ESCROW_GRACE;
    uint40 public constant KEY_BLOCKS = Champions.KEY_BLOCKS;

    IAdministration public immutable administration;
    address public immutable avsLogic;
    IAttestationCenter public immutable attestationCenter;
    address public immutable treasury;
    address public immutable holdout;

    ProjectDesk private immutable _desk;
    OfferDesk private immutable _offerDesk;

    modifier onlyAvsLogic() {
        if (msg.sender != avsLogic) revert NotAvsLogic(msg.sender);
        _;
    }

    constructor(
        IAdministration administration_,
        IAvsGovernance governance,
        IAttestationCenter attestationCenter_,
        // slither-disable-next-line missing-zero-check The deployment checks the wiring.
        address avsLogic_,
        address treasury_,
        IHoldout holdout_,
        ProjectDesk desk,
        OfferDesk offerDesk,
        Limits memory limits_,
        InitialToken[] memory tokens
    ) {
        if (treasury_ == address(0)) revert ZeroAddress();
        Wiring.validate(
            administration_, governance, attestationCenter_, IAvsLogic(avsLogic_), treasury_, limits_.firstProject
        );
        Wiring.validateHoldout(holdout_, administration_, treasury_);
        Wiring.validateDesks(
            desk, offerDesk, MarketDesk.Links(administration_, attestationCenter_, treasury_, address(holdout_))
        );
        ProjectRules.validateLimits(limits_, governance.unbondingBlocks());
        administration = administration_;
        avsLogic = avsLogic_;
        attestationCenter = attestationCenter_;
        treasury = treasury_;
        holdout = address(holdout_);
        _desk = desk;
        _offerDesk = offerDesk;
        _market.limits = limits_;
        _market.escrow.setToken(Tokens.COIN, limits_.coinMinFee);
        for (uint256 i = 0; i < tokens.length; ++i) {
            _market.escrow.setToken(tokens[i].token, tokens[i].minFee);
            _market.escrow.setPrizeCap(tokens[i].token, tokens[i].prizeCap);
        }
    }

    // ---- project owners (implemented in ProjectDesk)

    /// @inheritdoc IModelSubmission
    function createProject(ProjectParams calldata params) external payable returns (uint256 projectId) {
        // slither-disable-next-line redundant-statements It keeps its name in the ABI without a compiler warning.
        params; // forwarded as raw calldata: code to re-encode the struct would exceed the contract size limit
        return abi.decode(_callDesk(msg.data), (uint256));
    }

    /// @inheritdoc IModelSubmission
    function createGatedProject(ProjectParams calldata params, address gate)
        external
        payable
        returns (uint256 projectId)
    {
        (params, gate); // forwarded as in `createProject`
        return abi.decode(_callDesk(msg.data), (uint256));
    }

    /// @inheritdoc IModelSubmission
    function topUp(uint256 projectId, uint96 pool, uint96 budget) external payable {
        _callDesk(abi.encodeCall(ProjectDesk.topUp, (projectId, pool, budget)));
    }

    /// @inheritdoc IModelSubmission
    function setMetadata(uint256 projectId, string calldata metadataCid) external {
        _callDesk(abi.encodeCall(ProjectDesk.setMetadata, (projectId, metadataCid)));
    }

    /// @inheritdoc IModelSubmission
    function setGate(uint256 projectId, address gate, uint40 until) external {
        _callDesk(abi.encodeCall(ProjectDesk.setGate, (projectId, gate, until)));
    }

    /// @inheritdoc IModelSubmission
    function setSponsor(uint256 projectId, address sponsor, uint32 places) external {
        _callDesk(abi.encodeCall(ProjectDesk.setSponsor, (projectId, sponsor, places)));
    }

    /// @inheritdoc IModelSubmission
    function closeProject(uint256 projectId) external {
        _callDesk(abi.encodeCall(ProjectDesk.closeProject, (projectId)));
    }

    /// @inheritdoc IModelSubmission
    function withdrawEscrow(uint256 projectId) external {
        _callDesk(abi.encodeCall(ProjectDesk.withdrawEscrow, (projectId)));
    }

    // ---- contributors

    /// @inheritdoc IModelSubmission
    function commit(uint256 projectId, bytes32 commitment) external payable nonReentrant returns (uint32 index) {
        return _enter(projectId, commitment, msg.sender);
    }

    /// @inheritdoc IModelSubmission
    function commitFor(uint256 projectId, bytes32 commitment, address author, bytes calldata signature)
        external
        payable
        nonReentrant
        returns (uint32 index)
    {
        if (msg.sender != holdout) _market.useEntry(author, commitment, signature);
        return _enter(projectId, commitment, author);
    }

    /// @inheritdoc IModelSubmission
    function offer(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        OfferTerms calldata terms
    ) external {
        (projectId, index, parametersCid, salt, terms); // forwarded as in `createProject`
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function offerFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        OfferTerms calldata terms,
        bytes calldata signature
    ) external {
        (projectId, index, parametersCid, salt, terms, signature);
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function reveal(uint256 projectId, uint32 index, string calldata parametersCid, bytes32 salt) external {
        (projectId, index, parametersCid, salt);
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function revealFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        bytes calldata signature
    ) external {
        (projectId, index, parametersCid, salt, signature);
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function forfeit(uint256 projectId, uint32 index) external {
        _callDesk(abi.encodeCall(ProjectDesk.forfeit, (projectId, index)));
    }

    /// @inheritdoc IModelSubmission
    function extend(uint256 projectId, uint32 index, uint8 tasks) external payable {
        _callDesk(abi.encodeCall(ProjectDesk.extend, (projectId, index, tasks)));
    }

    function _enter(uint256 projectId, bytes32 commitment, address contributor) private returns (uint32 index) {
        administration.requireRunning();
        ProjectEntry storage entry = _market.entryOf(projectId);
        // Holdout commits and reveals in one call. A copy could not win there, because registration has closed.
        // Its commits bring no new funds either: it already holds their bonds.
        if (msg.sender != holdout) {
            _market.escrow.requireDepositsOpen();
            _committedAt = block.number;
        }
        entry.requireUnseen(projectId, entry.project.submissionCount);
        index = entry.push(projectId, commitment, contributor, _market.limits);
        emit SubmissionCommitted(projectId, index, contributor, commitment);
        // Holdout's own submission is the check of a test set, which has no bond. It cannot sign for anyone else's call.
        if (contributor != holdout) _market.escrow.collect(_market.tokenOf(entry.project), entry.project.bond);
    }

    // ---- anyone

    /// @inheritdoc IModelSubmission
    function advance(uint256 projectId, uint256 maxSteps) external returns (uint256 steps) {
        return abi.decode(_callDesk(abi.encodeCall(ProjectDesk.advance, (projectId, maxSteps))), (uint256));
    }

    /// @inheritdoc IModelSubmission
    function publishKey(uint256 projectId, uint32 index, bytes32 key) external {
        (projectId, index, key);
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function undoWin(uint256 projectId, uint32 index) external {
        (projectId, index);
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function release(uint256 projectId, uint32 index) external nonReentrant {
        _market.release(projectId, index);
    }

    /// @inheritdoc IModelSubmission
    function withdraw(address token, address to) external nonReentrant returns (uint256) {
        return _market.escrow.payOut(msg.sender, token, to);
    }

    /// @inheritdoc IModelSubmission
    function withdrawFor(address account, address token) external nonReentrant returns (uint256) {
        return _market.escrow.payOut(account, token, account);
    }

    /// @inheritdoc IModelSubmission
    function withdrawBySig(address account, address token, address to, uint40 expiry, bytes calldata signature)
        external
        nonReentrant
        returns (uint256)
    {
        _market.useWithdrawal(account, token, to, expiry, signature);
        return _market.escrow.payOut(account, token, to);
    }

    // ---- Holdout (implemented in ProjectDesk)

    /// @inheritdoc IModelSubmission
    function setGuarantee(uint256 projectId, uint96 amount, uint32 idleBlocks) external {
        _callDesk(abi.encodeCall(ProjectDesk.setGuarantee, (projectId, amount, idleBlocks)));
    }

    /// @inheritdoc IModelSubmission
    function forfeitGuarantee(uint256 projectId) external returns (uint96 amount) {
        return abi.decode(_callDesk(abi.encodeCall(ProjectDesk.forfeitGuarantee, (projectId))), (uint96));
    }

    /// @inheritdoc IModelSubmission
    function probeToken(address token, uint256 amount) external {
        _callDesk(abi.encodeCall(ProjectDesk.probeToken, (token, amount)));
    }

    // ---- AvsLogic

    /// @inheritdoc IModelSubmission
    function settle(Verdict calldata verdict) external onlyAvsLogic nonReentrant {
        if (verdict.evaluation.code == Code.UNFINISHED) _endTask(verdict.projectId, verdict.submissionIndex, true);
        else _market.conclude(verdict, treasury);
    }

    /// @inheritdoc IModelSubmission
    function expire(uint40 projectId, uint32 index) external onlyAvsLogic nonReentrant {
        _endTask(projectId, index, false);
    }

    function _endTask(uint40 projectId, uint32 index, bool isUnfinished) private {
        _callDesk(abi.encodeCall(ProjectDesk.endTask, (projectId, index, isUnfinished)));
    }

    /// @inheritdoc IModelSubmission
    function dispute(uint40 projectId, uint32 index, address disputer) external payable onlyAvsLogic {
        (projectId, index, disputer);
        _forwardToOfferDesk();
    }

    /// @inheritdoc IModelSubmission
    function resolve(uint40 projectId, uint32 index, bool isOverturned)
        external
        onlyAvsLogic
        returns (address disputer)
    {
        (projectId, index, isOverturned);
        return abi.decode(_forwardToOfferDesk(), (address));
    }

    /// @inheritdoc IModelSubmission
    function payOperator(address receiver, FeeShare[] calldata shares) external onlyAvsLogic nonReentrant {
        // Merge consecutive shares in the same token. A write and an event for each share would cost a third more gas.
        address token = Tokens.COIN;
        uint256 sum = 0;
        for (uint256 i = 0; i < shares.length; ++i) {
            ProjectRecord storage project = _market.entries[shares[i].projectId].project;
            address next = _market.tokenOf(project);
            if (next != token) {
                _market.escrow.credit(receiver, token, sum);
                (token, sum) = (next, 0);
            }
            sum += Rewards.shareOf(project.fee, shares[i]);
        }
        _market.escrow.credit(receiver, token, sum);
    }

    // ---- roles

    /// @inheritdoc IModelSubmission
    function setToken(address token, uint96 minFee) external {
        _callDesk(abi.encodeCall(ProjectDesk.setToken, (token, minFee)));
    }

    /// @inheritdoc IModelSubmission
    function setPrizeCap(address token, uint96 cap) external {
        administration.requireRole(Roles.PARAMETERS, msg.sender);
        _market.escrow.setPrizeCap(token, cap);
    }

    /// @inheritdoc IDepositStop
    function setDepositsStopped(bool isStopped) external {
        administration.requireRole(Roles.GUARDIAN, msg.sender);
        _market.escrow.areDepositsStopped = isStopped;
        emit DepositsStoppedChanged(isStopped);
    }

    /// @dev Delegatecall ProjectDesk, which runs its code on this contract's storage.
    function _callDesk(bytes memory call) private returns (bytes memory) {
        return Address.functionDelegateCall(address(_desk), call);
    }

    /// @dev Delegatecall the function of OfferDesk that has the same name and arguments as the current call.
    function _forwardToOfferDesk() private returns (bytes memory) {
        return Address.functionDelegateCall(address(_offerDesk), msg.data);
    }

    // ---- views

    /// @inheritdoc IModelSubmission
    function projectCount() external view returns (uint256) {
        return _market.projectCount;
    }

    /// @inheritdoc IModelSubmission
    function metadataChangedAt(uint256 projectId) external view returns (uint40) {
        return _market.entryOf(projectId).metadataChangedAt;
    }

    /// @inheritdoc IModelSubmission
    function gateOf(uint256 projectId) external view returns (address) {
        return _market.entryOf(projectId).gate.where;
    }

    /// @inheritdoc IModelSubmission
    function commitmentOf(uint256 projectId, address contributor, string calldata parametersCid, bytes32 salt)
        external
        view
        returns (bytes32)
    {
        return Digests.commitment(block.chainid, address(this), projectId, contributor, parametersCid, salt);
    }

    /// @inheritdoc IModelSubmission
    function getProject(uint256 projectId) external view returns (Project memory) {
        ProjectEntry storage entry = _market.entryOf(projectId);
        return entry.toView(_market.tokenOf(entry.project));
    }

    /// @inheritdoc IModelSubmission
    function getSubmission(uint256 projectId, uint32 index) external view returns (Submission memory submission) {
        submission = _market.entryOf(projectId).submissions[index];
        if (submission.status == SubmissionStatus.NONE) revert UnknownSubmission(projectId, index);
    }

    /// @inheritdoc IModelSubmission
    function getOffer(uint256 projectId, uint32 index) external view returns (Offer memory) {
        return Offers.offerOf(_market.entryOf(projectId), index);
    }

    /// @inheritdoc IModelSubmission
    function taskFundsOf(uint256 projectId, uint32 k) external view returns (TaskFunds memory) {
        return _market.entryOf(projectId).funds[k];
    }

    /// @inheritdoc IModelSubmission
    function latestTaskOf(uint256 projectId, uint32 index) external view returns (bytes32) {
        return _market.entryOf(projectId).lastTaskOf(projectId, index);
    }

    /// @inheritdoc IModelSubmission
    function isOvertaken(uint256 projectId, uint32 index) external view returns (bool) {
        ProjectEntry storage entry = _market.entryOf(projectId);
        return index >= entry.project.head && entry.isOvertaken(index);
    }

    /// @inheritdoc IModelSubmission
    function prepaidTasks(uint256 projectId, uint32 index) external view returns (uint8) {
        return _market.entryOf(projectId).extensions[index].prepaid;
    }

    /// @inheritdoc IModelSubmission
    function boughtTasks(uint256 projectId, uint32 index) external view returns (uint16) {
        return _market.entryOf(projectId).extensions[index].bought;
    }

    /// @inheritdoc IModelSubmission
    function missedTasks(uint256 projectId, uint32 index) external view returns (uint8) {
        return _market.entryOf(projectId).missedTasks[index];
    }

    /// @inheritdoc IModelSubmission
    function nonceOf(address account) external view returns (uint256) {
        return _market.nonces[account];
    }

    /// @inheritdoc IModelSubmission
    function coveredEntries(uint256 projectId) external view returns (uint256) {
        return Pools.coveredEntries(_market.entryOf(projectId));
    }

    /// @inheritdoc IModelSubmission
    function waitOf(uint256 projectId) external view returns (uint32 index, Need need, uint256 until) {
        return _market.waitOf(projectId);
    }

    /// @inheritdoc IModelSubmission
    function withheldReward(uint256 projectId, uint32 index) external view returns (WithheldReward memory) {
        return _market.entries[projectId].withheld[index];
    }

    /// @inheritdoc IModelSubmission
    function feeOf(uint256 projectId) external view returns (address token, uint96 fee) {
        ProjectRecord storage project = _market.entries[projectId].project;
        return (_market.tokenOf(project), project.fee);
    }

    /// @inheritdoc IModelSubmission
    function creditOf(address account, address token) external view returns (uint256) {
        return _market.escrow.credits[account][token];
    }

    /// @inheritdoc IModelSubmission
    function escrowOf(address token) external view returns (uint256) {
        return _market.escrow.owed[token];
    }

    /// @inheritdoc IModelSubmission
    function minFeeOf(address token) external view returns (uint96) {
        return _market.escrow.minFeeOf(token);
    }

    /// @inheritdoc IModelSubmission
    function prizeCapOf(address token) external view returns (uint96) {
        return _market.escrow.prizeCaps[token];
    }

    /// @inheritdoc IDepositStop
    function areDepositsStopped() external view returns (bool) {
        return _market.escrow.areDepositsStopped;
    }

    /// @inheritdoc IModelSubmission
    function limits() external view returns (Limits memory) {
        return _market.limits;
    }
}
