// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IGate} from "../../interfaces/IGate.sol";
import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Gate, ProjectEntry} from "../../types/Market.sol";
import {ProjectStatus, RewardRule} from "../../types/Types.sol";

/// @title The gate that a project may have: its hidden submissions wait for data.
/// @dev An owner chooses the gate's code, so it can say anything. It cannot hold a bond for longer than `until`, and it
///      cannot close again for a submission that it let through, whose time to reveal then runs. Only the market's own
///      Holdout is trusted: it decides who enters, and it can demand a gain.
library Gates {
    /// The gas for one call of a gate. Keepers and contributors pay for it, and the owner chose the code.
    uint256 internal constant GATE_GAS = 100_000;

    /// @notice Name the project's gate, once.
    /// @dev Only while no commit is accepted: whoever pays a bond must have seen what it can wait for.
    function setGate(ProjectEntry storage self, uint256 projectId, address gate, uint40 until, address holdout)
        internal
    {
        if (gate == address(0)) revert IModelSubmission.ZeroAddress();
        // A LINEAR rate prices gains on one data set, and another gate may name different data for each entry.
        if (self.project.rewardRule == RewardRule.LINEAR && gate != holdout) {
            revert IModelSubmission.BadParameter("rewardRule");
        }
        bool isYoung = self.project.status == ProjectStatus.BASELINE && self.gate.where == address(0);
        if (!isYoung) revert IModelSubmission.GateFixed();
        self.project.hasExtras = true;
        self.gate = Gate(gate, until, gate == holdout);
        emit IModelSubmission.GateNamed(projectId, gate, until);
    }

    /// @notice Return whether the submission may be shown, and keep the name of its data.
    function hasData(ProjectEntry storage self, uint256 projectId, uint32 index) internal returns (bool) {
        if (!self.project.hasExtras || self.gate.where == address(0) || self.data[index] != 0) return true;

        bytes32 data = _ask(self, projectId, index);
        if (data == 0) return false;
        self.data[index] = data;
        emit IModelSubmission.DataNamed(projectId, index, data);
        return true;
    }

    /// @notice Revert if the author of a new submission could have trained on its data.
    /// @dev Holdout enters only models that were registered in time. Any other gate must not have named the data yet.
    function requireUnseen(ProjectEntry storage self, uint256 projectId, uint32 index) internal view {
        if (!self.project.hasExtras || self.gate.where == address(0)) return;
        if (self.gate.isHoldout) {
            if (msg.sender != self.gate.where) revert IModelSubmission.EnterThroughHoldout(projectId);
        } else if (_ask(self, projectId, index) != 0) {
            revert IModelSubmission.DataKnown(projectId);
        }
    }

    /// @notice Return whether the project is a competition on a hidden test set.
    function isCompetition(ProjectEntry storage self) internal view returns (bool) {
        return self.project.hasExtras && self.gate.isHoldout;
    }

    /// @notice Return the lower bound that a submission must reach: the claimed gain in a competition, else `minGain`.
    /// @dev Holdout accepts no claim below `minGain`. The call may revert, unlike `_ask`: otherwise a poster could
    ///      switch the claim off by sending too little gas.
    function requiredGain(ProjectEntry storage self, uint256 projectId, uint32 index) internal view returns (int64) {
        if (!isCompetition(self)) return self.project.minGain;
        // slither-disable-next-line unused-return `hasData` has stored the first word.
        (, uint32 gain) = IHoldout(self.gate.where).dataFor(projectId, index);
        // forge-lint: disable-next-line(unsafe-typecast) Every uint32 fits.
        return int64(uint64(gain));
    }

    /// @dev A gate that reverts, runs out of gas or returns less than a word has no data: it must not stop `advance`. A
    ///      caller that starves the gate gains nothing, because the 1/64 of its gas that is left cannot write storage.
    function _ask(ProjectEntry storage self, uint256 projectId, uint32 index) private view returns (bytes32 data) {
        bytes memory request = abi.encodeCall(IGate.dataFor, (projectId, index));
        address gate = self.gate.where;
        // Solidity's own call would copy a response of any length.
        assembly ("memory-safe") {
            let succeeded := staticcall(GATE_GAS, gate, add(request, 0x20), mload(request), 0, 0x20)
            if and(succeeded, gt(returndatasize(), 0x1f)) { data := mload(0) }
        }
    }
}
