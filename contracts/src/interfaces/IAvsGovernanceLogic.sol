// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title An optional hook that AvsGovernance calls when operators join or leave. The timelock sets it.
/// @dev Each call gets most of the caller's remaining gas, which may be little. A revert in `beforeOperatorRegistered`
///      rejects the registration. Failures of the other calls are ignored, so a hook cannot keep an operator from
///      leaving.
interface IAvsGovernanceLogic {
    function beforeOperatorRegistered(address operator, address owner, uint96 stake) external;

    function afterOperatorRegistered(address operator, address owner, uint96 stake) external;

    /// @notice Called when an operator deregisters or is ejected. Jailing calls no hook, and shows in the next sealed
    ///         set.
    function afterOperatorLeft(address operator) external;

    function afterSetSealed(uint32 version) external;
}
