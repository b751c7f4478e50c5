// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {PublishedKey} from "../types/Types.sol";

/// @title The X25519 public key of each operator's signing address, to which contributors encrypt their models.
/// @dev A key never changes and has the block of its publication. Together with the sealed operator sets, that tells
///      who the recipients were at any past block, without an archive node.
interface IOperatorKeys {
    /// @notice Publish the key of a signing address, once. Anyone may call, even before the operator has registered.
    /// @dev The key is not validated. Clients treat one that X25519 rejects as unpublished.
    /// @param signature The address's 65-byte ECDSA signature of `OperatorKey(signer, key)`.
    function publish(address signer, bytes32 key, bytes calldata signature) external;

    /// @notice Return the key of each signing address, such as those of a sealed set. It is all zeros if there is none.
    function keysOf(address[] calldata signers) external view returns (PublishedKey[] memory keys);

    event OperatorKeyPublished(address indexed signer, bytes32 key);

    error KeyAlreadyPublished(address signer);
    error BadSignature(address signer);
}
