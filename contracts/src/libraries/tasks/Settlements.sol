// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {Center, Settlement, SettlementKind, SettlementParts} from "../../types/Center.sol";
import {FeeShare, Operator, OperatorStatus, SealedSet} from "../../types/Types.sol";
import {Bits} from "../Bits.sol";
import {Markets} from "./Markets.sol";
import {OperatorSet} from "../operators/OperatorSet.sol";

/// @title Records settlements, in one word each for any number of signers, and computes operators' earnings from them.
library Settlements {
    using Bits for uint128;

    /// The settlements of one market whose numbers are in the range [from, end).
    struct Span {
        uint256 market;
        uint64 from;
        uint64 end;
    }

    /// @notice Record an approval, from which its signers, its performer and an in-turn poster later claim the fee.
    function recordApproval(
        Center storage self,
        uint128 bitmap,
        uint32 setVersion,
        bool hasTurn,
        SettlementParts memory parts
    ) internal returns (uint32 number) {
        SettlementKind kind = hasTurn ? SettlementKind.APPROVED_WITH_AGGREGATOR : SettlementKind.APPROVED;
        number = self.settlementCount++;
        self.settlements[number] = Settlement(bitmap, setVersion, kind, _pack(parts));
    }

    /// @notice Return the number of the settlement at which the operator's next claim in a market starts.
    function cursorOf(Center storage self, uint256 market, address operator, uint64 firstSettlement)
        internal
        view
        returns (uint64 cursor)
    {
        cursor = self.cursors[market][operator];
        if (cursor < firstSettlement) cursor = firstSettlement;
        if (market == 0) return cursor;
        uint64 first = self.markets[market].firstSettlement;
        if (cursor < first) cursor = first;
    }

    /// @notice Return an operator's shares of the fees in a range of settlements.
    /// @dev Its share is its fraction of the set's total stake, so nobody earns more by omitting another's signature.
    ///      The bit of its slot always refers to this operator: an earlier holder's tasks ended before it registered,
    ///      and a later holder appears only in sets that were sealed after it left.
    function earnedBy(Center storage self, IAvsGovernance governance, Operator memory operator, Span memory span)
        internal
        view
        returns (FeeShare[] memory shares)
    {
        shares = new FeeShare[](span.end - span.from);
        bool hasLeft = operator.status > OperatorStatus.ACTIVE;
        uint32 version = 0;
        SealedSet memory set;
        uint96 stake;
        uint256 count = 0;
        for (uint64 number = span.from; number < span.end; ++number) {
            Settlement memory settlement = self.settlements[number];
            if (hasLeft && settlement.setVersion > operator.lastVersion) continue;
            bool hasSigned = settlement.bitmap.has(operator.slot);
            FeeShare memory share = _rolesIn(settlement, operator.slot);
            if (Markets.numberOf(share.projectId) != span.market) continue;
            if (!hasSigned && !share.isPerformer && share.aggregatorShare == 0) continue;

            if (settlement.setVersion != version) {
                version = settlement.setVersion;
                set = OperatorSet.factsOf(address(governance), version);
                // slither-disable-next-line unused-return The slot's holder is this operator: see above.
                (, stake) = OperatorSet.entryIn(set.pointer, operator.slot);
            }
            share.stake = hasSigned ? stake : 0;
            share.totalStake = set.totalStake;
            shares[count++] = share;
        }
        // Solidity cannot shorten an array in memory. `count` is never larger than the old length.
        assembly ("memory-safe") {
            mstore(shares, count)
        }
    }

    /// @dev Return whether the operator in `slot` was the performer or the aggregator.
    function _rolesIn(Settlement memory settlement, uint8 slot) private pure returns (FeeShare memory share) {
        SettlementParts memory parts = _unpack(settlement.value);
        share.projectId = parts.projectId;
        share.isPerformer = slot == parts.performerSlot;
        share.isAggregatorPaid = settlement.kind == SettlementKind.APPROVED_WITH_AGGREGATOR;
        if (share.isAggregatorPaid && slot == parts.posterSlot) share.aggregatorShare = parts.signedShare;
    }

    function _pack(SettlementParts memory parts) private pure returns (uint88) {
        return (uint88(parts.projectId) << 48) | (uint88(parts.performerSlot) << 40) | (uint88(parts.posterSlot) << 32)
            | parts.signedShare;
    }

    function _unpack(uint88 value) private pure returns (SettlementParts memory) {
        uint40 projectId;
        uint8 performerSlot;
        uint8 posterSlot;
        uint32 signedShare;
        assembly ("memory-safe") {
            projectId := shr(48, value)
            performerSlot := and(shr(40, value), 0xff)
            posterSlot := and(shr(32, value), 0xff)
            signedShare := and(value, 0xffffffff)
        }
        return SettlementParts(projectId, performerSlot, posterSlot, signedShare);
    }
}
