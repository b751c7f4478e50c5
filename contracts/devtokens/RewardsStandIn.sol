// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";

import {EigenSet, IRewardsCoordinator} from "../src/interfaces/IEigenLayer.sol";

/// @title A small model of EigenLayer's RewardsCoordinator for tests. It checks and holds rewards, and pays none out.
contract RewardsStandIn is IRewardsCoordinator {
    uint32 public constant CALCULATION_INTERVAL_SECONDS = 1 days;

    address public immutable allocationManager;
    mapping(address earner => address) public claimerFor;

    event OperatorDirectedOperatorSetRewardsSubmissionCreated(
        address indexed caller, bytes32 indexed submissionHash, EigenSet set, uint256 nonce, Submission submission
    );

    error AmountIsZero();
    error InvalidPeriod();
    error InvalidPermissions();

    constructor(address allocationManager_) {
        allocationManager = allocationManager_;
    }

    function createOperatorDirectedOperatorSetRewardsSubmission(EigenSet calldata set, Submission[] calldata list)
        external
    {
        Submission calldata one = list[0];
        if (msg.sender != set.avs) revert InvalidPermissions();
        bool isWhole = one.start % CALCULATION_INTERVAL_SECONDS == 0 && one.duration % CALCULATION_INTERVAL_SECONDS == 0;
        if (!isWhole || one.duration == 0 || one.start + one.duration >= block.timestamp) revert InvalidPeriod();
        if (one.rewards[0].amount == 0) revert AmountIsZero();
        emit OperatorDirectedOperatorSetRewardsSubmissionCreated(msg.sender, 0, set, 0, one);
        SafeERC20.safeTransferFrom(IERC20(one.token), msg.sender, address(this), one.rewards[0].amount);
    }

    /// @notice Return the basis points of a reward that the operator keeps. This is EigenLayer's default.
    function getOperatorSetSplit(address, EigenSet calldata) external pure returns (uint16) {
        return 1_000;
    }

    function setClaimerFor(address claimer) external {
        claimerFor[msg.sender] = claimer;
    }
}
