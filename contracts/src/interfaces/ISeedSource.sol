// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Provides the block randomness from which tasks' seeds are derived.
interface ISeedSource {
    /// @notice Return the randomness of a past block, which is never zero.
    /// @dev Reverts if `header` does not belong to the block, if the block's hash is not available yet or has left the
    ///      history window, or if the block has no randomness.
    /// @param header The block's RLP-encoded header, which is the preimage of its hash.
    function randomnessOf(uint256 number, bytes calldata header) external view returns (bytes32);

    error BlockHashUnavailable(uint256 number);
    error WrongHeader(uint256 number, bytes32 expected, bytes32 found);
    error NoRandomness(uint256 number);
}
