// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

/// @title Creates the contracts of one deployment, and records its progress so that it can be resumed.
/// @dev The contracts hold each other's addresses, which are computed in advance from this factory's nonces. An
///      account's nonces would not do, because its reverted and unrelated transactions use them up. The factory has no
///      role in the contracts that it creates.
contract DeploymentFactory {
    address private immutable _owner = msg.sender;

    /// @notice The hash chain of the creation codes that have run. Zero at first.
    bytes32 public progress;
    /// @notice The block of the first creation.
    uint256 public deployedAt;

    error NotDeployer(address caller);
    error WrongProgress(bytes32 progress);

    /// @notice Create the next contract, or revert with its constructor's error.
    /// @param expected The progress that the caller saw, so that a repeated transaction creates nothing.
    function create(bytes32 expected, bytes memory code) external {
        if (msg.sender != _owner) revert NotDeployer(msg.sender);
        if (expected != progress) revert WrongProgress(progress);
        if (expected == 0) deployedAt = block.number;
        progress = keccak256(abi.encode(expected, keccak256(code)));
        assembly ("memory-safe") {
            if iszero(create(0, add(code, 0x20), mload(code))) {
                let reason := mload(0x40)
                returndatacopy(reason, 0, returndatasize())
                revert(reason, returndatasize())
            }
        }
    }
}
