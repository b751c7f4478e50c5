// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IHoldout} from "../../interfaces/IHoldout.sol";
import {IModelSubmission} from "../../interfaces/IModelSubmission.sol";
import {Choice, CompetitionRecord} from "../../types/Competition.sol";
import {Claims} from "./Claims.sol";

/// @title The accounts of a competition by invitation, and the entries that count for each. Verifies no signatures.
/// @dev Only chosen entries are registered, so claims need no check of their own.
library Invitations {
    using Claims for CompetitionRecord;

    /// @notice Bind a join code to the author, for good.
    function join(CompetitionRecord storage self, uint256 projectId, address author, address code) internal {
        if (self.accounts[code] != address(0)) revert IHoldout.CodeUsed(self.accounts[code]);
        self.accounts[code] = author;
        emit IHoldout.EntrantJoined(projectId, author, code);
    }

    /// @notice Replace the author's entries. One that stays keeps its time of registration, which breaks ties.
    // slither-disable-next-line unused-return An entry that stays is registered already.
    function choose(
        CompetitionRecord storage self,
        uint256 projectId,
        address author,
        bytes32[] memory commitments,
        uint64 sequence
    ) internal {
        Choice memory old = self.choices[author];
        if (sequence <= old.sequence) revert IHoldout.StaleSequence(old.sequence);
        (bytes32 first, bytes32 second) = _unpack(commitments, self.slots);
        self.choices[author] = Choice(first, second, sequence);

        if (old.first != first && old.first != second) self.unregister(author, old.first);
        if (old.second != first && old.second != second) self.unregister(author, old.second);
        self.register(projectId, author, first);
        if (second != 0) self.register(projectId, author, second);
        emit IHoldout.EntriesChosen(projectId, author, first, second, sequence);
    }

    /// @notice Return the commitments in a choice's used slots.
    function commitmentsOf(Choice storage choice) internal view returns (bytes32[] memory commitments) {
        if (choice.first == 0) return commitments;
        commitments = new bytes32[](choice.second == 0 ? 1 : 2);
        commitments[0] = choice.first;
        if (choice.second != 0) commitments[1] = choice.second;
    }

    /// @dev Accept from one to `slots` distinct commitments, none of which is zero.
    function _unpack(bytes32[] memory commitments, uint8 slots) private pure returns (bytes32 first, bytes32 second) {
        uint256 count = commitments.length;
        if (count > 0) first = commitments[0];
        if (count > 1) second = commitments[1];
        if (count > slots || first == 0 || first == second || commitments[count - 1] == 0) {
            revert IModelSubmission.BadParameter("commitments");
        }
    }
}
