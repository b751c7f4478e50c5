// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {IStakeSource} from "../../interfaces/IStakeSource.sol";
import {Backing} from "../../types/Types.sol";
import {Bits} from "../Bits.sol";

/// @title Tracks the voting power that operators get from external stake, as reported by the stake source.
/// @dev Sealing, slashing and exiting never call the source, so a source that reverts or burns gas cannot block them.
///      Anyone can read a stake or execute a slash in a separate call. The last value read applies until the next read.
library Backings {
    using Bits for uint128;
    using SafeCast for uint256;

    /// A slash that has not been executed at the source yet.
    struct Debt {
        address account;
        uint16 bps;
    }

    struct State {
        IStakeSource source;
        uint128 backed; // bitmap of the slots that have a backing account
        mapping(uint256 slot => Backing) backings;
        mapping(address account => uint8) slotOf; // an account backs only one operator, so its stake counts once
        mapping(bytes32 => Debt) debts; // by keccak256(operator, case)
        mapping(address account => uint256) debtCount;
    }

    /// @notice Link the caller's external stake to this slot until its operator has exited.
    /// @dev If the link could be changed earlier, the account could escape a slash for the operator's past offences.
    function back(State storage self, uint8 slot) internal {
        bool isBacking = self.backings[self.slotOf[msg.sender]].account == msg.sender;
        if (isBacking || self.backed.has(slot)) revert IAvsGovernance.BackingFixed();
        self.slotOf[msg.sender] = slot;
        self.backings[slot] = Backing(msg.sender, 0, 0, 0);
        self.backed |= Bits.only(slot);
    }

    /// @notice Read a slot's external stake and return its voting power. A decrease applies immediately, and an
    ///         increase after a delay.
    /// @dev Voting power does not grow while the account has a pending slash, because the source still reports that
    ///      stake.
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

    /// @notice Reduce the slot's voting power by `bps` immediately, and record the slash as pending at the source.
    function owe(State storage self, address operator, uint8 slot, uint16 bps, bytes32 caseId) internal {
        if (!self.backed.has(slot)) return;
        Backing storage backing = self.backings[slot];
        backing.votes -= (uint256(backing.votes) * bps / 10_000).toUint96();
        backing.rising = 0;
        self.debts[_idOf(operator, caseId)] = Debt(backing.account, bps);
        ++self.debtCount[backing.account];
        emit IAvsGovernance.BackingSlashed(operator, backing.account, caseId, bps);
    }

    /// @notice Execute a pending slash at the source.
    function collect(State storage self, address operator, bytes32 caseId) internal {
        Debt memory debt = self.debts[_idOf(operator, caseId)];
        if (debt.account == address(0)) revert IAvsGovernance.NothingToCollect();
        delete self.debts[_idOf(operator, caseId)];
        --self.debtCount[debt.account];
        self.source.slash(debt.account, debt.bps, caseId);
    }

    /// @notice Unlink a slot's backing account. Its pending slashes remain.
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
