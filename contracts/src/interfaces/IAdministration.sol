// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "./IAttestationCenter.sol";

/// @title Access control and the emergency pause for all contracts of a deployment.
/// @dev The other contracts query this one, except that AttestationCenter is notified of each pause. The default admin
///      (the timelock) grants and revokes roles through OpenZeppelin's AccessControl. Changing the admin takes two
///      steps.
interface IAdministration {
    /// @notice Pause registerOperator, createProject, commit, openTask and submitTask for at most seven days.
    ///         GUARDIAN_ROLE only, and no sooner than seven days after the last pause ended.
    function pause() external;

    /// @notice End the pause now. GUARDIAN_ROLE or the default admin.
    function unpause() external;

    /// @notice Revert with `PausedUntil` during a pause.
    function requireRunning() external view;

    /// @notice Revert with `MissingRole` unless the account has the role.
    function requireRole(bytes32 role, address account) external view;

    /// @notice Return the AttestationCenter, which is notified of each pause.
    function attestationCenter() external view returns (IAttestationCenter);

    function isPaused() external view returns (bool);

    /// @notice Return the time at which the last pause ends or ended, in Unix seconds.
    function pausedUntil() external view returns (uint64);

    /// @notice Return the block in which the last pause began, or 0 if there has been none.
    function pausedAt() external view returns (uint64);

    event Paused(address indexed guardian, uint64 until);
    event Unpaused(address indexed account);

    error PausedUntil(uint64 until);
    error PausedTooRecently(uint64 possibleFrom);
    error MissingRole(address account, bytes32 role);
}
