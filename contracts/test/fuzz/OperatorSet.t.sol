// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAttestationCenter} from "../../src/interfaces/IAttestationCenter.sol";
import {ISignatureVerifier} from "../../src/interfaces/ISignatureVerifier.sol";
import {OperatorSet} from "../../src/libraries/operators/OperatorSet.sol";
import {SealedSet} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {Test} from "../support/Test.sol";

/// @dev Compares the library with a plain Solidity implementation. If bit s of `occupied` is set, slot s has an
///      operator with stake 1 + 10 × s and secret s + 1. A set takes about 60 curve multiplications, so there are few
///      fuzz runs.
contract OperatorSetTest is Test {
    uint128 private constant FULL = type(uint128).max;

    OperatorSet.Entry private stored; // a slot is filled from storage

    // ---- layout

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_store__any_set__layout_of_the_specification(uint128 occupied, uint8 shift) public {
        occupied >>= shift % 128; // any highest slot
        bytes memory blob = blobOf(occupied);
        (address pointer, uint96 totalStake) = OperatorSet.store(blob, occupied);
        (, uint96 expected) = plainSum(occupied);
        assertEq(totalStake, expected);
        assertEq(pointer.code, plainBlob(occupied));
        assertEq(blob, plainBlob(occupied)); // the caller's copy has the header and the key sum too
    }

    function testFuzz_addressOf__any_creator_and_version__as_the_chain_computes_it(address creator, uint32 version)
        public
        pure
    {
        for (uint256 i = 0; i <= 32; i += 4) {
            // forge-lint: disable-next-line(unsafe-typecast) The cut is intended: numbers of all lengths.
            uint32 shorter = uint32(uint256(version) >> i);
            assertEq(OperatorSet.addressOf(creator, shorter), vm.computeCreateAddress(creator, shorter));
        }
    }

    function test_addressOf_matches_the_create_address_for_nonces_127_and_128() public view {
        assertEq(OperatorSet.addressOf(address(this), 127), vm.computeCreateAddress(address(this), 127));
        assertEq(OperatorSet.addressOf(address(this), 128), vm.computeCreateAddress(address(this), 128));
    }

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_factsOf_and_load__any_set__as_stored(uint128 occupied, uint40 sealedAt) public {
        vm.roll(sealedAt);
        // forge-lint: disable-next-line(unsafe-typecast) A few contracts.
        uint32 version = uint32(vm.getNonce(address(this)));
        bytes memory code = store(blobOf(occupied), occupied).code;
        (, uint96 totalStake) = plainSum(occupied);
        SealedSet memory expected =
            SealedSet(OperatorSet.addressOf(address(this), version), sealedAt, countOf(occupied), occupied, totalStake);

        (SealedSet memory set, bytes memory blob) = OperatorSet.load(address(this), version);
        assertEq(blob, code);
        assertEq(abi.encode(set), abi.encode(expected));
        assertEq(abi.encode(OperatorSet.factsOf(address(this), version)), abi.encode(expected));
    }

    function test_factsOf_returns_zeros_for_an_unsealed_set() public view {
        SealedSet memory nothing;
        assertEq(abi.encode(OperatorSet.factsOf(address(this), 0)), abi.encode(nothing));
        assertEq(abi.encode(OperatorSet.factsOf(address(this), 1_000)), abi.encode(nothing));
    }

    function test_store_writes_only_the_header_for_an_empty_set() public {
        bytes memory facts = abi.encodePacked(uint8(0), uint40(vm.getBlockNumber()), new bytes(1 + 16 + 12));
        assertEq(store(OperatorSet.empty(0), 0).code, bytes.concat(facts, new bytes(96)));
    }

    function test_store_writes_the_sum_of_all_keys_for_a_full_set() public {
        bytes memory code = store(blobOf(FULL), FULL).code;
        assertEq(code.length, 16_515);
        assertEq(slice(code, 35, 96), packed(BlsSigner.publicKey(128 * 129 / 2))); // secrets 1 … 128
    }

    function test_calling_the_storage_contract_does_nothing() public {
        address pointer = store(blobOf(5), 5);
        (bool isDone, bytes memory answer) = pointer.call(hex"12345678");
        assertTrue(isDone, "STOP");
        assertEq(answer, "");
    }

    function test_store_reverts_with_too_little_gas() public {
        vm.expectRevert(OperatorSet.SealFailed.selector);
        this.storeAt{gas: 400_000}(OperatorSet.empty(20), 0); // 2,691 bytes at 200 gas
    }

    function test_put_leaves_neighbouring_slots_untouched() public {
        bytes memory blob = OperatorSet.empty(3);
        bytes32 ones = bytes32(type(uint256).max);
        put(blob, 1, OperatorSet.Entry(type(uint96).max, address(type(uint160).max), [ones, ones, ones]));
        assertEq(blob.length, 131 + 3 * 128);
        for (uint256 i = 0; i < blob.length; ++i) {
            bool isInSlot = i >= 131 + 128 && i < 131 + 256;
            assertEq(uint256(uint8(blob[i])), isInSlot ? 0xff : 0);
        }
    }

    function test_packKey_strips_the_padding_from_a_valid_key() public view {
        bytes memory key = BlsSigner.publicKey(7);
        assertEq(abi.encode(this.packKey(key)), packed(key));
    }

    function test_packKey_reverts_on_a_wrong_length() public {
        uint256[3] memory lengths = [uint256(96), 127, 129];
        for (uint256 i = 0; i < lengths.length; ++i) {
            vm.expectRevert(abi.encodeWithSelector(ISignatureVerifier.BadPointLength.selector, lengths[i], 128));
            this.packKey(new bytes(lengths[i]));
        }
    }

    // ---- reading one slot

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_entryIn_and_operatorAt__any_set__reads_each_slot(uint128 occupied, uint8 shift) public {
        occupied >>= shift % 128;
        bytes memory blob = blobOf(occupied);
        address pointer = store(blob, occupied);
        for (uint8 slot = 0; slot < 128; ++slot) {
            (address operator, uint96 stake) = OperatorSet.entryIn(pointer, slot);
            address expected = isSet(occupied, slot) ? operatorOf(slot) : address(0);
            assertEq(operator, expected);
            assertEq(stake, isSet(occupied, slot) ? stakeOf(slot) : 0);
            assertEq(OperatorSet.operatorAt(blob, slot), expected);
        }
    }

    function test_operatorAt_returns_zero_beyond_the_end() public {
        // Memory past the end of a set must not be read as its slots. Here it holds the slots of another set.
        bytes memory blob = OperatorSet.empty(1);
        bytes memory behind = OperatorSet.empty(3);
        bytes32[3] memory key;
        for (uint8 slot = 0; slot < 3; ++slot) {
            put(behind, slot, OperatorSet.Entry(0, operatorOf(slot), key));
        }
        for (uint8 slot = 0; slot < 4; ++slot) {
            assertEq(OperatorSet.operatorAt(blob, slot), address(0));
        }
    }

    function test_operatorAt_reads_the_last_slot() public {
        bytes memory blob = OperatorSet.empty(2);
        bytes32[3] memory key;
        put(blob, 1, OperatorSet.Entry(0, operatorOf(1), key));
        assertEq(OperatorSet.operatorAt(blob, 1), operatorOf(1));
    }

    function test_entryIn_returns_zero_beyond_the_end() public {
        address pointer = store(blobOf(1), 1);
        (address operator, uint96 stake) = OperatorSet.entryIn(pointer, 1);
        assertEq(operator, address(0));
        assertEq(stake, 0);
    }

    function test_entryIn_reads_the_largest_stake() public {
        bytes memory blob = OperatorSet.empty(1);
        bytes32[3] memory key = this.packKey(BlsSigner.publicKey(1));
        put(blob, 0, OperatorSet.Entry(type(uint96).max - 1, address(type(uint160).max - 1), key));
        (address operator, uint96 stake) = OperatorSet.entryIn(store(blob, 1), 0);
        assertEq(operator, address(type(uint160).max - 1));
        assertEq(stake, type(uint96).max - 1);
    }

    // ---- aggregate

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_aggregate__few_signers__sums(uint128 occupied, uint128 a, uint128 b) public {
        checkAggregate(occupied, occupied & a & b); // adds the signers
    }

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_aggregate__few_absent__sums(uint128 occupied, uint128 a, uint128 b) public {
        checkAggregate(occupied, occupied & (a | b)); // subtracts the absent operators
    }

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_aggregate__small_sets__sums(uint8 occupied, uint8 signers) public {
        checkAggregate(occupied, occupied & signers);
    }

    function test_aggregate_sums_correctly_for_each_number_of_signers() public {
        uint128 signers = 0;
        for (uint256 count = 0; count <= 9; ++count) {
            checkAggregate(511, signers);
            signers = 2 * signers + 1;
        }
    }

    function test_aggregate_sums_all_128_signers() public {
        (bytes memory blob, SealedSet memory set) = sealOf(FULL);
        (bytes memory key, uint96 stake) = OperatorSet.aggregate(blob, set, FULL);
        assertEq(key, BlsSigner.publicKey(128 * 129 / 2));
        assertEq(stake, 128 + 10 * 127 * 128 / 2);
    }

    function test_aggregate_of_no_signers_is_the_identity_with_zero_stake() public {
        (bytes memory blob, SealedSet memory set) = sealOf(7);
        (bytes memory key, uint96 stake) = OperatorSet.aggregate(blob, set, 0);
        assertEq(key, new bytes(128));
        assertEq(stake, 0);
    }

    function test_aggregate_of_opposite_keys_is_the_identity() public {
        // The aggregate key is the identity, which verification rejects. Adding and subtracting must both produce it.
        bytes memory blob = OperatorSet.empty(5);
        uint256[5] memory secrets = [uint256(5), BlsSigner.ORDER - 5, 7, 8, 9];
        for (uint8 slot = 0; slot < 5; ++slot) {
            putKey(blob, slot, secrets[slot]);
        }
        SealedSet memory set = storeAs(blob, 31);
        (bytes memory key,) = OperatorSet.aggregate(blob, set, 3);
        assertEq(key, new bytes(128));
        (key,) = OperatorSet.aggregate(blob, set, 28);
        assertEq(key, BlsSigner.publicKey(24));

        blob = OperatorSet.empty(3);
        for (uint8 slot = 0; slot < 3; ++slot) {
            putKey(blob, slot, secrets[slot]);
        }
        set = storeAs(blob, 7);
        (key,) = OperatorSet.aggregate(blob, set, 3); // the sum 7, less the key 7
        assertEq(key, new bytes(128));
    }

    function test_aggregate_is_exact_for_the_largest_stakes() public {
        bytes memory blob = OperatorSet.empty(2);
        for (uint8 slot = 0; slot < 2; ++slot) {
            bytes32[3] memory key = this.packKey(BlsSigner.publicKey(uint256(slot) + 1));
            put(blob, slot, OperatorSet.Entry(type(uint96).max / 2, address(type(uint160).max), key));
        }
        SealedSet memory set = storeAs(blob, 3);
        set.totalStake = 2 * (type(uint96).max / 2);
        (, uint96 stake) = OperatorSet.aggregate(blob, set, 3);
        assertEq(stake, set.totalStake);
        (, stake) = OperatorSet.aggregate(blob, set, 2);
        assertEq(stake, type(uint96).max / 2);
    }

    function test_aggregate_adds_the_signers_keys_when_exactly_half_have_signed() public {
        // One addition for each either way; the stored sum is not read.
        bytes memory blob = blobOf(15);
        SealedSet memory set = storeAs(blob, 15);
        bytes memory withoutSum = blobOf(15);
        (bytes memory key,) = OperatorSet.aggregate(withoutSum, set, 5);
        assertEq(key, BlsSigner.publicKey(4));
    }

    function test_aggregate_with_one_absent_signer_costs_less_than_with_ten_signers() public {
        // Certificates come from nearly all operators. They must not cost an addition for each.
        (bytes memory blob, SealedSet memory set) = sealOf(FULL);
        uint256 start = gasleft();
        OperatorSet.aggregate(blob, set, FULL - 1);
        uint256 gasForMost = start - gasleft();
        start = gasleft();
        OperatorSet.aggregate(blob, set, 1023);
        assertLe(gasForMost, start - gasleft());
    }

    /// forge-config: default.fuzz.runs = 32
    function testFuzz_aggregate__bits_on_empty_slots__names_the_lowest(uint128 occupied, uint128 signers) public {
        uint128 empties = signers & ~occupied;
        vm.assume(empties != 0);
        uint8 lowest = 0;
        while (!isSet(empties, lowest)) ++lowest;
        SealedSet memory set;
        set.occupied = occupied;
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.EmptySlotSigned.selector, lowest));
        this.aggregate("", set, signers);
    }

    function test_aggregate_reverts_on_a_slot_beyond_the_end() public {
        (bytes memory blob, SealedSet memory set) = sealOf(3);
        vm.expectRevert(abi.encodeWithSelector(IAttestationCenter.EmptySlotSigned.selector, 127));
        this.aggregate(blob, set, 1 << 127);
    }

    // ---- the precompile

    function test_aggregate_reverts_if_the_precompile_is_missing() public {
        (bytes memory blob, SealedSet memory set) = sealOf(7);
        vm.mockCall(address(0x0b), "", "");
        expectPrecompileFailed();
        this.aggregate(blob, set, 1);
        expectPrecompileFailed();
        this.aggregate(blob, set, 6);
        expectPrecompileFailed();
        this.aggregate(blob, set, 7); // adds nobody, and subtracts nothing from the stored sum
        expectPrecompileFailed();
        this.storeAt(blob, 7);
    }

    function test_aggregate_reverts_if_the_precompile_returns_too_much_data() public {
        (bytes memory blob, SealedSet memory set) = sealOf(3);
        vm.mockCall(address(0x0b), "", new bytes(129));
        expectPrecompileFailed();
        this.aggregate(blob, set, 1);
    }

    function test_aggregate_reverts_if_the_precompile_rejects_the_first_point() public {
        // The second point is valid: its success must not hide the failure of the first.
        bytes memory blob = blobOf(2);
        bytes32[3] memory noPoint = [bytes32(uint256(1)), bytes32(uint256(2)), bytes32(uint256(3))];
        put(blob, 0, OperatorSet.Entry(1, operatorOf(0), noPoint));
        SealedSet memory set;
        set.occupied = FULL;
        expectPrecompileFailed();
        this.aggregate(blob, set, 3);
        expectPrecompileFailed();
        this.storeAt(blob, 3);
    }

    // ---- external, so that tests can expect a revert and pass calldata

    function storeAt(bytes memory blob, uint128 occupied) external returns (address) {
        return store(blob, occupied);
    }

    function aggregate(bytes memory blob, SealedSet memory set, uint128 signers)
        external
        view
        returns (bytes memory, uint96)
    {
        return OperatorSet.aggregate(blob, set, signers);
    }

    function packKey(bytes calldata key) external pure returns (bytes32[3] memory) {
        return OperatorSet.packKey(key);
    }

    // ---- steps

    function checkAggregate(uint128 occupied, uint128 signers) private {
        (bytes memory blob, SealedSet memory set) = sealOf(occupied);
        (bytes memory key, uint96 stake) = OperatorSet.aggregate(blob, set, signers);
        (bytes memory plainKey, uint96 plainStake) = plainSum(signers);
        assertEq(key, plainKey);
        assertEq(stake, plainStake);
        assertEq(blob, plainBlob(occupied)); // not modified
    }

    function expectPrecompileFailed() private {
        vm.expectRevert(abi.encodeWithSelector(ISignatureVerifier.PrecompileFailed.selector, address(0x0b)));
    }

    function store(bytes memory blob, uint128 occupied) private returns (address pointer) {
        (pointer,) = OperatorSet.store(blob, occupied);
    }

    /// @dev Build and store a set, as AvsGovernance does when it seals.
    function sealOf(uint128 occupied) private returns (bytes memory blob, SealedSet memory set) {
        blob = blobOf(occupied);
        set = storeAs(blob, occupied);
    }

    function storeAs(bytes memory blob, uint128 occupied) private returns (SealedSet memory set) {
        set.pointer = store(blob, occupied);
        set.occupied = occupied;
        (, set.totalStake) = plainSum(occupied);
    }

    function blobOf(uint128 occupied) private returns (bytes memory blob) {
        uint256 end = 0;
        for (uint8 slot = 0; slot < 128; ++slot) {
            if (isSet(occupied, slot)) end = uint256(slot) + 1;
        }
        blob = OperatorSet.empty(end);
        for (uint8 slot = 0; slot < 128; ++slot) {
            if (isSet(occupied, slot)) putKey(blob, slot, uint256(slot) + 1);
        }
    }

    function putKey(bytes memory blob, uint8 slot, uint256 secret) private {
        bytes32[3] memory key = this.packKey(BlsSigner.publicKey(secret));
        put(blob, slot, OperatorSet.Entry(stakeOf(slot), operatorOf(slot), key));
    }

    function put(bytes memory blob, uint256 slot, OperatorSet.Entry memory entry) private {
        stored = entry;
        OperatorSet.put(blob, slot, stored);
    }

    // ---- reference implementation

    /// @dev The bytes of the specification, by concatenation.
    function plainBlob(uint128 occupied) private view returns (bytes memory blob) {
        bytes memory slots;
        for (uint8 slot = 0; occupied >> slot != 0 && slot < 128; ++slot) {
            bytes memory entry = isSet(occupied, slot)
                ? abi.encodePacked(operatorOf(slot), stakeOf(slot), packed(BlsSigner.publicKey(uint256(slot) + 1)))
                : new bytes(128);
            slots = bytes.concat(slots, entry);
        }
        (bytes memory sum,) = plainSum(occupied);
        blob = abi.encodePacked(factsOf(occupied), packed(sum), slots);
    }

    function factsOf(uint128 occupied) private view returns (bytes memory) {
        (, uint96 totalStake) = plainSum(occupied);
        return abi.encodePacked(uint8(0), uint40(vm.getBlockNumber()), countOf(occupied), occupied, totalStake);
    }

    function countOf(uint128 bitmap) private pure returns (uint8 count) {
        for (uint8 slot = 0; slot < 128; ++slot) {
            if (isSet(bitmap, slot)) ++count;
        }
    }

    function plainSum(uint128 signers) private view returns (bytes memory key, uint96 stake) {
        key = new bytes(128);
        for (uint8 slot = 0; slot < 128; ++slot) {
            if (!isSet(signers, slot)) continue;
            key = BlsSigner.addG1(key, BlsSigner.publicKey(uint256(slot) + 1));
            stake += stakeOf(slot);
        }
    }

    function packed(bytes memory key) private pure returns (bytes memory) {
        return bytes.concat(slice(key, 16, 48), slice(key, 80, 48));
    }

    function slice(bytes memory data, uint256 start, uint256 length) private pure returns (bytes memory part) {
        part = new bytes(length);
        for (uint256 i = 0; i < length; ++i) {
            part[i] = data[start + i];
        }
    }

    function isSet(uint128 bitmap, uint8 slot) private pure returns (bool) {
        return (bitmap >> slot) & 1 != 0;
    }

    function operatorOf(uint8 slot) private pure returns (address) {
        return address(uint160(uint256(keccak256(abi.encode("operator", slot)))));
    }

    function stakeOf(uint8 slot) private pure returns (uint96) {
        return 1 + 10 * uint96(slot);
    }
}
