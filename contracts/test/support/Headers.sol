// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Test} from "./Test.sol";

/// @dev Synthetic block headers, because forge's chain has none. Of their 21 fields, only field 13, PREVRANDAO,
///      matters. `test/unit/PrevRandaoSeedSource.t.sol` tests real headers.
abstract contract Headers is Test {
    uint256 private constant FIELDS = 21;
    uint256 private constant PREVRANDAO = 13;
    uint256 private constant BENEFICIARY = 2;

    /// @dev Set a past block's hash to that of its synthetic header.
    function makeHeader(uint256 number) internal {
        vm.setBlockhash(number, keccak256(headerOf(number)));
    }

    function headerOf(uint256 number) internal pure returns (bytes memory) {
        return headerWith(number, randaoOf(number));
    }

    /// @dev RLP: a list of 20 × 33 + 21 = 681 bytes.
    function headerWith(uint256 number, bytes32 randao) internal pure returns (bytes memory header) {
        header = hex"f902a9";
        for (uint256 field = 0; field < FIELDS; ++field) {
            bytes32 value = field == PREVRANDAO ? randao : keccak256(abi.encode("field", number, field));
            header = bytes.concat(header, encodeField(field, value));
        }
    }

    /// @dev An address of 20 bytes, or 32 bytes.
    function encodeField(uint256 field, bytes32 value) internal pure returns (bytes memory) {
        return field == BENEFICIARY ? abi.encodePacked(hex"94", bytes20(value)) : abi.encodePacked(hex"a0", value);
    }

    function randaoOf(uint256 number) internal pure returns (bytes32) {
        return keccak256(abi.encode("randao", number));
    }
}
