// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../src/interfaces/IAvsGovernance.sol";

/// @title Seals the operator set and returns the stored snapshot, or reverts with the error of the seal
contract SealProbe {
    constructor(IAvsGovernance governance) {
        uint32 version = governance.sealOperatorSet();
        bytes memory snapshot = governance.sealedSet(version).pointer.code;
        assembly ("memory-safe") {
            return(add(snapshot, 32), mload(snapshot))
        }
    }
}
