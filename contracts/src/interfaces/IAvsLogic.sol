// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {FeeShare, Verdict} from "../types/Types.sol";
import {IModelSubmission} from "./IModelSubmission.sol";

/// @title Forwards calls from AttestationCenter to ModelSubmission.
/// @dev It has no storage, holds no funds and catches no reverts. Only AttestationCenter may call the forwarding
///      functions.
interface IAvsLogic {
    /// @notice Forward an approved evaluation to the market.
    function afterTaskSubmission(Verdict calldata verdict) external;

    /// @notice Forward the expiry of a task to the market.
    function afterTaskExpiry(uint40 projectId, uint32 index) external;

    /// @notice Forward a dispute and its bond to the market.
    function afterDispute(uint40 projectId, uint32 index, address disputer) external payable;

    /// @notice Forward the resolver's ruling to the market, and return the disputer.
    function afterResolution(uint40 projectId, uint32 index, bool isOverturned) external returns (address disputer);

    /// @notice Have the market credit an operator's fees to `receiver`.
    function payOperator(address receiver, FeeShare[] calldata shares) external;

    function attestationCenter() external view returns (address);

    function modelSubmission() external view returns (IModelSubmission);

    error NotAttestationCenter(address caller);
}
