// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {BLS12381} from "../../src/libraries/tasks/BLS12381.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {Test} from "../support/Test.sol";

/// @dev Compares the optimized hash to G2 with a plain Solidity implementation.
contract BLS12381Test is Test {
    bytes private constant MODULUS =
        hex"000000000000000000000000000000001a0111ea397fe69a4b1ba7b6434bacd764774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaab";

    function testFuzz_hashToG2__any_message__as_plain_code(bytes32 message) public view {
        assertEq(BLS12381.hashToG2(message, BLS12381.VOTE_TAG), plainHash(message, BLS12381.VOTE_TAG));
        assertEq(BLS12381.hashToG2(message, BLS12381.POSSESSION_TAG), plainHash(message, BLS12381.POSSESSION_TAG));
    }

    function testFuzz_hashToG2__memory_in_use__untouched(bytes32 message, bytes32 filling) public view {
        bytes memory before = abi.encode(filling, filling);
        bytes memory point = BLS12381.hashToG2(message, BLS12381.VOTE_TAG);
        bytes memory behind = abi.encode(filling);
        assertEq(before, abi.encode(filling, filling));
        assertEq(behind, abi.encode(filling));
        assertEq(point, plainHash(message, BLS12381.VOTE_TAG));
    }

    // ---- reference implementation

    /// @dev RFC 9380 hash_to_curve.
    function plainHash(bytes32 message, bytes memory tag) private view returns (bytes memory) {
        bytes memory random = expand(message, tag);
        bytes memory first = bytes.concat(reduce(random, 0), reduce(random, 64));
        bytes memory second = bytes.concat(reduce(random, 128), reduce(random, 192));
        return BlsSigner.addG2(BlsSigner.run(address(0x11), first), BlsSigner.run(address(0x11), second));
    }

    /// @dev expand_message_xmd to 256 bytes.
    function expand(bytes32 message, bytes memory tag) private pure returns (bytes memory random) {
        // forge-lint: disable-next-line(unsafe-typecast) Both tags have 43 bytes.
        bytes memory suffix = abi.encodePacked(tag, uint8(tag.length));
        bytes32 first = sha256(abi.encodePacked(new bytes(64), message, uint16(256), uint8(0), suffix));
        bytes32 previous = 0;
        for (uint8 i = 1; i <= 8; ++i) {
            previous = sha256(abi.encodePacked(first ^ previous, i, suffix));
            random = bytes.concat(random, previous);
        }
    }

    /// @dev 64 bytes as a number modulo the field's prime.
    function reduce(bytes memory random, uint256 start) private view returns (bytes memory) {
        bytes memory number = new bytes(64);
        for (uint256 i = 0; i < 64; ++i) {
            number[i] = random[start + i];
        }
        bytes memory lengths = abi.encode(64, 1, 64);
        return BlsSigner.run(address(0x05), bytes.concat(lengths, number, hex"01", MODULUS));
    }
}
