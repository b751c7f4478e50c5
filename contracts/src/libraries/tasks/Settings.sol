// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAdministration} from "../../interfaces/IAdministration.sol";
import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {Center} from "../../types/Center.sol";
import {OperatorSet} from "../operators/OperatorSet.sol";

/// @title AttestationCenter's parameters, which the timelock can change, and its copy of the pause.
library Settings {
    // Caps on a single slash; `Cases` limits the frequency. The timelock chooses the resolver and can eventually
    // control the quorum, so only these caps protect an honest operator's stake from it.
    uint16 private constant MAX_SLASH_BPS = 2_000;
    uint16 private constant MAX_REJECTION_BPS = 500; // as in earlier releases, although the rate has no effect

    function setParameters(Center storage self, IAttestationCenter.Parameters memory next) internal {
        _require(next.minOperators != 0 && next.minOperators <= OperatorSet.SLOTS, "minOperators");
        _require(next.turnBlocks != 0, "turnBlocks");
        _require(next.guiltySlashBps <= MAX_REJECTION_BPS, "guiltySlashBps");
        _require(next.conflictSlashBps <= MAX_SLASH_BPS, "conflictSlashBps");
        _require(next.overturnedSlashBps <= MAX_SLASH_BPS, "overturnedSlashBps");
        self.minOperators = next.minOperators;
        self.turnBlocks = next.turnBlocks;
        self.guiltySlashBps = next.guiltySlashBps;
        self.conflictSlashBps = next.conflictSlashBps;
        self.overturnedSlashBps = next.overturnedSlashBps;
        emit IAttestationCenter.ParametersChanged(next);
    }

    function getParameters(Center storage self) internal view returns (IAttestationCenter.Parameters memory) {
        return IAttestationCenter.Parameters({
            minOperators: self.minOperators,
            turnBlocks: self.turnBlocks,
            guiltySlashBps: self.guiltySlashBps,
            conflictSlashBps: self.conflictSlashBps,
            overturnedSlashBps: self.overturnedSlashBps
        });
    }

    function isPaused(Center storage self) internal view returns (bool) {
        return block.timestamp < self.pausedUntil;
    }

    function requireRunning(Center storage self) internal view {
        if (isPaused(self)) revert IAdministration.PausedUntil(self.pausedUntil);
    }

    function _require(bool isFine, string memory name) private pure {
        if (!isFine) revert IAttestationCenter.BadParameter(name);
    }
}
