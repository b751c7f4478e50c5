// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {ProjectEntry} from "../../types/Market.sol";
import {Offer, RewardRule} from "../../types/Types.sol";

/// @title The price and the key of a sealed model, which only operators can read until it has won.
library Offers {
    /// Zero stands for a missing key, so this key could win but never be published.
    bytes32 private constant ZERO_KEY_HASH = sha256(abi.encode(bytes32(0)));

    /// @notice Store a submission's offer.
    function record(ProjectEntry storage self, uint256 projectId, uint32 index, uint96 price, bytes32 keyHash)
        internal
    {
        if (!isSealed(self)) revert IModelSubmission.NotSealed(projectId);
        if (keyHash == 0 || keyHash == ZERO_KEY_HASH) revert IModelSubmission.BadParameter("keyHash");
        Offer storage offer = self.offers[index];
        offer.price = price;
        offer.offeredAt = uint64(block.number);
        offer.keyHash = keyHash;
        emit IModelSubmission.SubmissionOffered(projectId, index, price, keyHash);
    }

    /// @notice Store an offer's key. Reverts unless it has the offer's hash.
    function recordKey(ProjectEntry storage self, uint256 projectId, uint32 index, bytes32 key) internal {
        Offer storage offer = self.offers[index];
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
        Offer storage offer = self.offers[index];
        return offer.offeredAt != 0 && offer.key == 0;
    }

    /// @notice Return whether the contributor has asked for more than this reward.
    /// @dev A win makes the model public, so an evaluator that shrinks the gain must not get it for a tiny reward. An
    ///      evaluator cannot shrink a FIXED reward.
    function isBelowPrice(ProjectEntry storage self, uint32 index, uint96 reward) internal view returns (bool) {
        return self.project.rewardRule != RewardRule.FIXED && reward < self.offers[index].price;
    }
}
