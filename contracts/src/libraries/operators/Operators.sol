// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {Operator, OperatorStatus, Registration} from "../../types/Types.sol";
import {Backings} from "./Backings.sol";
import {Bits} from "../Bits.sol";
import {OperatorSet} from "./OperatorSet.sol";
import {StakeGrowth} from "./StakeGrowth.sol";

/// @title Storage and state transitions of operators and their slots in AvsGovernance.
/// @dev The states of an operator:
///
///      NONE ─ register ─► ACTIVE ── deregister ──► EXITING ─┐
///                         ▲  │ └──── eject ──────► EJECTED ─┴─ complete, release ──► EXITED
///                 unjail  │  ▼ slash                 ▲
///                         JAILED ── deregister, eject ┘
///
///        A slot stays taken until its operator is EXITED. It is *waiting* until the first seal after its activation
///        delay, and then *active* until the operator leaves. A sealed set contains only active slots.
library Operators {
    using Backings for Backings.State;
    using Bits for uint128;
    using StakeGrowth for StakeGrowth.State;

    /// An operator's record, in one word. While the operator is ACTIVE, `mark` is the first block at which a sealed set
    /// can include it. Once it has left, `mark` is the last set version that can include it.
    struct Record {
        address owner;
        OperatorStatus status;
        uint8 slot;
        uint40 mark;
        uint40 firstSettlement;
    }

    struct State {
        uint128 taken;
        uint128 active;
        uint128 waiting;
        uint96 stakeSum; // of active and waiting slots; overflow is checked on deposit, so a seal cannot overflow
        mapping(address operator => Record) records;
        mapping(address operator => address) receivers; // zero means the owner
        mapping(address operator => address) offeredTo;
        mapping(address signingKey => address operator) rotated; // for signing addresses added by rotation
        mapping(bytes32 keyHash => bool) isKeyTaken;
        mapping(uint256 slot => OperatorSet.Entry) entries; // of all taken slots
        StakeGrowth.State growth; // deposits that have no voting power yet
        Backings.State backings; // voting power from external stake
    }

    // ---- state changes

    /// @notice Assign the lowest free slot to a new operator that the caller owns. The slot waits for its activation.
    function add(State storage self, Registration calldata registration, uint40 activeFrom, uint40 firstSettlement)
        internal
        returns (uint8 slot)
    {
        if (~self.taken == 0) revert IAvsGovernance.NoFreeSlot();
        slot = (~self.taken).lowest();
        address operator = registration.signingKey;
        self.records[operator] = Record(msg.sender, OperatorStatus.ACTIVE, slot, activeFrom, firstSettlement);
        self.entries[slot] = OperatorSet.Entry(registration.stake, operator, OperatorSet.packKey(registration.blsKey));
        if (registration.rewardsReceiver != msg.sender) self.receivers[operator] = registration.rewardsReceiver;
        self.taken |= Bits.only(slot);
        self.waiting |= Bits.only(slot);
        self.stakeSum += registration.stake;
    }

    /// @notice Replace the signing address. Sealed sets keep the old one.
    function rotate(State storage self, address operator, address signingKey) internal {
        self.rotated[signingKey] = operator;
        self.entries[self.records[operator].slot].operator = signingKey;
    }

    /// @notice Make the caller the owner, if the operator was offered to it.
    function acceptOwner(State storage self, address operator) internal {
        if (self.offeredTo[operator] != msg.sender) revert IAvsGovernance.NotOffered(msg.sender);
        delete self.offeredTo[operator];
        self.records[operator].owner = msg.sender;
    }

    /// @notice Remove the operator from future sets. `latestVersion` is the last set that can contain its key.
    function depart(State storage self, address operator, OperatorStatus status, uint32 latestVersion) internal {
        Record storage record = self.records[operator];
        uint128 bit = Bits.only(record.slot);
        // A jailed operator was removed earlier and keeps its mark, because later sets do not contain its key.
        if (_isCounted(self, record.slot)) {
            record.mark = latestVersion;
            self.stakeSum -= self.entries[record.slot].stake;
        }
        self.active &= ~bit;
        self.waiting &= ~bit;
        record.status = status;
    }

    /// @notice Unjail an operator, which then waits for its activation again.
    function rejoin(State storage self, address operator, uint64 activationDelay, uint96 minStake)
        internal
        returns (uint40 activeFrom)
    {
        Record storage record = self.records[operator];
        if (record.status != OperatorStatus.JAILED) revert IAvsGovernance.OperatorNotJailed(operator);
        uint96 stake = self.entries[record.slot].stake;
        if (stake < minStake) revert IAvsGovernance.StakeTooSmall(stake, minStake);
        record.status = OperatorStatus.ACTIVE;
        activeFrom = activationBlock(activationDelay);
        record.mark = activeFrom;
        self.waiting |= Bits.only(record.slot);
        self.stakeSum += stake;
    }

    /// @notice Free the operator's slot and return its stake. Reverts before `untilBlock`.
    function exit(State storage self, address operator, uint64 untilBlock) internal returns (uint96 stake) {
        if (block.number < untilBlock) revert IAvsGovernance.StillUnbonding(untilBlock);
        Record storage record = self.records[operator];
        stake = self.entries[record.slot].stake;
        delete self.entries[record.slot];
        self.growth.clear(record.slot);
        self.backings.clear(record.slot);
        self.taken &= ~Bits.only(record.slot);
        record.status = OperatorStatus.EXITED;
    }

    /// @notice Add to an operator's stake. The deposit gets voting power after `activationDelay`.
    function increase(State storage self, address operator, uint96 amount, uint64 activationDelay)
        internal
        returns (uint96 stake)
    {
        uint8 slot = self.records[operator].slot;
        self.growth.add(slot, amount, activationDelay);
        stake = self.entries[slot].stake + amount;
        self.entries[slot].stake = stake;
        if (_isCounted(self, slot)) self.stakeSum += amount;
    }

    /// @notice Deduct `bps` of an operator's stake plus `extra`, up to the whole stake.
    function cut(State storage self, address operator, uint16 bps, uint96 extra)
        internal
        returns (uint96 amount, uint96 left)
    {
        uint8 slot = self.records[operator].slot;
        uint96 stake = self.entries[slot].stake;
        amount = SafeCast.toUint96(Math.min(stake, uint256(stake) * bps / 10_000 + extra));
        left = stake - amount;
        self.entries[slot].stake = left;
        if (_isCounted(self, slot)) self.stakeSum -= amount;
    }

    /// @notice Activate the waiting operators whose delay has passed, then encode all active ones with their voting
    ///         power.
    function encode(State storage self, uint64 activationDelay) internal returns (bytes memory blob, uint128 occupied) {
        _activate(self);
        occupied = self.active;
        uint8 end = occupied.length();
        blob = OperatorSet.empty(end);
        for (uint8 slot = 0; slot < end; ++slot) {
            if (occupied.has(slot)) OperatorSet.put(blob, slot, self.entries[slot]);
        }
        _adjust(self, blob, occupied & (self.growth.growing | self.backings.backed), activationDelay);
    }

    /// @dev Correct the voting power of `slots`: subtract deposits that are still waiting, and add external stake.
    function _adjust(State storage self, bytes memory blob, uint128 slots, uint64 activationDelay) private {
        uint96 room = type(uint96).max - self.stakeSum; // keeps the total voting power within a uint96
        while (slots != 0) {
            uint8 slot = slots.lowest();
            slots ^= Bits.only(slot);
            uint96 backed = self.backings.backings[slot].votes;
            if (backed > room) backed = room;
            room -= backed;
            OperatorSet.adjust(blob, slot, self.growth.waitingIn(slot, activationDelay), backed);
        }
    }

    function _activate(State storage self) private {
        uint128 waiting = self.waiting;
        uint128 ready = 0;
        for (uint8 slot = 0; waiting >> slot != 0; ++slot) {
            if (!waiting.has(slot)) continue;
            if (_recordOf(self, self.entries[slot].operator).mark <= block.number) ready |= Bits.only(slot);
        }
        if (ready == 0) return;
        self.waiting = waiting ^ ready;
        self.active |= ready;
    }

    /// @dev Return the record of the operator with this signing address, following a key rotation if there was one.
    function _recordOf(State storage self, address signingKey) private view returns (Record storage record) {
        record = self.records[signingKey];
        if (record.status == OperatorStatus.NONE) return self.records[self.rotated[signingKey]];
    }

    function _isCounted(State storage self, uint8 slot) private view returns (bool) {
        return (self.active | self.waiting).has(slot);
    }

    // ---- views

    /// @notice Return the first block at which a sealed set can include an operator that joins now.
    function activationBlock(uint64 activationDelay) internal view returns (uint40) {
        return SafeCast.toUint40(block.number + activationDelay);
    }

    function isActive(State storage self, address operator) internal view returns (bool) {
        return self.records[operator].status == OperatorStatus.ACTIVE;
    }

    /// @notice Return whether the operator has deregistered or was ejected, and its stake is still unbonding.
    function isLeaving(State storage self, address operator) internal view returns (bool) {
        OperatorStatus status = self.records[operator].status;
        return status == OperatorStatus.EXITING || status == OperatorStatus.EJECTED;
    }

    /// @notice Return whether the operator still holds a slot, and therefore a stake.
    function isSeated(State storage self, address operator) internal view returns (bool) {
        OperatorStatus status = self.records[operator].status;
        return status != OperatorStatus.NONE && status != OperatorStatus.EXITED;
    }

    /// @notice Revert unless the operator is ACTIVE or JAILED.
    function requireIn(State storage self, address operator) internal view {
        OperatorStatus status = self.records[operator].status;
        if (status != OperatorStatus.ACTIVE && status != OperatorStatus.JAILED) {
            revert IAvsGovernance.OperatorNotActive(operator);
        }
    }

    /// @notice Revert unless this is the operator's BLS key, and return the key's hash.
    function requireKey(State storage self, address operator, bytes calldata blsKey)
        internal
        view
        returns (bytes32 keyHash)
    {
        keyHash = keccak256(blsKey);
        bytes32[3] memory key = OperatorSet.packKey(blsKey);
        bytes32[3] memory stored = self.entries[self.records[operator].slot].key;
        if (keccak256(abi.encode(key)) != keccak256(abi.encode(stored))) revert IAvsGovernance.WrongKey(keyHash);
    }

    /// @notice Return the last set version that can contain a leaving operator's key. Reverts if it is not leaving.
    function lastVersionOf(State storage self, address operator) internal view returns (uint32) {
        if (!isLeaving(self, operator)) revert IAvsGovernance.OperatorNotLeaving(operator);
        return SafeCast.toUint32(self.records[operator].mark); // after leaving, `mark` is a version
    }

    /// @notice Return the operator that a signing address belongs to: the address itself, unless a rotation added it.
    function idOf(State storage self, address signingKey) internal view returns (address operator) {
        operator = self.rotated[signingKey];
        if (operator == address(0)) operator = signingKey;
    }

    /// @notice Return whether a signing address belongs or belonged to an operator.
    function isUsed(State storage self, address signingKey) internal view returns (bool) {
        return self.rotated[signingKey] != address(0) || self.records[signingKey].status != OperatorStatus.NONE;
    }

    function receiverOf(State storage self, address operator) internal view returns (address receiver) {
        receiver = self.receivers[operator];
        if (receiver == address(0)) receiver = self.records[operator].owner;
    }

    function view_(State storage self, address operator) internal view returns (Operator memory) {
        Record storage record = self.records[operator];
        bool isIn = isSeated(self, operator);
        OperatorSet.Entry storage entry = self.entries[record.slot];
        bool hasLeft = record.status > OperatorStatus.ACTIVE;
        return Operator({
            status: record.status,
            slot: record.slot,
            stake: isIn ? entry.stake : 0,
            owner: record.owner,
            rewardsReceiver: receiverOf(self, operator),
            signingKey: isIn ? entry.operator : address(0),
            activeFrom: hasLeft ? 0 : record.mark,
            lastVersion: hasLeft ? SafeCast.toUint32(record.mark) : 0,
            firstSettlement: record.firstSettlement
        });
    }
}
