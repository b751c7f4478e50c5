// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {OfferRecord, ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {Offer, OfferTerms, RewardRule, SubmissionStatus} from "../../types/Types.sol";
import {Pools} from "./Pools.sol";

/// @title The price and the key of a sealed model, which only operators can read until it has won.
library Offers {
    /// Zero stands for a missing key, so this key could win but never be published.
    bytes32 private constant ZERO_KEY_HASH = sha256(abi.encode(bytes32(0)));

    /// @notice Store a submission's offer.
    function record(ProjectEntry storage self, uint256 projectId, uint32 index, OfferTerms calldata terms) internal {
        if (!isSealed(self)) revert IModelSubmission.NotSealed(projectId);
        if (terms.keyHash == 0 || terms.keyHash == ZERO_KEY_HASH) revert IModelSubmission.BadParameter("keyHash");
        OfferRecord storage offer = self.offers[index];
        offer.price = terms.price;
        offer.paidLimit = terms.paidLimit;
        offer.offeredAt = uint64(block.number);
        offer.keyHash = terms.keyHash;
        emit IModelSubmission.SubmissionOffered(projectId, index, terms.price, terms.keyHash);
    }

    /// @notice Store an offer's key. Reverts unless it has the offer's hash.
    function recordKey(ProjectEntry storage self, uint256 projectId, uint32 index, bytes32 key) internal {
        OfferRecord storage offer = self.offers[index];
        if (sha256(abi.encode(key)) != offer.keyHash) revert IModelSubmission.WrongKey();
        offer.key = key;
        emit IModelSubmission.KeyPublished(projectId, index, key);
    }

    /// @notice Return whether the project takes offers, which it does unless it has a gate.
    function isSealed(ProjectEntry storage self) internal view returns (bool) {
        return !self.project.hasExtras || self.gate.where == address(0);
    }

    /// @notice Return whether the submission is an offer whose key has not been published.
    function isSecret(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        OfferRecord storage offer = self.offers[index];
        return offer.offeredAt != 0 && offer.key == 0;
    }

    /// @notice Return whether other wins have left too little for a pending challenger, which is then not scored.
    /// @dev A plain model states no price, so it needs the whole `maxReward`, or a small remainder would buy it. A
    ///      commitment may still become an offer at any price.
    function isOutdated(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        ProjectRecord storage project = self.project;
        if (project.rewardRule == RewardRule.FIXED) return false;
        OfferRecord storage offer = self.offers[index];
        bool isOffer = offer.offeredAt != 0;
        if (isOffer && project.rewardsPaid > offer.paidLimit) return true;
        if (!Pools.paysRemainder(project)) return false;

        uint96 largest = Pools.largestReward(self);
        bool isPlain = !isOffer && self.submissions[index].status != SubmissionStatus.COMMITTED;
        if (isPlain) return largest < project.maxReward;
        return largest < offer.price || largest < Pools.smallestReward(project);
    }

    /// @notice Return whether an unrevealed submission was committed before the latest win, or so soon after it that
    ///         its contributor may not have known.
    function isSurprised(ProjectEntry storage self, uint32 index) internal view returns (bool) {
        return self.submissions[index].since < self.staleUntil;
    }

    /// @notice Convert a stored offer to the public `Offer` struct.
    function offerOf(ProjectEntry storage self, uint32 index) internal view returns (Offer memory) {
        OfferRecord storage offer = self.offers[index];
        return Offer(offer.price, offer.offeredAt, offer.keyHash, offer.key, offer.paidLimit);
    }

    /// @notice Return whether the contributor has asked for more than this reward.
    /// @dev A win makes the model public, so an evaluator that shrinks the gain must not get it for a tiny reward. An
    ///      evaluator cannot shrink a FIXED reward.
    function isBelowPrice(ProjectEntry storage self, uint32 index, uint96 reward) internal view returns (bool) {
        return self.project.rewardRule != RewardRule.FIXED && reward < self.offers[index].price;
    }
}
