// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {EigenSet, IRewardsCoordinator} from "../../interfaces/IEigenLayer.sol";

/// @title Submits an operator's fees to EigenLayer as a reward for that operator and its delegators.
library DelegatorRewards {
    /// A reward is spread over the last four weeks. Anyone can trigger one, so with a shorter period a large delegator
    /// could join for a day and collect months of fees. For the same reason, it does not depend on earlier rewards.
    uint256 private constant PERIOD = 28 days;

    /// The operator has not yet been a member for one of EigenLayer's whole calculation intervals.
    error RewardTooEarly(uint256 possibleFrom);

    /// @notice Submit `reward`, which this contract holds in `token`, for the time since `joinedAt` at most.
    function submit(
        IRewardsCoordinator coordinator,
        EigenSet memory set,
        address strategy,
        address token,
        IRewardsCoordinator.Reward memory reward,
        uint256 joinedAt
    ) internal {
        IRewardsCoordinator.Submission[] memory list = new IRewardsCoordinator.Submission[](1);
        list[0].weights = new IRewardsCoordinator.Weight[](1);
        list[0].weights[0] = IRewardsCoordinator.Weight(strategy, 1e18);
        list[0].token = token;
        list[0].rewards = new IRewardsCoordinator.Reward[](1);
        list[0].rewards[0] = reward;
        (list[0].start, list[0].duration) = _choosePeriod(coordinator.CALCULATION_INTERVAL_SECONDS(), joinedAt);
        list[0].description = "Evaluation fees";
        SafeERC20.forceApprove(IERC20(token), address(coordinator), reward.amount);
        coordinator.createOperatorDirectedOperatorSetRewardsSubmission(set, list);
    }

    /// @dev EigenLayer accepts only whole intervals that have ended, and pays nobody for those before the operator joined.
    function _choosePeriod(uint256 interval, uint256 joinedAt) private view returns (uint32 start, uint32 duration) {
        uint256 first = Math.ceilDiv(joinedAt, interval);
        // slither-disable-next-line divide-before-multiply It rounds down to a whole interval.
        uint256 end = (block.timestamp - 1) / interval;
        if (end <= first) revert RewardTooEarly((first + 1) * interval + 1);
        uint256 count = Math.min(end - first, Math.ceilDiv(PERIOD, interval));
        return (SafeCast.toUint32((end - count) * interval), SafeCast.toUint32(count * interval));
    }
}
