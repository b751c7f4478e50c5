// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsLogic} from "../interfaces/IAvsLogic.sol";
import {IModelSubmission} from "../interfaces/IModelSubmission.sol";
import {Task} from "./Types.sol";

// Storage layout of AttestationCenter: tasks and settlements.

/// The complete storage of AttestationCenter. The parameters, the pause and the settlement counter share the first
/// word, because every settlement reads `pausedUntil` and `turnBlocks` and increments the counter.
struct Center {
    uint8 minOperators;
    uint32 turnBlocks;
    uint16 guiltySlashBps;
    uint16 conflictSlashBps;
    uint16 overturnedSlashBps;
    uint64 pausedUntil; // a copy of `Administration.pausedUntil`
    uint32 settlementCount;
    //
    mapping(bytes32 taskId => Task) tasks;
    mapping(bytes32 taskId => bytes32) seeds;
    mapping(uint64 number => Settlement) settlements;
    mapping(uint256 market => mapping(address operator => uint64)) cursors;
    mapping(uint256 market => AdmittedMarket) markets; // except market 0, whose addresses are immutables
}

/// A market that the timelock admitted. `firstSettlement` is the settlement count at its admission.
struct AdmittedMarket {
    IAvsLogic avsLogic;
    uint32 firstSettlement;
    IModelSubmission modelSubmission;
}

/// Whether a certificate was posted in its poster's turn, which earns the aggregator's share of the fee.
enum SettlementKind {
    APPROVED,
    APPROVED_WITH_AGGREGATOR
}

/// The record from which a certificate's signers claim their earnings. It takes one word for any number of signers.
struct Settlement {
    uint128 bitmap;
    uint32 setVersion;
    SettlementKind kind;
    uint88 value; // a packed `SettlementParts`
}

/// The project, performer and poster of an approved evaluation. It packs into the 88 bits of `Settlement.value`.
struct SettlementParts {
    uint40 projectId;
    uint8 performerSlot;
    uint8 posterSlot;
    uint32 signedShare; // as in Verdict
}
