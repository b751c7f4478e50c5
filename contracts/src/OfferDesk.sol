// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {MarketDesk} from "./MarketDesk.sol";
import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {IModelSubmission} from "./interfaces/IModelSubmission.sol";
import {Champions} from "./libraries/projects/Champions.sol";
import {Consents} from "./libraries/projects/Consents.sol";
import {Digests} from "./libraries/Digests.sol";
import {Escrow} from "./libraries/projects/Escrow.sol";
import {Offers} from "./libraries/projects/Offers.sol";
import {Pools} from "./libraries/projects/Pools.sol";
import {ProjectRules} from "./libraries/projects/ProjectRules.sol";
import {Projects} from "./libraries/projects/Projects.sol";
import {Queue} from "./libraries/projects/Queue.sol";
import {Submissions} from "./libraries/projects/Submissions.sol";
import {Tokens} from "./libraries/Tokens.sol";
import {Ledger, Market, ProjectEntry} from "./types/Market.sol";
import {OfferTerms, Submission} from "./types/Types.sol";

/// @title Delegatecall target for ModelSubmission's offers and reveals, and for the keys and disputes of winners.
// slither-disable-next-line locked-ether Direct calls revert, so this contract never receives ETH.
contract OfferDesk is MarketDesk {
    using Champions for Market;
    using Escrow for Ledger;
    using Offers for ProjectEntry;
    using Projects for Market;
    using Queue for Market;
    using Submissions for ProjectEntry;

    constructor(IAdministration administration, IAttestationCenter attestationCenter, address treasury, address holdout)
        MarketDesk(administration, attestationCenter, treasury, holdout)
    {}

    function offer(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        OfferTerms calldata terms
    ) external nonReentrant {
        Submission storage submission = _checkOffer(projectId, index, parametersCid, salt);
        if (msg.sender != submission.contributor) revert IModelSubmission.NotContributor(msg.sender);
        _offer(projectId, index, parametersCid, terms);
    }

    function offerFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        OfferTerms calldata terms,
        bytes calldata signature
    ) external nonReentrant {
        Submission storage submission = _checkOffer(projectId, index, parametersCid, salt);
        Consents.requireOffer(submission, terms, signature);
        _offer(projectId, index, parametersCid, terms);
    }

    function reveal(uint256 projectId, uint32 index, string calldata parametersCid, bytes32 salt)
        external
        nonReentrant
    {
        address contributor = _checkReveal(projectId, index, parametersCid, salt).contributor;
        if (msg.sender != contributor && msg.sender != _holdout) revert IModelSubmission.NotContributor(msg.sender);
        _market.reveal(projectId, index, parametersCid, _attestationCenter);
    }

    function revealFor(
        uint256 projectId,
        uint32 index,
        string calldata parametersCid,
        bytes32 salt,
        bytes calldata signature
    ) external nonReentrant {
        Consents.requireReveal(_checkReveal(projectId, index, parametersCid, salt), index, signature);
        _market.reveal(projectId, index, parametersCid, _attestationCenter);
    }

    function publishKey(uint256 projectId, uint32 index, bytes32 key) external nonReentrant {
        _market.publishKey(projectId, index, key);
    }

    function undoWin(uint256 projectId, uint32 index) external nonReentrant {
        _market.undoWin(projectId, index);
    }

    /// @dev ModelSubmission checks the caller before it delegates this function or `resolve`.
    function dispute(uint40 projectId, uint32 index, address disputer) external payable nonReentrant {
        _market.dispute(projectId, index, disputer);
        _market.escrow.collect(Tokens.COIN, _market.limits.disputeBond);
    }

    function resolve(uint40 projectId, uint32 index, bool isOverturned) external nonReentrant returns (address) {
        return _market.resolve(projectId, index, isOverturned);
    }

    function _offer(uint256 projectId, uint32 index, string calldata parametersCid, OfferTerms calldata terms) private {
        ProjectEntry storage entry = _market.entries[projectId];
        // `show` overwrites the block of the commit. A late offer has held up the queue, so nothing excuses it.
        bool isInTime = block.number <= uint256(entry.submissions[index].since) + entry.project.revealBlocks;
        bool isExcused = isInTime && entry.isSurprised(index);
        entry.show(projectId, index, parametersCid);
        entry.record(projectId, index, terms);
        // An outdated offer is returned for free, so without this check anybody could fill the queue for the gas alone.
        if (!isExcused && entry.isOutdated(index)) {
            revert IModelSubmission.OfferOutdated(entry.project.rewardsPaid, Pools.largestReward(entry));
        }
        Queue.openOffer(entry, projectId, index, _attestationCenter);
    }

    /// @dev Return the submission if it can be offered. Unlike a reveal, an offer may share a transaction with its
    ///      commit: a sealed file names its contributor, so a copy of it is INVALID.
    function _checkOffer(uint256 projectId, uint32 index, string calldata parametersCid, bytes32 salt)
        private
        view
        returns (Submission storage)
    {
        ProjectEntry storage entry = _market.entryOf(projectId);
        ProjectRules.validateCid(parametersCid);
        entry.requireUnrevealed(index);
        return _requireCommitment(entry.submissions[index], projectId, parametersCid, salt);
    }

    /// @dev Return the submission if it can be revealed.
    function _checkReveal(uint256 projectId, uint32 index, string calldata parametersCid, bytes32 salt)
        private
        view
        returns (Submission storage)
    {
        ProjectEntry storage entry = _market.entryOf(projectId);
        ProjectRules.validateCid(parametersCid);
        if (_committedAt == block.number) revert IModelSubmission.RevealTooEarly();
        entry.requireNext(index);
        return _requireCommitment(entry.submissions[index], projectId, parametersCid, salt);
    }

    /// @dev Revert unless the CID and the salt match the submission's commitment. Anyone can copy both from the mempool,
    ///      so the calling function must still check that the contributor authorized the call.
    function _requireCommitment(
        Submission storage submission,
        uint256 projectId,
        string calldata parametersCid,
        bytes32 salt
    ) private view returns (Submission storage) {
        bytes32 commitment = Digests.commitment(
            block.chainid, address(this), projectId, submission.contributor, parametersCid, salt
        );
        if (commitment != submission.content) revert IModelSubmission.WrongCommitment();
        return submission;
    }
}
