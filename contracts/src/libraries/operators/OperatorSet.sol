// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {RLP} from "@openzeppelin/contracts/utils/RLP.sol";
import {SafeCast} from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import {IAttestationCenter} from "../../interfaces/IAttestationCenter.sol";
import {ISignatureVerifier} from "../../interfaces/ISignatureVerifier.sol";
import {SealedSet} from "../../types/Types.sol";
import {BLS12381} from "../tasks/BLS12381.sol";
import {Bits} from "../Bits.sol";

/// @title Encodes and reads sealed operator sets. Each version is stored as the code of a data contract.
/// @dev Every certificate reads the whole set. The code has 131 + 128 × n bytes if the highest occupied slot is n − 1:
///
///      0x00 ‖ sealedAt 5 ‖ count 1 ‖ occupied 16 ‖ totalStake 12 ‖ sum of all keys 96 ‖ slot 0 ‖ … ‖ slot n − 1
///      slot = address 20 ‖ stake 12 ‖ x 48 ‖ y 48      all zero: the slot is empty
///
///      The leading STOP makes a call do nothing. AvsGovernance creates no other contracts, so version N is its N-th
///      creation, and the address can be computed from N without storage or a call.
///
///      To aggregate keys, the library adds those of the signers or subtracts those of the absent operators from the
///      sum of all keys, whichever are fewer. That loop is in assembly, and `test/fuzz/OperatorSet.t.sol` compares it
///      with plain Solidity.
library OperatorSet {
    using Bits for uint128;

    uint256 internal constant SLOTS = 128; // one bit each in a certificate's uint128
    uint256 internal constant SLOT_LENGTH = 128;
    uint256 internal constant HEADER_LENGTH = 131;

    uint256 private constant FACTS_LENGTH = 35; // the part of the header before the sum of keys

    address private constant G1_ADD = address(0x0b);
    uint256 private constant KEY_LENGTH = 96;

    // Finds the position of a single set bit. 2ⁱ modulo 131 is distinct and nonzero for each i below 130, and byte
    // `remainder − 1` of this table is i.
    bytes private constant SLOT_OF_REMAINDER = hex"000148022e4960030e2f384a126176042b0f23302639174b5c13566233771d05002c0c1029245a317e277c3a3c18694c3e5d73141a5766636b3452784e1e6e0640"
        hex"00472d5f0d3711752a2225165b55321c7f0b28597d7b3b683d7219656a514d6d3f465e36742115541b0a587a677164506c453520530979704f441f086f43074241";

    // The field's prime in two words, as EIP-2537 encodes a coordinate.
    uint256 private constant PRIME_HIGH = 0x1a0111ea397fe69a4b1ba7b6434bacd7;
    uint256 private constant PRIME_LOW = 0x64774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaab;

    /// An occupied slot. `operator` is the signing address, and `key` is x ‖ y without EIP-2537's padding. Storage
    /// packs words from their low end, so a stored entry has the same four words as its slot in a sealed set.
    struct Entry {
        uint96 stake;
        address operator;
        bytes32[3] key;
    }

    error SealFailed();

    // ---- write

    /// @notice Allocate a set with `end` empty slots in memory.
    function empty(uint256 end) internal pure returns (bytes memory) {
        return new bytes(HEADER_LENGTH + end * SLOT_LENGTH);
    }

    /// @notice Copy a stored entry into a slot of a set in memory.
    /// @dev Copies whole words. Reading the struct in Solidity would make sealing 128 operators 3 % more expensive.
    function put(bytes memory blob, uint256 slot, Entry storage entry) internal view {
        assembly ("memory-safe") {
            let target := add(add(blob, 0xa3), shl(7, slot))
            mstore(target, sload(entry.slot))
            mstore(add(target, 0x20), sload(add(entry.slot, 1)))
            mstore(add(target, 0x40), sload(add(entry.slot, 2)))
            mstore(add(target, 0x60), sload(add(entry.slot, 3)))
        }
    }

    /// @notice Turn a slot's stake into voting power: subtract `waiting` deposits, down to 0, and add `backed` stake.
    function adjust(bytes memory blob, uint256 slot, uint96 waiting, uint96 backed) internal pure {
        (address operator, uint96 stake) = _split(_headAt(blob, slot));
        stake = (waiting < stake ? stake - waiting : 0) + backed;
        bytes32 head = bytes32(abi.encodePacked(operator, stake));
        assembly ("memory-safe") {
            mstore(add(add(blob, 0xa3), shl(7, slot)), head)
        }
    }

    /// @notice Fill in the set's header, including the sum of its keys, and deploy the set as the code of a new
    ///         contract. `occupied` must be the bitmap of the filled slots.
    function store(bytes memory blob, uint128 occupied) internal returns (address pointer, uint96 totalStake) {
        bytes memory points = new bytes(2 * BLS12381.G1_LENGTH);
        totalStake = _addEntries(points, blob, occupied);
        uint40 sealedAt = SafeCast.toUint40(block.number);
        bytes memory facts =
            abi.encodePacked(uint8(0), sealedAt, SafeCast.toUint8(occupied.count()), occupied, totalStake);
        assembly ("memory-safe") {
            mcopy(add(blob, 0x20), add(facts, 0x20), FACTS_LENGTH)
            mcopy(add(blob, 0x43), add(points, 0x30), 0x30)
            mcopy(add(blob, 0x73), add(points, 0x70), 0x30)
        }

        // PUSH2 length, DUP1, PUSH1 10, RETURNDATASIZE (0), CODECOPY, RETURNDATASIZE (0), RETURN
        bytes memory initCode = abi.encodePacked(hex"61", uint16(blob.length), hex"80600a3d393df3", blob);
        assembly ("memory-safe") {
            pointer := create(0, add(initCode, 0x20), mload(initCode))
        }
        if (pointer == address(0)) revert SealFailed();
    }

    /// @notice Return x ‖ y of a 128-byte EIP-2537 key, without the 16-byte paddings, which are zero in a valid key.
    function packKey(bytes calldata key) internal pure returns (bytes32[3] memory packed) {
        if (key.length != BLS12381.G1_LENGTH) {
            revert ISignatureVerifier.BadPointLength(key.length, BLS12381.G1_LENGTH);
        }
        bytes memory short = abi.encodePacked(key[16:64], key[80:128]);
        assembly ("memory-safe") {
            mcopy(packed, add(short, 0x20), KEY_LENGTH)
        }
    }

    // ---- read

    /// @notice Return the address of set version N, which is the N-th contract that AvsGovernance creates.
    function addressOf(address governance, uint32 version) internal pure returns (address) {
        bytes memory nonce = RLP.encode(uint256(version));
        uint8 prefix = SafeCast.toUint8(0xd5 + nonce.length);
        return address(uint160(uint256(keccak256(abi.encodePacked(prefix, hex"94", governance, nonce)))));
    }

    /// @notice Return the summary of a set version, or all zeros if it has not been sealed.
    function factsOf(address governance, uint32 version) internal view returns (SealedSet memory set) {
        address pointer = addressOf(governance, version);
        if (pointer.code.length == 0) return set;
        bytes memory blob = new bytes(FACTS_LENGTH);
        assembly ("memory-safe") {
            extcodecopy(pointer, add(blob, 0x20), 0, FACTS_LENGTH)
        }
        return _facts(blob, pointer);
    }

    /// @notice Copy a whole set into memory. The version must have been sealed.
    function load(address governance, uint32 version) internal view returns (SealedSet memory set, bytes memory blob) {
        address pointer = addressOf(governance, version);
        blob = pointer.code;
        set = _facts(blob, pointer);
    }

    /// @notice Return the operator and stake of one slot, without copying the other slots. Zero beyond the set's end.
    function entryIn(address pointer, uint256 slot) internal view returns (address operator, uint96 stake) {
        bytes32 head;
        assembly ("memory-safe") {
            extcodecopy(pointer, 0x00, add(HEADER_LENGTH, shl(7, slot)), 0x20)
            head := mload(0x00)
        }
        return _split(head);
    }

    /// @notice Return the operator in a slot of a set in memory; zero if the slot is empty or beyond the set's end.
    function operatorAt(bytes memory blob, uint256 slot) internal pure returns (address operator) {
        if (blob.length < HEADER_LENGTH + (slot + 1) * SLOT_LENGTH) return address(0);
        (operator,) = _split(_headAt(blob, slot));
    }

    /// @notice Return the sums of the signers' keys and stakes. Reverts if the bit of an empty slot is set.
    function aggregate(bytes memory blob, SealedSet memory set, uint128 signers)
        internal
        view
        returns (bytes memory key, uint96 stake)
    {
        uint128 empties = signers & ~set.occupied;
        if (empties != 0) revert IAttestationCenter.EmptySlotSigned(empties.lowest());
        uint128 absent = set.occupied & ~signers;

        // The input of G1ADD: the sum so far ‖ the next key. Both start as the identity, all zero.
        bytes memory points = new bytes(2 * BLS12381.G1_LENGTH);
        if (signers.count() <= absent.count()) {
            stake = _addEntries(points, blob, signers);
        } else {
            stake = set.totalStake - _addEntries(points, blob, absent);
            _subtractFromAll(points, blob);
        }
        return (_firstPoint(points), stake);
    }

    /// @dev Add the keys of `slots` to the first point in place, and return the sum of their stakes. A high-level call
    ///      for each key would double the gas per signer. Empty slots cost nothing.
    function _addEntries(bytes memory points, bytes memory blob, uint128 slots) private view returns (uint96 stake) {
        if (slots == 0) return 0; // the check of returndatasize below needs at least one call
        bytes memory table = SLOT_OF_REMAINDER;
        uint256 heads = 0; // sums whole words; the stakes are their low 96 bits, and the total fits there too
        bool isDone = true;
        assembly ("memory-safe") {
            let sum := add(points, 0x20)
            for {} slots {} {
                let lowest := and(slots, sub(0, slots))
                slots := xor(slots, lowest)
                let slot := byte(31, mload(add(table, mod(lowest, 131))))
                let entry := add(add(blob, 0xa3), shl(7, slot)) // after length and header
                heads := add(heads, mload(entry))
                // The second point's x and y; the 16 bytes before each coordinate stay zero.
                mcopy(add(points, 0xb0), add(entry, 0x20), 0x30)
                mcopy(add(points, 0xf0), add(entry, 0x50), 0x30)
                isDone := and(isDone, staticcall(gas(), 0x0b, sum, 0x100, sum, 0x80))
            }
            // If the precompile is missing, every call succeeds with empty return data.
            isDone := and(isDone, eq(returndatasize(), 0x80))
            stake := and(heads, 0xffffffffffffffffffffffff)
        }
        if (!isDone) revert ISignatureVerifier.PrecompileFailed(G1_ADD);
    }

    /// @dev Replace the first point with the sum of all keys minus that point.
    function _subtractFromAll(bytes memory points, bytes memory blob) private view {
        bool isDone;
        assembly ("memory-safe") {
            let sum := add(points, 0x20)
            let high := mload(add(sum, 0x40))
            let low := mload(add(sum, 0x60))
            // −(x, y) = (x, p − y). The identity is all zero, and its own negative.
            if or(high, low) {
                mstore(add(sum, 0x40), sub(sub(PRIME_HIGH, high), gt(low, PRIME_LOW)))
                mstore(add(sum, 0x60), sub(PRIME_LOW, low))
            }
            mcopy(add(sum, 0x90), add(blob, 0x43), 0x30)
            mcopy(add(sum, 0xd0), add(blob, 0x73), 0x30)
            isDone := staticcall(gas(), 0x0b, sum, 0x100, sum, 0x80)
            isDone := and(isDone, eq(returndatasize(), 0x80))
        }
        if (!isDone) revert ISignatureVerifier.PrecompileFailed(G1_ADD);
    }

    function _firstPoint(bytes memory points) private pure returns (bytes memory key) {
        key = new bytes(BLS12381.G1_LENGTH);
        assembly ("memory-safe") {
            mcopy(add(key, 0x20), add(points, 0x20), 0x80)
        }
    }

    function _facts(bytes memory blob, address pointer) private pure returns (SealedSet memory) {
        uint40 sealedAt;
        uint8 count;
        uint128 occupied;
        uint96 totalStake;
        assembly ("memory-safe") {
            // Each load is aligned so that its field is in the lowest bytes.
            sealedAt := and(mload(add(blob, 0x06)), 0xffffffffff)
            count := and(mload(add(blob, 0x07)), 0xff)
            occupied := and(mload(add(blob, 0x17)), 0xffffffffffffffffffffffffffffffff)
            totalStake := and(mload(add(blob, 0x23)), 0xffffffffffffffffffffffff)
        }
        return SealedSet(pointer, sealedAt, count, occupied, totalStake);
    }

    function _headAt(bytes memory blob, uint256 slot) private pure returns (bytes32 head) {
        assembly ("memory-safe") {
            head := mload(add(add(blob, 0xa3), shl(7, slot)))
        }
    }

    function _split(bytes32 head) private pure returns (address operator, uint96 stake) {
        assembly ("memory-safe") {
            operator := shr(96, head)
            stake := and(head, 0xffffffffffffffffffffffff)
        }
    }
}
