// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";

import {IOperatorKeys} from "./interfaces/IOperatorKeys.sol";
import {Digests} from "./libraries/Digests.sol";
import {PublishedKey} from "./types/Types.sol";

/// @title The X25519 public key of each operator's signing address, to which contributors encrypt their models.
/// @dev It has no administrator and holds no funds. No other contract calls it, so it can be added to any deployment.
contract OperatorKeys is IOperatorKeys {
    mapping(address signer => PublishedKey) private _keys;

    /// @inheritdoc IOperatorKeys
    function publish(address signer, bytes32 key, bytes calldata signature) external {
        if (_keys[signer].publishedAt != 0) revert KeyAlreadyPublished(signer);
        bytes32 digest = Digests.operatorKeyDigest(Digests.ownSeparator(), signer, key);
        // slither-disable-next-line unused-return The third value only describes the error.
        (address recovered, ECDSA.RecoverError failure,) = ECDSA.tryRecoverCalldata(digest, signature);
        if (failure != ECDSA.RecoverError.NoError || recovered != signer) revert BadSignature(signer);
        _keys[signer] = PublishedKey(key, uint64(block.number));
        emit OperatorKeyPublished(signer, key);
    }

    /// @inheritdoc IOperatorKeys
    function keysOf(address[] calldata signers) external view returns (PublishedKey[] memory keys) {
        keys = new PublishedKey[](signers.length);
        for (uint256 i = 0; i < signers.length; ++i) {
            keys[i] = _keys[signers[i]];
        }
    }
}
