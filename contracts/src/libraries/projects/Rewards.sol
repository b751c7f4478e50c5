// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {BondShares, FeeParts, ProjectEntry, ProjectRecord} from "../../types/Market.sol";
import {Evaluation, FeeShare, Outcome, RewardRule, Verdict} from "../../types/Types.sol";
import {Guarantees} from "./Guarantees.sol";
import {Pools} from "./Pools.sol";

/// @title Computes rewards and the splits of fees and bonds. All divisions round down.
library Rewards {
    uint256 internal constant PERFORMER_PERCENT = 25;
    uint256 internal constant AGGREGATOR_PERCENT = 25; // of a default fee, this covers the gas of a certificate
    uint256 internal constant ALLOWANCE_PERCENT = 10; // of `maxReward`, for noise: the baseline had another seed
    uint32 internal constant WHOLE = type(uint32).max;

    /// @notice Return the reward of an IMPROVED submission.
    /// @dev FIXED pays `maxReward`. LINEAR pays any guaranteed part plus `rewardRate` × the gain, up to `maxReward`.
    ///      CAPPED pays as LINEAR does, but only for progress that is still unpaid, and at most what its task reserved.
    function rewardOf(ProjectEntry storage entry, Evaluation calldata evaluation) internal view returns (uint96) {
        ProjectRecord storage project = entry.project;
        if (project.rewardRule == RewardRule.FIXED) return project.maxReward;
        uint256 reward = uint256(project.rewardRate) * uint64(evaluation.gainLowerBound); // positive, as minGain is
        reward += Guarantees.guaranteedIn(entry);
        if (_isCapped(project)) reward = Math.min(reward, _unpaidAt(project, evaluation.challengerScore));
        return SafeCast.toUint96(Math.min(reward, Pools.reservedIn(entry)));
    }

    /// @notice Return whether the cap leaves less than the smallest reward for a model with this score.
    function isPaidFor(ProjectRecord storage project, int64 score) internal view returns (bool) {
        return _isCapped(project) && _unpaidAt(project, score) < Pools.smallestReward(project);
    }

    /// @notice Split an evaluation fee between the performer, the aggregator, the attesters and the treasury.
    /// @dev The attesters' and the aggregator's parts are scaled by the signed share of the total stake, so nobody
    ///      earns more by omitting a signature. If the aggregator posts out of turn, its part goes to the attesters.
    function splitFee(uint96 fee, Verdict calldata verdict) internal pure returns (FeeParts memory parts) {
        parts.performer = _percentOf(fee, PERFORMER_PERCENT);
        parts.attesters = _scale(attestersPart(fee, verdict.isAggregatorPaid), verdict.signedStake, verdict.totalStake);
        if (verdict.isAggregatorPaid) parts.aggregator = _aggregatorsPart(fee, verdict.signedShare);
        parts.unearned = fee - parts.performer - parts.attesters - parts.aggregator;
    }

    /// @notice Return the attesters' combined part of a fee if every operator signs.
    function attestersPart(uint96 fee, bool isAggregatorPaid) internal pure returns (uint96) {
        uint96 part = fee - _percentOf(fee, PERFORMER_PERCENT);
        return isAggregatorPaid ? part - _percentOf(fee, AGGREGATOR_PERCENT) : part;
    }

    /// @notice Return one operator's share of a fee, summed over its roles.
    function shareOf(uint96 fee, FeeShare calldata share) internal pure returns (uint96 amount) {
        amount = _scale(attestersPart(fee, share.isAggregatorPaid), share.stake, share.totalStake);
        if (share.isPerformer) amount += _percentOf(fee, PERFORMER_PERCENT);
        if (share.aggregatorShare != 0) amount += _aggregatorsPart(fee, share.aggregatorShare);
    }

    /// @notice Return part / whole, scaled by 2³² − 1 and rounded down.
    function shareOfWhole(uint96 part, uint96 whole) internal pure returns (uint32) {
        return SafeCast.toUint32(uint256(part) * WHOLE / whole);
    }

    /// @notice Split a challenger's bond by its outcome. Each line is a row of the table in `docs/spec/protocol.md`.
    function splitBond(Outcome outcome, uint96 bond, uint96 fee, bool ownerPaysMisses)
        internal
        pure
        returns (BondShares memory)
    {
        if (outcome == Outcome.IMPROVED || outcome == Outcome.EVALUATOR_FAILED) return BondShares(bond, 0, true);
        if (outcome == Outcome.NOT_IMPROVED && ownerPaysMisses) return BondShares(bond, 0, true);
        if (outcome == Outcome.NOT_IMPROVED || outcome == Outcome.UNAVAILABLE) return BondShares(bond - fee, 0, false);
        if (outcome == Outcome.WORSE || outcome == Outcome.INVALID) return BondShares(0, bond - fee, false);
        // Not revealing can have an honest reason: a lost connection, or a gate that names data which nobody has.
        if (outcome == Outcome.UNREVEALED) return BondShares(bond - fee, fee, false);
        return BondShares(bond, 0, false); // EXPIRED, CANCELLED
    }

    /// @dev A win against the baseline needs no cap, because both models ran on the same data. Every win pays
    ///      something, so nothing has been paid only while the baseline is the champion.
    function _isCapped(ProjectRecord storage project) private view returns (bool) {
        return project.rewardRule == RewardRule.CAPPED && project.rewardsPaid != 0;
    }

    /// @dev Return the price of the progress from the baseline to `score`, plus the allowance, less all rewards so far.
    function _unpaidAt(ProjectRecord storage project, int64 score) private view returns (uint256) {
        int256 price = SafeCast.toInt256(project.rewardRate) * (int256(score) - project.baselineScore);
        int256 allowance = SafeCast.toInt256(_percentOf(project.maxReward, ALLOWANCE_PERCENT));
        int256 unpaid = price + allowance - SafeCast.toInt256(project.rewardsPaid);
        return unpaid > 0 ? SafeCast.toUint256(unpaid) : 0;
    }

    /// @dev Return the aggregator's part of a fee. Settlement and claim both use this function, so they round
    ///      identically.
    function _aggregatorsPart(uint96 fee, uint32 signedShare) private pure returns (uint96) {
        return _scale(_percentOf(fee, AGGREGATOR_PERCENT), signedShare, WHOLE);
    }

    function _percentOf(uint96 amount, uint256 percent) private pure returns (uint96) {
        return SafeCast.toUint96(uint256(amount) * percent / 100);
    }

    function _scale(uint96 amount, uint96 part, uint96 whole) private pure returns (uint96) {
        return SafeCast.toUint96(uint256(amount) * part / whole);
    }
}
