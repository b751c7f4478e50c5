// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Returns the remaining gas at the start, and after creating a storage slot, an empty account and a contract
contract GasProbe {
    constructor() {
        bytes memory creationCode = type(Blank).creationCode;
        assembly {
            let code := add(creationCode, 32)
            let length := mload(creationCode)
            // The results overwrite Solidity's reserved memory, which nothing uses afterwards.
            mstore(0, gas())
            sstore(0, 1)
            mstore(32, gas())
            pop(create(0, 0, 0))
            mstore(64, gas())
            pop(create(0, code, length))
            mstore(96, gas())
            return(0, 128)
        }
    }
}

/// @title A contract whose code is 128 zeros. Its constructor is so short that only the code's price counts.
contract Blank {
    constructor() {
        assembly {
            return(128, 128)
        }
    }
}
