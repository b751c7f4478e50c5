// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {BlockHeader} from "@openzeppelin/contracts/utils/BlockHeader.sol";
import {RLP} from "@openzeppelin/contracts/utils/RLP.sol";

import {PrevRandaoSeedSource} from "../../src/PrevRandaoSeedSource.sol";
import {ISeedSource} from "../../src/interfaces/ISeedSource.sol";
import {Headers} from "../support/Headers.sol";
import {History} from "../support/History.sol";

contract PrevRandaoSeedSourceTest is Headers, History {
    uint256 private constant NUMBER = 20_000;

    /// Block 1 of anvil with `--hardfork prague`, containing one transfer: its 21-field header, hash and mixHash.
    bytes private constant REAL_HEADER = hex"f90261a0be221cd38fb8b449e82e7953d31080ee980798840e96ef2e0011598ae7eeebcfa01dcc4de8dec75d7aab85b567b6ccd41ad312451b948a7413f0a142fd40d49347940000000000000000000000000000000000000000a0ffe898102229d0d1e6"
        hex"8874d8f300ba327294324c89daa2376824d0b56be196fda06dd9a37bc24f352bcab791cc4ff2ed174a0ab4ea0d24910a1c27eb24435f9d4fa0f78dfb743fbd92ade140711c8bbc542b5e307f0ab7984eff35d751969fe57efab901000000000000000000"
        hex"00000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000"
        hex"00000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000"
        hex"00000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000080018401c9c380825208846b07859380a0c1c2590e2e861998f82654e6f7eab7e148424da46b0ef6ed2f63cc586a502760880000"
        hex"000000000000843b9aca00a056e81f171bcc55a6ff8345e692c0f86e5b48e01b996cadc001622fb5e363b4218080a00000000000000000000000000000000000000000000000000000000000000000a0e3b0c44298fc1c149afbf4c8996fb92427ae41e4"
        hex"649b934ca495991b7852b855";
    bytes32 private constant REAL_HASH = 0xdac4c3f083ec648b31508ad995fb590a958c6fd090eba64f73b76642ce20d06b;
    bytes32 private constant REAL_MIX_HASH = 0xc1c2590e2e861998f82654e6f7eab7e148424da46b0ef6ed2f63cc586a502760;

    PrevRandaoSeedSource private source;

    function setUp() public {
        source = new PrevRandaoSeedSource();
        vm.roll(NUMBER + 1);
        makeHeader(NUMBER);
    }

    // ---- the right header

    function test_randomnessOf_returns_the_mix_hash_of_a_real_header() public {
        vm.setBlockhash(NUMBER, REAL_HASH);
        assertEq(source.randomnessOf(NUMBER, REAL_HEADER), REAL_MIX_HASH);
    }

    function test_randomnessOf_returns_field_13_of_a_valid_header() public view {
        assertEq(source.randomnessOf(NUMBER, headerOf(NUMBER)), randaoOf(NUMBER));
    }

    function test_randomnessOf_returns_field_13_of_a_header_with_extra_fields() public {
        // A later hard fork appends fields.
        bytes memory header = headerOfFields(25);
        vm.setBlockhash(NUMBER, keccak256(header));
        assertEq(source.randomnessOf(NUMBER, header), fieldOf(13));
    }

    function test_randomnessOf_returns_the_last_field_of_a_14_field_header() public {
        bytes memory header = headerOfFields(14);
        vm.setBlockhash(NUMBER, keccak256(header));
        assertEq(source.randomnessOf(NUMBER, header), fieldOf(13));
    }

    function testFuzz_randomnessOf__fields_of_any_length__as_openzeppelin_reads_it(uint256 lengths) public {
        bytes memory fields;
        for (uint256 field = 0; field < 6; ++field) {
            fields = bytes.concat(fields, encodeField(field, fieldOf(field)));
        }
        for (uint256 field = 6; field < 21; ++field) {
            // The logs' bloom has 256 bytes or more, the others up to 255.
            uint256 length = (lengths >> (11 * field)) & (field == 6 ? 0x7ff : 0xff);
            if (field == 6) length += 256;
            bytes memory value = field == 13 ? abi.encode(fieldOf(13)) : new bytes(length);
            fields = bytes.concat(fields, RLP.encode(value));
        }
        // forge-lint: disable-next-line(unsafe-typecast) At most 186 + 14 × 258 + 2,307 bytes.
        bytes memory header = abi.encodePacked(hex"f9", uint16(fields.length), fields);
        vm.setBlockhash(NUMBER, keccak256(header));
        assertEq(source.randomnessOf(NUMBER, header), BlockHeader.getPrevRandao(header));
        assertEq(source.randomnessOf(NUMBER, header), fieldOf(13));
    }

    // ---- a wrong header

    function test_randomnessOf_reverts_if_any_header_byte_changes() public {
        vm.setBlockhash(NUMBER, REAL_HASH);
        for (uint256 i = 0; i < REAL_HEADER.length; i += 13) {
            bytes memory header = REAL_HEADER;
            header[i] ^= 0x01;
            expectWrongHeader(header, REAL_HASH);
        }
    }

    function test_randomnessOf_reverts_on_a_truncated_or_extended_header() public {
        bytes32 expected = keccak256(headerOf(NUMBER));
        expectWrongHeader(bytes.concat(headerOf(NUMBER), hex"00"), expected);
        expectWrongHeader("", expected);
    }

    function test_randomnessOf_reverts_on_the_header_of_another_block() public {
        vm.roll(NUMBER + 2);
        makeHeader(NUMBER + 1);
        expectWrongHeader(headerOf(NUMBER + 1), keccak256(headerOf(NUMBER)));
    }

    function test_randomnessOf_reverts_on_zero_randomness() public {
        bytes memory header = headerWith(NUMBER, 0);
        vm.setBlockhash(NUMBER, keccak256(header));
        vm.expectRevert(abi.encodeWithSelector(ISeedSource.NoRandomness.selector, NUMBER));
        source.randomnessOf(NUMBER, header);
    }

    function test_randomnessOf_reverts_on_a_13_field_header() public {
        bytes memory header = headerOfFields(13);
        vm.setBlockhash(NUMBER, keccak256(header));
        vm.expectRevert();
        source.randomnessOf(NUMBER, header);
    }

    function test_randomnessOf_reverts_if_the_header_is_not_an_rlp_list() public {
        bytes memory header = "no header at all";
        vm.setBlockhash(NUMBER, keccak256(header));
        vm.expectRevert();
        source.randomnessOf(NUMBER, header);
    }

    // ---- the window

    function test_randomnessOf_reverts_for_the_current_or_a_future_block() public {
        deployHistory();
        expectUnavailable(NUMBER + 1);
        expectUnavailable(NUMBER + 2);
        expectUnavailable(type(uint256).max);
    }

    function test_randomnessOf_works_256_blocks_back_without_the_history_contract() public {
        vm.roll(NUMBER + 256);
        makeHeader(NUMBER);
        assertEq(source.randomnessOf(NUMBER, headerOf(NUMBER)), randaoOf(NUMBER));
    }

    function test_randomnessOf_reverts_257_blocks_back_without_the_history_contract() public {
        vm.roll(NUMBER + 257);
        expectUnavailable(NUMBER);
    }

    function test_randomnessOf_works_257_blocks_back_with_the_history_contract() public {
        deployHistory();
        recordHash(NUMBER, keccak256(headerOf(NUMBER)), NUMBER + 257);
        assertEq(source.randomnessOf(NUMBER, headerOf(NUMBER)), randaoOf(NUMBER));
    }

    function test_randomnessOf_reverts_on_a_wrong_header_with_the_history_contract() public {
        deployHistory();
        recordHash(NUMBER, keccak256(headerOf(NUMBER)), NUMBER + 257);
        expectWrongHeader(headerWith(NUMBER, keccak256("my own randomness")), keccak256(headerOf(NUMBER)));
    }

    function test_randomnessOf_reaches_at_most_8191_blocks_back() public {
        deployHistory();
        recordHash(NUMBER, keccak256(headerOf(NUMBER)), NUMBER + 8_191);
        assertEq(source.randomnessOf(NUMBER, headerOf(NUMBER)), randaoOf(NUMBER));
        vm.roll(NUMBER + 8_192);
        expectUnavailable(NUMBER);
    }

    // ---- steps

    function headerOfFields(uint256 count) private pure returns (bytes memory header) {
        // forge-lint: disable-next-line(unsafe-typecast) At most 25 × 33 bytes; the address is 12 shorter.
        header = abi.encodePacked(hex"f9", uint16(count * 33 - 12));
        for (uint256 field = 0; field < count; ++field) {
            header = bytes.concat(header, encodeField(field, fieldOf(field)));
        }
    }

    function fieldOf(uint256 field) private pure returns (bytes32) {
        return keccak256(abi.encode("field", field));
    }

    function expectWrongHeader(bytes memory header, bytes32 expected) private {
        vm.expectRevert(abi.encodeWithSelector(ISeedSource.WrongHeader.selector, NUMBER, expected, keccak256(header)));
        source.randomnessOf(NUMBER, header);
    }

    function expectUnavailable(uint256 number) private {
        vm.expectRevert(abi.encodeWithSelector(ISeedSource.BlockHashUnavailable.selector, number));
        source.randomnessOf(number, headerOf(number));
    }
}
