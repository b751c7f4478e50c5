// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {MarketDesk} from "./MarketDesk.sol";
import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {IHoldout} from "./interfaces/IHoldout.sol";
import {IModelSubmission} from "./interfaces/IModelSubmission.sol";
import {Endings} from "./libraries/projects/Endings.sol";
import {Escrow} from "./libraries/projects/Escrow.sol";
import {Extensions} from "./libraries/projects/Extensions.sol";
import {Gates} from "./libraries/projects/Gates.sol";
import {ProjectRules} from "./libraries/projects/ProjectRules.sol";
import {Projects} from "./libraries/projects/Projects.sol";
import {Queue} from "./libraries/projects/Queue.sol";
import {Roles} from "./libraries/Roles.sol";
import {Tokens} from "./libraries/Tokens.sol";
import {Guarantee, Ledger, Market, ProjectEntry, ProjectRecord, Sponsor} from "./types/Market.sol";
import {ProjectParams, ProjectStatus} from "./types/Types.sol";

/// @title Delegatecall target for ModelSubmission's owner actions, timeouts, forfeits, extensions, guarantees and tokens.
// slither-disable-next-line locked-ether Direct calls revert, so this contract never receives ETH.
contract ProjectDesk is MarketDesk {
    using Endings for Market;
    using Escrow for Ledger;
    using Gates for ProjectEntry;
    using Projects for Market;
    using Projects for ProjectEntry;
    using Queue for Market;

    modifier onlyHoldout() {
        if (msg.sender != _holdout) revert IModelSubmission.NotHoldout(msg.sender);
        _;
    }

    constructor(IAdministration administration, IAttestationCenter attestationCenter, address treasury, address holdout)
        MarketDesk(administration, attestationCenter, treasury, holdout)
    {}

    function createProject(ProjectParams calldata params) external payable nonReentrant returns (uint256 projectId) {
        ProjectRules.requireReward(params);
        return _create(params);
    }

    function createGatedProject(ProjectParams calldata params, address gate)
        external
        payable
        nonReentrant
        returns (uint256 projectId)
    {
        if (gate != _holdout) ProjectRules.requireReward(params);
        projectId = _create(params);
        _market.entries[projectId].setGate(projectId, gate, params.openUntil, _holdout);
    }

    function _create(ProjectParams calldata params) private returns (uint256 projectId) {
        _administration.requireRunning();
        _market.escrow.requireDepositsOpen();
        _market.escrow.requireWithinCap(params.token, params.pool);
        (uint16 tokenId, uint96 minFee) = _market.escrow.requireToken(params.token);
        ProjectRules.validate(params, _market.limits, minFee);
        projectId = _market.limits.firstProject + ++_market.projectCount;
        _market.entries[projectId].create(params, tokenId);
        emit IModelSubmission.ProjectCreated(projectId, msg.sender, params);

        _market.escrow.collect(params.token, uint256(params.pool) + params.budget);
        // slither-disable-next-line unused-return A baseline that cannot be evaluated yet waits for `advance`.
        _market.step(projectId, _attestationCenter, _administration.pausedUntil(), _treasury);
    }

    function topUp(uint256 projectId, uint96 pool, uint96 budget) external payable nonReentrant {
        ProjectEntry storage entry = _market.entryOf(projectId);
        address token = _market.tokenOf(entry.project);
        // Without a budget, a running competition could neither repeat its check nor evaluate its winner.
        if (pool != 0 || !entry.isCompetition()) _market.escrow.requireDepositsOpen();
        entry.topUp(projectId, pool, budget);
        if (pool != 0) _market.escrow.requireWithinCap(token, entry.project.poolFree);
        emit IModelSubmission.ToppedUp(projectId, pool, budget);
        _market.escrow.collect(token, uint256(pool) + budget);
    }

    function setMetadata(uint256 projectId, string calldata metadataCid) external {
        if (msg.sender != _market.entryOf(projectId).ownerOf()) {
            revert IModelSubmission.NotProjectOwner(msg.sender);
        }
        ProjectRules.validateCid(metadataCid);
        _market.entries[projectId].metadataChangedAt = uint40(block.number);
        emit IModelSubmission.MetadataChanged(projectId, metadataCid);
    }

    function setGate(uint256 projectId, address gate, uint40 until) external {
        ProjectEntry storage entry = _market.entryOf(projectId);
        if (msg.sender != entry.ownerOf()) revert IModelSubmission.NotProjectOwner(msg.sender);
        ProjectRules.validateEnd(until, "until");
        entry.setGate(projectId, gate, until, _holdout);
    }

    function setSponsor(uint256 projectId, address sponsor, uint32 places) external {
        ProjectEntry storage entry = _market.entryOf(projectId);
        if (msg.sender != entry.ownerOf()) revert IModelSubmission.NotProjectOwner(msg.sender);
        entry.project.hasExtras = true;
        entry.sponsor = Sponsor(sponsor, places);
        emit IModelSubmission.SponsorChanged(projectId, sponsor, places);
    }

    function closeProject(uint256 projectId) external nonReentrant {
        ProjectEntry storage entry = _market.entryOf(projectId);
        if (entry.isCompetition()) IHoldout(_holdout).requireClosable(projectId);
        entry.close(projectId);
        emit IModelSubmission.ProjectClosed(projectId);
    }

    function withdrawEscrow(uint256 projectId) external nonReentrant {
        ProjectEntry storage entry = _market.entryOf(projectId);
        ProjectRecord storage project = entry.project;
        if (project.status != ProjectStatus.CLOSED) revert IModelSubmission.ProjectStillOpen(projectId);
        bool isOwner = msg.sender == entry.ownerOf();
        if (!isOwner && block.timestamp < entry.closedAt + Projects.ESCROW_GRACE) {
            revert IModelSubmission.NotProjectOwner(msg.sender);
        }
        if (entry.pendingIn() > 0) revert IModelSubmission.SubmissionsPending(projectId);
        if (uint256(project.poolFree) + project.budgetFree == 0) revert IModelSubmission.NothingToWithdraw();
        _market.refund(projectId);
    }

    function forfeit(uint256 projectId, uint32 index) external nonReentrant {
        _market.forfeit(projectId, index, _treasury);
    }

    function extend(uint256 projectId, uint32 index, uint8 tasks) external payable nonReentrant {
        Extensions.prepay(_market, projectId, index, tasks);
    }

    function advance(uint256 projectId, uint256 maxSteps) external nonReentrant returns (uint256 steps) {
        // slither-disable-next-line unused-return It reverts for a project that does not exist.
        _market.entryOf(projectId);
        uint64 pausedUntil = _administration.pausedUntil();
        while (steps < maxSteps && _market.step(projectId, _attestationCenter, pausedUntil, _treasury)) ++steps;
    }

    function setGuarantee(uint256 projectId, uint96 amount, uint32 idleBlocks) external onlyHoldout nonReentrant {
        _market.entryOf(projectId).guarantee = Guarantee(amount, idleBlocks);
    }

    function forfeitGuarantee(uint256 projectId) external onlyHoldout nonReentrant returns (uint96) {
        return _market.forfeitGuarantee(projectId, _treasury);
    }

    /// @dev It has no reentrancy guard, because a caller could trip the guard to make a working token look blocked.
    function probeToken(address token, uint256 amount) external onlyHoldout {
        Tokens.roundTrip(token, amount);
        revert IModelSubmission.TokenWorks();
    }

    /// @dev Implements `expire`, and `settle` for UNFINISHED. ModelSubmission checks the caller and holds the reentrancy
    ///      guard.
    function endTask(uint40 projectId, uint32 index, bool isUnfinished) external {
        _market.endTask(projectId, index, isUnfinished, _administration, _treasury);
    }

    function setToken(address token, uint96 minFee) external {
        _administration.requireRole(Roles.PARAMETERS, msg.sender);
        _market.escrow.setToken(token, minFee);
    }
}
