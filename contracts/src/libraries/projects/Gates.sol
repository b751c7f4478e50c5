// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IGate} from "../../interfaces/IGate.sol";
import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Gate, ProjectEntry} from "../../types/Market.sol";
import {ProjectStatus, RewardRule} from "../../types/Types.sol";

/// @title Calls to a project's optional gate, which keeps submissions hidden until it names their evaluation data.
/// @dev The owner chooses the gate's code, so the gate is untrusted. It cannot lock a bond beyond `until`. Nor can it
///      close again for a submission that it has let through, whose reveal period is then running. Only the market's
///      own Holdout is trusted: it decides who may submit, and can require a higher gain.
library Gates {
    /// The gas limit for one call to a gate. The owner chooses the code, but keepers and contributors pay for it.
    uint256 internal constant GATE_GAS = 100_000;

    /// @notice Set the project's gate, once.
    /// @dev Possible only before the project accepts commits, so that contributors know the gate before they pay a
    ///      bond.
    function setGate(ProjectEntry storage self, uint256 projectId, address gate, uint40 until, address holdout)
        internal
    {
        if (gate == address(0)) revert IModelSubmission.ZeroAddress();
        // A LINEAR rate prices gains on one data set, but other gates may name different data for each submission.
        // CAPPED compares scores with the baseline's, which no gate's data can have produced.
        RewardRule rule = self.project.rewardRule;
        if (rule == RewardRule.CAPPED || (rule == RewardRule.LINEAR && gate != holdout)) {
            revert IModelSubmission.BadParameter("rewardRule");
        }
        bool isYoung = self.project.status == ProjectStatus.BASELINE && self.gate.where == address(0);
        if (!isYoung) revert IModelSubmission.GateFixed();
        self.project.hasExtras = true;
        self.gate = Gate(gate, until, gate == holdout);
        emit IModelSubmission.GateNamed(projectId, gate, until);
    }

    /// @notice Return whether the gate, if any, lets the submission be revealed. Stores the data hash that it returns.
    function hasData(ProjectEntry storage self, uint256 projectId, uint32 index) internal returns (bool) {
        if (!self.project.hasExtras || self.gate.where == address(0) || self.data[index] != 0) return true;

        bytes32 data = _ask(self, projectId, index);
        if (data == 0) return false;
        self.data[index] = data;
        emit IModelSubmission.DataNamed(projectId, index, data);
        return true;
    }

    /// @notice Revert if the author of a new submission could have trained on its evaluation data.
    /// @dev Holdout commits only models that were registered in time. Any other gate must not have named the data yet.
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
    /// @dev Holdout accepts no claim below `minGain`. Unlike in `_ask`, a failed call reverts. Otherwise a poster could
    ///      bypass the claimed gain by sending too little gas.
    function requiredGain(ProjectEntry storage self, uint256 projectId, uint32 index) internal view returns (int64) {
        if (!isCompetition(self)) return self.project.minGain;
        // slither-disable-next-line unused-return `hasData` has stored the first word.
        (, uint32 gain) = IHoldout(self.gate.where).dataFor(projectId, index);
        // forge-lint: disable-next-line(unsafe-typecast) Every uint32 fits.
        return int64(uint64(gain));
    }

    /// @notice Return the account that is credited with a submission's earnings: its contributor, or the payee that
    ///         the contributor has named in a competition.
    function payeeOf(ProjectEntry storage self, uint256 projectId, uint32 index) internal view returns (address payee) {
        payee = self.submissions[index].contributor;
        // slither-disable-next-line unused-return The sequence number is not needed.
        if (isCompetition(self)) (payee,) = IHoldout(self.gate.where).payeeOf(projectId, payee);
    }

    /// @dev Query the gate for a submission's data hash. A revert, running out of gas or a response shorter than a word
    ///      counts as no data, so that a gate cannot block `advance`. A caller gains nothing by giving the gate too
    ///      little gas, because the remaining 1/64 is not enough to write storage.
    function _ask(ProjectEntry storage self, uint256 projectId, uint32 index) private view returns (bytes32 data) {
        bytes memory request = abi.encodeCall(IGate.dataFor, (projectId, index));
        address gate = self.gate.where;
        // A high-level call would copy return data of any length.
        assembly ("memory-safe") {
            let succeeded := staticcall(GATE_GAS, gate, add(request, 0x20), mload(request), 0, 0x20)
            if and(succeeded, gt(returndatasize(), 0x1f)) { data := mload(0) }
        }
    }
}
