// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {ProjectParams, RewardRule} from "../../types/Types.sol";
import {MAX_TASK_BLOCKS} from "../tasks/Attempts.sol";
import {Quorum} from "../tasks/Quorum.sol";

/// @title Validates a deployment's limits and a new project's parameters, so that the project's tasks can always open.
library ProjectRules {
    uint256 internal constant MAX_CID_LENGTH = 64;
    // With fewer rounds, the mean is far from normal and the standard deviation is unreliable.
    uint256 internal constant MIN_ROUNDS = 16;
    uint256 internal constant MAX_ROUNDS = 128; // two integers per round must fit into the report's 4 KiB
    uint256 internal constant MAX_ALPHA_PPM = 499_999; // a level of 50 % or more gives no lower bound
    uint256 internal constant MAX_REVEAL_BLOCKS = 7_200; // a day of 12 s blocks; a late reveal delays the whole queue
    // One year of 2 s blocks, or six years of 12 s blocks. After that, anyone can return the escrow to the owner.
    uint256 internal constant MAX_OPEN_BLOCKS = 15_768_000;
    uint256 internal constant MAX_BUDGET = type(uint96).max / 2;
    int256 internal constant MIN_GAIN_TOLERANCES = 10; // a performer can shift the bound by at most 6 tolerances
    int256 internal constant MAX_GAIN = 2 * 10 ** 9; // scores are within ±10⁹, so no gain is larger

    function validateLimits(IModelSubmission.Limits memory limits, uint256 unbondingBlocks) internal pure {
        _require(limits.maxPending != 0, "maxPending");
        _require(limits.maxPendingPerAccount != 0, "maxPendingPerAccount");
        _require(limits.openTimeout != 0, "openTimeout");
        _require(limits.minAttemptBlocks != 0, "minAttemptBlocks");
        _require(limits.minDisputeBlocks <= limits.maxDisputeBlocks, "minDisputeBlocks");
        _require(limits.maxDisputeBlocks == 0 || limits.resolveBlocks != 0, "resolveBlocks");
        _require(limits.firstProject % 2 ** 32 == 0, "firstProject");
        // The signers of a verdict must still be slashable when a dispute over it ends.
        uint256 longestCase = MAX_TASK_BLOCKS + limits.maxDisputeBlocks + limits.resolveBlocks;
        _require(longestCase <= unbondingBlocks, "maxDisputeBlocks");
    }

    function validate(ProjectParams calldata params, IModelSubmission.Limits memory limits, uint96 minFee)
        internal
        view
    {
        validateCid(params.architectureCid);
        validateCid(params.parametersCid);
        validateCid(params.evaluatorCid);
        validateCid(params.metadataCid);
        _validateMoney(params, minFee);
        _validatePromotion(params);
        _validateTime(params, limits);
    }

    /// Reject a project without a reward. Only a competition may have none.
    function requireReward(ProjectParams calldata params) internal pure {
        _require(params.maxReward > 0, "maxReward");
    }

    /// Accept 1 to 64 ASCII letters and digits, without checking that they form a CID. Services could not decode text
    /// that is not UTF-8, and its task would block the queue until it expired.
    function validateCid(string calldata cid) internal pure {
        bytes calldata text = bytes(cid);
        if (text.length == 0 || text.length > MAX_CID_LENGTH) revert IModelSubmission.BadCid();
        for (uint256 i = 0; i < text.length; ++i) {
            if (!_isAlphanumeric(text[i])) revert IModelSubmission.BadCid();
        }
    }

    /// Accept a future block that is at most MAX_OPEN_BLOCKS away.
    function validateEnd(uint40 end, string memory name) internal view {
        _require(end > block.number && end <= block.number + MAX_OPEN_BLOCKS, name);
    }

    function _isAlphanumeric(bytes1 character) private pure returns (bool) {
        bool isDigit = character >= "0" && character <= "9";
        bool isUpper = character >= "A" && character <= "Z";
        bool isLower = character >= "a" && character <= "z";
        return isDigit || isUpper || isLower;
    }

    function _validateMoney(ProjectParams calldata params, uint96 minFee) private pure {
        uint256 twoFees = 2 * uint256(params.fee);
        bool hasRate = params.rewardRule == RewardRule.FIXED || params.rewardRate > 0;
        _require(params.fee >= minFee, "fee");
        _require(params.bond >= twoFees, "bond");
        // Two fees: for the baseline and the first challenger.
        _require(params.budget >= twoFees && params.budget <= MAX_BUDGET, "budget");
        _require(params.pool >= params.maxReward, "pool");
        _require(hasRate, "rewardRate");
    }

    function _validatePromotion(ProjectParams calldata params) private pure {
        int256 leastGain = MIN_GAIN_TOLERANCES * int256(uint256(params.tolerance));
        _require(params.minGain > 0 && params.minGain >= leastGain && params.minGain <= MAX_GAIN, "minGain");
        _require(params.worseTolerance >= 0 && params.worseTolerance <= MAX_GAIN, "worseTolerance");
        _require(params.rounds >= MIN_ROUNDS && params.rounds <= MAX_ROUNDS, "rounds");
        _require(params.alphaPpm > 0 && params.alphaPpm <= MAX_ALPHA_PPM, "alphaPpm");
        _require(Quorum.isAllowed(params.quorumBps), "quorumBps");
    }

    function _validateTime(ProjectParams calldata params, IModelSubmission.Limits memory limits) private view {
        uint256 life = params.seedDelay + uint256(params.maxAttempts) * params.attemptBlocks;
        // A block's proposer knows the next block's randomness. With a delay of 1, it would know a reveal's seed when
        // it decides whether to include the reveal.
        _require(params.seedDelay > 1, "seedDelay");
        _require(params.maxAttempts > 0, "maxAttempts");
        _require(params.attemptBlocks >= limits.minAttemptBlocks && life <= MAX_TASK_BLOCKS, "attemptBlocks");
        _require(params.revealBlocks > 0 && params.revealBlocks <= MAX_REVEAL_BLOCKS, "revealBlocks");
        _require(
            params.disputeBlocks >= limits.minDisputeBlocks && params.disputeBlocks <= limits.maxDisputeBlocks,
            "disputeBlocks"
        );
        validateEnd(params.openUntil, "openUntil");
    }

    function _require(bool isFine, string memory name) private pure {
        if (!isFine) revert IModelSubmission.BadParameter(name);
    }
}
