// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Blockhash} from "@openzeppelin/contracts/utils/Blockhash.sol";

import {ISeedSource} from "./interfaces/ISeedSource.sol";

/// @title Reads the PREVRANDAO of one of the last 8,191 blocks from its header, which it checks against the block hash.
/// @dev The hash comes from BLOCKHASH for the last 256 blocks, and from EIP-2935 for older ones. A block's builder can
///      grind the block hash at almost no cost, but not PREVRANDAO, which earlier RANDAO reveals on the beacon chain
///      determine. The proposer can still withhold its block.
contract PrevRandaoSeedSource is ISeedSource {
    // Positions of fields in a block header. Later forks append their fields after PREVRANDAO.
    uint256 private constant BLOOM = 6;
    uint256 private constant PREVRANDAO = 13;
    // The bloom filter follows the list prefix, five hashes and an address. The prefix always takes three bytes,
    // because the bloom filter alone has 256.
    uint256 private constant BLOOM_START = 3 + 5 * 33 + 21;

    /// @inheritdoc ISeedSource
    function randomnessOf(uint256 number, bytes calldata header) public view returns (bytes32 randomness) {
        bytes32 expected = Blockhash.blockHash(number);
        // Zero means that the block has no hash yet, that it is too old, or that the chain lacks EIP-2935.
        if (expected == 0) revert BlockHashUnavailable(number);
        bytes32 found = keccak256(header);
        if (found != expected) revert WrongHeader(number, expected, found);

        randomness = _readRandomness(header);
        if (randomness == 0) revert NoRandomness(number); // a genesis block, or a chain without a beacon chain
    }

    /// @dev Extract PREVRANDAO from a header, which the hash check has proved to be valid RLP. It skips the seven
    ///      preceding fields by their lengths, because decoding the whole header would cost many times the gas.
    function _readRandomness(bytes calldata header) private pure returns (bytes32) {
        uint256 start = BLOOM_START;
        for (uint256 field = BLOOM; field < PREVRANDAO; ++field) {
            start += _lengthOf(_wordAt(header, start));
        }
        return bytes32(header[start + 1:start + 33]);
    }

    /// @dev Return the length, including the prefix, of the RLP string that starts with this word. A first byte below
    ///      0x80 is the string itself. Otherwise it is 0x80 + the length for up to 55 bytes, or 0xb7 + n followed by an
    ///      n-byte length.
    function _lengthOf(uint256 word) private pure returns (uint256) {
        uint256 prefix = word >> 248;
        if (prefix < 0x80) return 1;
        if (prefix < 0xb8) return prefix - 0x7f;
        uint256 lengthBytes = prefix - 0xb7;
        return 1 + lengthBytes + ((word << 8) >> (256 - 8 * lengthBytes));
    }

    /// @dev Return the 32 bytes at `start`, padded with zeros past the end of the calldata.
    function _wordAt(bytes calldata data, uint256 start) private pure returns (uint256 word) {
        assembly ("memory-safe") {
            word := calldataload(add(data.offset, start))
        }
    }
}
