// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {ISignatureVerifier} from "../../interfaces/ISignatureVerifier.sol";

/// @title BLS12-381 verification with the EIP-2537 precompiles: keys in G1, signatures in G2, 32-byte messages.
/// @dev Points use EIP-2537's encoding. A coordinate is 16 zero bytes ‖ 48 bytes big-endian, and the identity is all
///      zeros.
///
///      Every precompile gets all remaining gas, because a hard fork may reprice it and this code is immutable. The
///      length of all return data is checked, because a call to a missing precompile succeeds and returns nothing.
library BLS12381 {
    uint256 internal constant G1_LENGTH = 128;
    uint256 internal constant G2_LENGTH = 256;

    /// Domain tags of the IETF proof-of-possession scheme. Because they differ, a vote cannot be used as a possession
    /// proof, and a possession proof cannot be used as a vote.
    bytes internal constant VOTE_TAG = "BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
    bytes internal constant POSSESSION_TAG = "BLS_POP_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

    address private constant MODEXP = address(0x05);
    address private constant G2_ADD = address(0x0d);
    address private constant PAIRING = address(0x0f);
    address private constant MAP_FP2_TO_G2 = address(0x11);

    uint256 private constant FIELD_LENGTH = 64;
    bytes private constant FIELD_MODULUS =
        hex"000000000000000000000000000000001a0111ea397fe69a4b1ba7b6434bacd764774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaab";

    bytes private constant NEGATED_G1_GENERATOR = hex"0000000000000000000000000000000017f1d3a73197d7942695638c4fa9ac0fc3688c4f9774b905a14e3a3f171bac586c55e83ff97a1aeffb3af00adb22c6bb"
        hex"00000000000000000000000000000000114d1d6855d545a8aa7d76c8cf2e21f267816aef1db507c96655b9d5caac42364e6f38ba0ecb751bad54dcd6b939c2ca";

    bytes32 private constant G1_IDENTITY_HASH = keccak256(new bytes(G1_LENGTH));

    /// @notice Return whether e(key, H(message)) = e(generator, signature).
    function verify(bytes memory key, bytes32 message, bytes memory tag, bytes memory signature)
        internal
        view
        returns (bool)
    {
        return verifySum(pairOf(key, message, tag), 1, signature);
    }

    /// @notice Return the key followed by the message's hash in G2, which is one pair of the input to `verifySum`.
    /// @dev Returns empty bytes if the key is the identity. With the identity as the signature too, that key would
    ///      verify any message, and among other pairs it would need no signature at all.
    function pairOf(bytes memory key, bytes32 message, bytes memory tag) internal view returns (bytes memory) {
        _requireLength(key, G1_LENGTH);
        if (keccak256(key) == G1_IDENTITY_HASH) return "";
        return bytes.concat(key, hashToG2(message, tag));
    }

    /// @notice Return whether `count` keys signed their messages: Π e(key, H(message)) = e(generator, sum of
    ///         signatures).
    /// @dev Also returns false if a point is not in the prime-order subgroup, which makes the pairing precompile fail.
    ///      Every key must have a proof of possession, or be a sum of such keys.
    function verifySum(bytes memory pairs, uint256 count, bytes memory signature) internal view returns (bool) {
        _requireLength(signature, G2_LENGTH);
        if (pairs.length != count * (G1_LENGTH + G2_LENGTH)) return false; // `pairOf` rejected a key

        bytes memory input = bytes.concat(NEGATED_G1_GENERATOR, signature, pairs);
        (bool isValidInput, bytes memory answer) = PAIRING.staticcall(input);
        if (!isValidInput) return false;
        if (answer.length != 32) revert ISignatureVerifier.PrecompileFailed(PAIRING);
        return abi.decode(answer, (uint256)) == 1;
    }

    /// @notice Hash to G2: RFC 9380 hash_to_curve with SHA-256 and the simplified SWU map, random-oracle variant.
    function hashToG2(bytes32 message, bytes memory tag) internal view returns (bytes memory point) {
        bytes memory elements = _hashToField(message, tag);
        bytes memory points = new bytes(2 * G2_LENGTH);
        _call(MAP_FP2_TO_G2, _at(elements, 0), 128, _at(points, 0), G2_LENGTH); // the map clears the cofactor too
        _call(MAP_FP2_TO_G2, _at(elements, 128), 128, _at(points, G2_LENGTH), G2_LENGTH);
        point = new bytes(G2_LENGTH);
        _call(G2_ADD, _at(points, 0), 2 * G2_LENGTH, _at(point, 0), G2_LENGTH);
    }

    /// @dev Hash to two elements of Fp2, 128 bytes each, by reducing four 64-byte pseudo-random strings modulo the
    ///      prime.
    ///
    ///      The strings come from RFC 9380's expand_message_xmd, where block i is the hash of `first ^ previous ‖ i ‖
    ///      suffix`. SHA-256 writes each block directly into the input of MODEXP. `test/fuzz/BLS12381.t.sol` compares
    ///      this function with plain Solidity.
    function _hashToField(bytes32 message, bytes memory tag) private view returns (bytes memory elements) {
        elements = new bytes(4 * FIELD_LENGTH);
        bytes memory suffix = abi.encodePacked(tag, SafeCast.toUint8(tag.length));
        bytes32 first = sha256(abi.encodePacked(bytes32(0), bytes32(0), message, uint16(256), uint8(0), suffix));
        bytes memory hashed = abi.encodePacked(bytes32(0), uint8(0), suffix);
        // The input of MODEXP: the lengths of the base, exponent and modulus, then their values. The exponent is 1.
        bytes memory division =
            abi.encodePacked(FIELD_LENGTH, uint256(1), FIELD_LENGTH, bytes32(0), bytes32(0), uint8(1), FIELD_MODULUS);

        bool isDone = true;
        assembly ("memory-safe") {
            let input := add(hashed, 0x20)
            let length := mload(hashed)
            let base := add(division, 0x80) // after the three lengths
            let element := add(elements, 0x20)
            mstore(input, first)
            for { let i := 1 } lt(i, 9) { i := add(i, 2) } {
                mstore8(add(input, 0x20), i)
                isDone := and(isDone, staticcall(gas(), 0x02, input, length, base, 0x20))
                mstore(input, xor(first, mload(base)))
                mstore8(add(input, 0x20), add(i, 1))
                isDone := and(isDone, staticcall(gas(), 0x02, input, length, add(base, 0x20), 0x20))
                mstore(input, xor(first, mload(add(base, 0x20))))
                isDone := and(isDone, staticcall(gas(), 0x05, add(division, 0x20), mload(division), element, 0x40))
                isDone := and(isDone, eq(returndatasize(), 0x40))
                element := add(element, 0x40)
            }
        }
        if (!isDone) revert ISignatureVerifier.PrecompileFailed(MODEXP);
    }

    /// @dev Call a precompile with input and output at raw memory addresses. Reverts unless it fills the output
    ///      exactly.
    function _call(address precompile, uint256 input, uint256 length, uint256 output, uint256 outputLength)
        private
        view
    {
        bool isDone;
        assembly ("memory-safe") {
            isDone := staticcall(gas(), precompile, input, length, output, outputLength)
            isDone := and(isDone, eq(returndatasize(), outputLength))
        }
        if (!isDone) revert ISignatureVerifier.PrecompileFailed(precompile);
    }

    /// @dev Return the memory address of `data[offset]`.
    function _at(bytes memory data, uint256 offset) private pure returns (uint256 pointer) {
        assembly ("memory-safe") {
            pointer := add(add(data, 0x20), offset)
        }
    }

    function _requireLength(bytes memory point, uint256 expected) private pure {
        if (point.length != expected) revert ISignatureVerifier.BadPointLength(point.length, expected);
    }
}
