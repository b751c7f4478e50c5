// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {
    AccessControlDefaultAdminRules
} from "@openzeppelin/contracts/access/extensions/AccessControlDefaultAdminRules.sol";

import {IAdministration} from "./interfaces/IAdministration.sol";
import {IAttestationCenter} from "./interfaces/IAttestationCenter.sol";
import {Roles} from "./libraries/Roles.sol";

/// @title Access control and the emergency pause for all contracts of a deployment.
/// @dev A hostile guardian can stop new work for half of the time. It cannot stop withdrawals, and if a deadline passes
///      during a pause, the contributor's bond is refunded.
///
///      AttestationCenter keeps a copy of `pausedUntil`, because querying it would add 5,200 gas to every certificate.
contract Administration is IAdministration, AccessControlDefaultAdminRules {
    uint64 public constant MAX_PAUSE = 7 days;
    uint64 public constant COOLDOWN = 7 days;

    /// @inheritdoc IAdministration
    IAttestationCenter public immutable attestationCenter;

    /// @inheritdoc IAdministration
    uint64 public pausedUntil;

    /// @inheritdoc IAdministration
    uint64 public pausedAt;

    /// @dev `attestationCenter_` need not be deployed yet.
    constructor(
        address timelock,
        address guardian,
        address resolver,
        uint48 transferDelay,
        IAttestationCenter attestationCenter_
    ) AccessControlDefaultAdminRules(transferDelay, timelock) {
        attestationCenter = attestationCenter_;
        _grantRole(Roles.ADMISSION, timelock);
        _grantRole(Roles.PARAMETERS, timelock);
        _grantRole(Roles.GUARDIAN, guardian);
        _grantRole(Roles.RESOLVER, resolver);
    }

    /// @inheritdoc IAdministration
    function pause() external {
        requireRole(Roles.GUARDIAN, msg.sender);
        uint64 possibleFrom = pausedUntil == 0 ? 0 : pausedUntil + COOLDOWN;
        if (block.timestamp < possibleFrom) revert PausedTooRecently(possibleFrom);
        pausedUntil = uint64(block.timestamp) + MAX_PAUSE;
        pausedAt = uint64(block.number);
        emit Paused(msg.sender, pausedUntil);
        attestationCenter.notePause(pausedUntil);
    }

    /// @inheritdoc IAdministration
    function unpause() external {
        if (msg.sender != defaultAdmin()) requireRole(Roles.GUARDIAN, msg.sender);
        if (!isPaused()) return;
        pausedUntil = uint64(block.timestamp);
        emit Unpaused(msg.sender);
        attestationCenter.notePause(pausedUntil);
    }

    /// @inheritdoc IAdministration
    function requireRunning() external view {
        if (isPaused()) revert PausedUntil(pausedUntil);
    }

    /// @inheritdoc IAdministration
    function requireRole(bytes32 role, address account) public view {
        if (!hasRole(role, account)) revert MissingRole(account, role);
    }

    /// @inheritdoc IAdministration
    function isPaused() public view returns (bool) {
        return block.timestamp < pausedUntil;
    }
}
