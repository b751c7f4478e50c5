// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";

import {IAvsGovernance} from "../../interfaces/IAvsGovernance.sol";
import {ISignatureVerifier} from "../../interfaces/ISignatureVerifier.sol";
import {Registration} from "../../types/Types.sol";
import {Digests} from "../Digests.sol";
import {Operators} from "./Operators.sol";

/// @title Registers an operator after verifying the proofs for its BLS key and its signing address.
library Registrations {
    using Operators for Operators.State;

    /// @notice Verify a registration's proofs, and permanently mark its BLS key as used.
    function take(
        Operators.State storage self,
        Registration calldata registration,
        bytes32 domain,
        ISignatureVerifier verifier
    ) internal {
        bytes32 keyHash = keccak256(registration.blsKey);
        if (self.isKeyTaken[keyHash]) revert IAvsGovernance.KeyAlreadyRegistered(keyHash);
        self.isKeyTaken[keyHash] = true;
        _requirePossession(registration, keyHash, domain, verifier);
        requireConsent(self, registration.signingKey, keyHash, registration.consent, domain);
    }

    /// @notice Assign a slot to a new operator that the caller owns, and emit `OperatorRegistered`.
    function enter(
        Operators.State storage self,
        Registration calldata registration,
        uint64 activationDelay,
        uint40 firstSettlement
    ) internal returns (uint8 slot) {
        uint40 activeFrom = Operators.activationBlock(activationDelay);
        slot = self.add(registration, activeFrom, firstSettlement);
        emit IAvsGovernance.OperatorRegistered(
            registration.signingKey,
            msg.sender,
            slot,
            registration.blsKey,
            registration.stake,
            registration.rewardsReceiver,
            activeFrom
        );
    }

    /// @notice Revert unless a signing address is unused and has signed `SigningConsent` for the caller and this BLS
    ///         key.
    /// @dev Without this consent, anyone could register an operator's announced signing address and lock the operator
    ///      out.
    function requireConsent(
        Operators.State storage self,
        address signingKey,
        bytes32 keyHash,
        bytes calldata consent,
        bytes32 domain
    ) internal view {
        if (self.isUsed(signingKey)) {
            revert IAvsGovernance.OperatorAlreadyRegistered(signingKey);
        }
        bytes32 digest = Digests.consentDigest(domain, msg.sender, keyHash);
        // slither-disable-next-line unused-return A failure gives the zero address, which is rejected below.
        (address signer,,) = ECDSA.tryRecoverCalldata(digest, consent);
        if (signer != signingKey || signer == address(0)) revert IAvsGovernance.BadConsent(signingKey);
    }

    /// @dev Verify the BLS key's proof of possession, which covers the owner and the operator. It stops rogue-key
    ///      attacks. It also stops a copy of the registration from the mempool, whose sender would otherwise own the
    ///      operator and its rewards.
    function _requirePossession(
        Registration calldata registration,
        bytes32 keyHash,
        bytes32 domain,
        ISignatureVerifier verifier
    ) private view {
        bytes32 digest = Digests.possessionDigest(domain, msg.sender, registration.signingKey, keyHash);
        if (!verifier.verifyPossession(registration.blsKey, digest, registration.possession)) {
            revert IAvsGovernance.BadPossession();
        }
    }
}
