// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {Center} from "../../types/Center.sol";
import {Offence, Task} from "../../types/Types.sol";

/// @title AttestationCenter's side of slashing: decides which operators are slashed and who receives the stake.
/// @dev A rejected evaluation is not an offence. Attesters must abstain on a report version that they do not know, so a
///      liar could always avoid the rejection, and only faulty honest machines would be slashed.
library Slashes {
    bytes32 internal constant CONFLICT = "CONFLICT";
    bytes32 internal constant OVERTURNED = "OVERTURNED";

    /// @notice Slash the operators in `culprits` for casting conflicting votes, and return the total amount.
    function punishCulprits(
        Center storage self,
        bytes32 taskId,
        uint32 setVersion,
        uint128 culprits,
        IAvsGovernance governance,
        address treasury
    ) internal returns (uint96) {
        bytes32 caseId = caseOf(CONFLICT, taskId);
        Offence memory offence = Offence(caseId, setVersion, culprits, self.conflictSlashBps, false, msg.sender);
        return governance.slashAll(offence, treasury);
    }

    /// @notice Slash all signers of a verdict that the resolver overturned.
    function punishSigners(
        Center storage self,
        bytes32 taskId,
        Task memory task,
        IAvsGovernance governance,
        address disputer,
        address treasury
    ) internal {
        bytes32 caseId = caseOf(OVERTURNED, taskId);
        uint128 signers = self.settlements[task.settlement].bitmap;
        Offence memory offence = Offence(caseId, task.setVersion, signers, self.overturnedSlashBps, true, disputer);
        // slither-disable-next-line unused-return The ruling stands even if nobody has stake left.
        governance.slashAll(offence, treasury);
    }

    /// @notice Return the case id of an offence in a task. AvsGovernance slashes an operator only once per case.
    function caseOf(bytes32 reason, bytes32 taskId) internal pure returns (bytes32) {
        return keccak256(abi.encode(reason, taskId));
    }
}
