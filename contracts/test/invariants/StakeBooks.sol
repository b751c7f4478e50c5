// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Cases} from "../../src/libraries/operators/Cases.sol";
import {OperatorStatus, SealedSet} from "../../src/types/Types.sol";
import {World} from "./World.sol";

/// @dev The reference model of operators and their stake.
abstract contract StakeBooks is World {
    /// Added stake that has no votes yet.
    struct Part {
        uint256 amount;
        uint256 countsFrom;
    }

    mapping(uint256 index => Part[]) private parts;
    mapping(uint256 index => mapping(Cases.Kind => uint256)) private sparedUntil; // the block of the next slash

    function noteLeft(uint256 index, OperatorStatus status) internal {
        Seat storage seat = seats[index];
        if (seat.status == OperatorStatus.ACTIVE) seat.lastVersion = latest; // a jailed one had left before
        seat.status = status;
        isSealDue = true;
    }

    function noteSeal() internal {
        ++latest;
        isSealDue = false;
        Sealed storage set = seals[latest];
        set.sealedAt = vm.getBlockNumber();
        for (uint256 i = 0; i < SEATS; ++i) {
            Seat storage seat = seats[i];
            if (seat.status != OperatorStatus.ACTIVE || seat.activeFrom > vm.getBlockNumber()) continue;
            stakeAt[latest][seat.slot] = votesOf(i, seat.stake);
            set.total += stakeAt[latest][seat.slot];
            set.count += 1;
            set.occupied |= bit(seat.slot);
            seatAt[latest][seat.slot] = i;
            keyAt[latest][seat.slot] = seat.key;
        }
        // forge-lint: disable-next-line(unsafe-typecast) A test seals a few sets.
        SealedSet memory found = governance.sealedSet(uint32(latest));
        bool isSame = found.totalStake == set.total && found.count == set.count && found.occupied == set.occupied;
        if (!isSame) blame(3, "a sealed set that is not the active operators");
    }

    /// @dev Record a slash, if the limits allow one. Returns what must have been taken.
    function noteSlash(uint256 index, uint256 bps, bytes32 caseId, Cases.Kind kind) internal returns (uint256 amount) {
        if (vm.getBlockNumber() < sparedUntil[index][kind]) mark("slash over the limit");
        if (!isSlashable(index, bps, caseId, kind)) return 0;
        Seat storage seat = seats[index];
        amount = seat.stake * bps / BPS + INFORMER_REWARD;
        if (amount > seat.stake) amount = seat.stake;
        isSlashed[index][caseId] = true;
        // Spared for the rest of this epoch and the next one, or for ever if it has left the latest set.
        uint256 length = EPOCH_BLOCKS + 1;
        sparedUntil[index][kind] = hasLeft(index) ? type(uint256).max : (vm.getBlockNumber() / length + 2) * length;
        seat.stake -= amount;
        seat.slashed += amount;
        pot += amount;
        mark(hasLeft(index) ? "slashed after leaving" : "slashed");
        if (seat.status == OperatorStatus.ACTIVE && seat.stake < MIN_STAKE) {
            noteLeft(index, OperatorStatus.JAILED);
            mark("jailed");
        }
    }

    /// @dev Record a joint slash. Each offender also pays the fixed reward, which the informer gets unless it is one of
    ///      them.
    function noteSlashAll(
        uint256 version,
        uint128 slots,
        uint256 bps,
        bytes32 caseId,
        address informer_,
        Cases.Kind kind
    ) internal {
        uint256 amount = 0;
        uint256 reward = INFORMER_REWARD;
        for (uint256 slot = 0; slot < SEATS; ++slot) {
            if (slots & bit(slot) == 0) continue;
            uint256 index = seatAt[version][slot];
            if (informer_ == seats[index].owner || informer_ == signerOf[keyAt[version][slot]]) reward = 0;
            amount += noteSlash(index, bps, caseId, kind);
        }
        if (reward > amount) reward = amount;
        notePot(informer_, reward);
        notePot(treasury, amount - reward);
    }

    /// @dev Record a deposit. At most two batches wait: the first for one activation delay, and the second for one
    ///      more.
    function noteAdded(uint256 index, uint256 amount) internal {
        if (amount == 0) return;
        Part[] storage list = parts[index];
        uint256 count = 0;
        uint256 last = vm.getBlockNumber();
        for (uint256 i = 0; i < list.length; ++i) {
            if (list[i].countsFrom <= vm.getBlockNumber()) continue;
            ++count;
            last = list[i].countsFrom;
        }
        if (count == 2) list[list.length - 1].amount += amount;
        else list.push(Part(amount, last + ACTIVATION_DELAY));
    }

    /// @dev Return the voting power that a stake would have in a set sealed now.
    function votesOf(uint256 index, uint256 stake) private view returns (uint256) {
        uint256 waiting = 0;
        for (uint256 i = 0; i < parts[index].length; ++i) {
            if (parts[index][i].countsFrom > vm.getBlockNumber()) waiting += parts[index][i].amount;
        }
        return waiting < stake ? stake - waiting : 0;
    }

    function notePot(address account, uint256 amount) internal {
        pot -= amount;
        stakeCredits[account] += amount;
    }

    function noteExit(uint256 index) internal returns (uint256 stake) {
        Seat storage seat = seats[index];
        stake = seat.stake;
        seat.stake = 0;
        seat.status = OperatorStatus.EXITED;
        delete parts[index];
        if (!isUnbonded(index)) blame(7, "a stake that left before its time");
    }

    function isSlashable(uint256 index, uint256 bps, bytes32 caseId, Cases.Kind kind) internal view returns (bool) {
        bool isSpared = isSlashed[index][caseId] || vm.getBlockNumber() < sparedUntil[index][kind];
        return bps != 0 && seats[index].status != OperatorStatus.EXITED && !isSpared;
    }

    /// @dev Return the block from which the stake can be withdrawn, or the maximum value until the next seal.
    function unbondedAt(uint256 index) internal view returns (uint256) {
        uint256 version = seats[index].lastVersion;
        if (version == 0) return 0;
        if (version == latest) return type(uint256).max;
        return seals[version + 1].sealedAt + UNBONDING_BLOCKS;
    }

    function isUnbonded(uint256 index) internal view returns (bool) {
        return vm.getBlockNumber() >= unbondedAt(index);
    }

    function isIn(uint256 index) internal view returns (bool) {
        return seats[index].status == OperatorStatus.ACTIVE || seats[index].status == OperatorStatus.JAILED;
    }

    function hasLeft(uint256 index) internal view returns (bool) {
        return isLeaving(index) && seats[index].lastVersion != latest;
    }

    function isLeaving(uint256 index) internal view returns (bool) {
        return seats[index].status == OperatorStatus.EXITING || seats[index].status == OperatorStatus.EJECTED;
    }

    function canSeal() internal view returns (bool) {
        return latest == 0 || isSealDue || vm.getBlockNumber() >= seals[latest].sealedAt + EPOCH_BLOCKS;
    }

    /// @dev The stake of some slots of a sealed set.
    function stakeOf(uint256 version, uint128 slots) internal view returns (uint256 sum) {
        for (uint256 slot = 0; slot < SEATS; ++slot) {
            if (slots & bit(slot) != 0) sum += stakeAt[version][slot];
        }
    }
}
