// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {IStakeSource} from "../../interfaces/IStakeSource.sol";
import {Backing} from "../../types/Types.sol";
import {Bits} from "../Bits.sol";

/// @title Votes that operators have by stake that is held elsewhere.
/// @dev A seal, a slash and an exit ask the source nothing, so a source that fails or burns gas stops none of them. Anyone
///      reads a stake or carries a slash out, in calls of their own. What was read last stays until the next reading.
library Backings {
    using Bits for uint128;
    using SafeCast for uint256;

    /// A slash that the source has not carried out yet.
    struct Debt {
        address account;
        uint16 bps;
    }

    struct State {
        IStakeSource source;
        uint128 backed; // slots
        mapping(uint256 slot => Backing) backings;
        mapping(address account => uint8) slotOf; // an account backs one operator: its stake counts once
        mapping(bytes32 => Debt) debts; // by keccak256(operator, case)
        mapping(address account => uint256) debtCount;
    }

    /// @notice Let the caller's stake count in this slot, until its operator has exited.
    /// @dev It could not be slashed for what the operator did before, if it could move or be replaced earlier.
    function back(State storage self, uint8 slot) internal {
        bool isBacking = self.backings[self.slotOf[msg.sender]].account == msg.sender;
        if (isBacking || self.backed.has(slot)) revert IAvsGovernance.BackingFixed();
        self.slotOf[msg.sender] = slot;
        self.backings[slot] = Backing(msg.sender, 0, 0, 0);
        self.backed |= Bits.only(slot);
    }

    /// @notice Read the stake behind a slot and return its votes. Less stake counts at once, more after a delay.
    /// @dev Votes do not grow while the account owes a slash: the source still reports the slashed stake.
    function read(State storage self, uint8 slot, uint64 activationDelay) internal returns (uint96 votes) {
        if (!self.backed.has(slot)) return 0;
        Backing memory backing = self.backings[slot];
        uint96 stake = address(self.source) == address(0) ? 0 : self.source.stakeOf(backing.account);
        if (stake > backing.votes && self.debtCount[backing.account] != 0) stake = backing.votes;
        if (stake < backing.rising) backing.rising = stake;
        if (backing.rising != 0 && block.number >= backing.countsFrom) {
            (backing.votes, backing.rising) = (backing.rising, 0);
        }
        if (stake <= backing.votes) {
            (backing.votes, backing.rising) = (stake, 0);
        } else if (backing.rising == 0) {
            (backing.rising, backing.countsFrom) = (stake, (block.number + activationDelay).toUint40());
        }
        self.backings[slot] = backing;
        return backing.votes;
    }

    /// @notice Take the votes of a slashed part at once, and note that the source owes the slash.
    function owe(State storage self, address operator, uint8 slot, uint16 bps, bytes32 caseId) internal {
        if (!self.backed.has(slot)) return;
        Backing storage backing = self.backings[slot];
        backing.votes -= (uint256(backing.votes) * bps / 10_000).toUint96();
        backing.rising = 0;
        self.debts[_idOf(operator, caseId)] = Debt(backing.account, bps);
        ++self.debtCount[backing.account];
        emit IAvsGovernance.BackingSlashed(operator, backing.account, caseId, bps);
    }

    /// @notice Have the source carry out a slash.
    function collect(State storage self, address operator, bytes32 caseId) internal {
        Debt memory debt = self.debts[_idOf(operator, caseId)];
        if (debt.account == address(0)) revert IAvsGovernance.NothingToCollect();
        delete self.debts[_idOf(operator, caseId)];
        --self.debtCount[debt.account];
        self.source.slash(debt.account, debt.bps, caseId);
    }

    /// @notice Forget who backs a slot. What the source owes stays owed.
    function clear(State storage self, uint8 slot) internal {
        if (!self.backed.has(slot)) return;
        self.backed &= ~Bits.only(slot);
        delete self.backings[slot];
    }

    /// @notice Return each slot's backing, up to the last slot that has one.
    function list(State storage self) internal view returns (Backing[] memory found) {
        found = new Backing[](self.backed.length());
        for (uint256 slot = 0; slot < found.length; ++slot) {
            found[slot] = self.backings[slot];
        }
    }

    function _idOf(address operator, bytes32 caseId) private pure returns (bytes32) {
        return keccak256(abi.encode(operator, caseId));
    }
}
