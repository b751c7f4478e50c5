// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Returns the block number and a block hash as contracts see them
contract BlockProbe {
    constructor(uint256 earlierBlock) {
        bytes memory result = abi.encode(block.number, blockhash(earlierBlock));
        assembly ("memory-safe") {
            return(add(result, 32), mload(result))
        }
    }
}
