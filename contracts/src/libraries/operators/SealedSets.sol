// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {SealedSet} from "../../types/Types.sol";
import {Bits} from "../Bits.sol";
import {OperatorSet} from "./OperatorSet.sol";
import {Operators} from "./Operators.sol";

/// @title Seals versions of the operator set, and computes when a departed operator's stake has unbonded.
library SealedSets {
    using Bits for uint128;
    using Operators for Operators.State;

    struct State {
        uint32 latest; // versions are counted from 1; 0 before the first seal
        bool isDue; // the next seal need not wait: a founder joined, or an operator left or lost external stake
    }

    /// @notice Seal the active operators as the next version.
    function seal(State storage self, Operators.State storage operators, uint64 epochBlocks, uint64 activationDelay)
        internal
        returns (uint32 version)
    {
        uint32 latest = self.latest;
        uint64 nextBlock = latest == 0 ? 0 : get(latest).sealedAt + epochBlocks;
        if (!self.isDue && block.number < nextBlock) revert IAvsGovernance.SealedTooRecently(nextBlock);

        (bytes memory blob, uint128 occupied) = operators.encode(activationDelay);
        // The first set must have an operator. A later one may be empty, so that the last operators can unbond.
        if (latest == 0 && occupied == 0) revert IAvsGovernance.NoOperators();
        version = latest + 1;
        self.latest = version;
        self.isDue = false;
        (address pointer, uint96 totalStake) = OperatorSet.store(blob, occupied);
        // If AvsGovernance created any other contract, the addresses of all later versions would shift.
        if (pointer != OperatorSet.addressOf(address(this), version)) revert OperatorSet.SealFailed();
        emit IAvsGovernance.OperatorSetSealed(version, pointer, SafeCast.toUint8(occupied.count()), totalStake);
    }

    /// @notice Allow an early seal if an operator's `stake` has fallen by at least 1 % of its weight in the latest set.
    /// @dev Withdrawn stake must not keep voting until the epoch ends. But any delegator can withdraw one wei in every
    ///      block, and keepers pay for each seal. Small losses add up, because each is compared with the sealed weight.
    function noteLoss(State storage self, uint8 slot, uint256 stake) internal {
        // slither-disable-next-line unused-return Only the weight matters.
        (, uint96 weight) = OperatorSet.entryIn(OperatorSet.addressOf(address(this), self.latest), slot);
        if (100 * stake <= 99 * uint256(weight)) self.isDue = true;
    }

    /// @notice Return the summary of a set version, or all zeros if it has not been sealed.
    function get(uint32 version) internal view returns (SealedSet memory) {
        return OperatorSet.factsOf(address(this), version);
    }

    /// @notice Return the block from which a departed operator's stake can be withdrawn.
    /// @dev That is `unbondingBlocks` after the seal that follows `lastVersion`, and the maximum value until that seal
    ///      happens. It is 0 if the operator left before any set was sealed.
    function unbondedAt(State storage self, uint32 lastVersion, uint64 unbondingBlocks) internal view returns (uint64) {
        if (lastVersion == 0) return 0;
        if (lastVersion == self.latest) return type(uint64).max;
        return get(lastVersion + 1).sealedAt + unbondingBlocks;
    }
}
