// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {LowLevelCall} from "@openzeppelin/contracts/utils/LowLevelCall.sol";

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
    /// @notice Name the project's gate, once.
    /// @dev Only while no commit is accepted: whoever pays a bond must have seen what it can wait for.
    function setGate(ProjectEntry storage self, uint256 projectId, address gate, uint40 until, address holdout)
        internal
    {
        if (gate == address(0)) revert IModelSubmission.ZeroAddress();
        // LINEAR rewards follow from scores on one kind of data, and another gate may name other data for each entry.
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

    /// @dev Zero also for an answer without an end and for a revert: neither may stop `advance`.
    function _ask(ProjectEntry storage self, uint256 projectId, uint32 index) private view returns (bytes32) {
        bytes memory question = abi.encodeCall(IGate.dataFor, (projectId, index));
        // slither-disable-next-line unused-return The answer is one word.
        (bool succeeded, bytes32 data,) = LowLevelCall.staticcallReturn64Bytes(self.gate.where, question);
        return succeeded && LowLevelCall.returnDataSize() >= 32 ? data : bytes32(0);
    }
}
