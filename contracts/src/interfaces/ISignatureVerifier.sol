// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Verifies operators' BLS signatures. AttestationCenter inherits the implementation, so it cannot be replaced.
interface ISignatureVerifier {
    /// @notice Return whether `signature` is a valid signature of a vote digest by `key`, which may be an aggregate
    ///         key.
    /// @param key A 128-byte EIP-2537 G1 point. For the point at infinity, the result is false.
    /// @param signature A 256-byte EIP-2537 G2 point.
    function verifyVote(bytes memory key, bytes32 digest, bytes calldata signature) external view returns (bool);

    /// @notice Return whether `signature` proves possession of `key`. It uses a different domain tag than votes.
    function verifyPossession(bytes memory key, bytes32 digest, bytes calldata signature) external view returns (bool);

    error PrecompileFailed(address precompile);
    error BadPointLength(uint256 length, uint256 expected);
}
