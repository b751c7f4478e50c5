// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {BlsSignatureVerifier} from "../../src/BlsSignatureVerifier.sol";
import {BLS12381} from "../../src/libraries/tasks/BLS12381.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {Golden} from "../support/Golden.sol";

/// @dev `tests/golden/signing/test_bls.py` checks Python against the same `tests/golden/bls.json`, made with py_ecc.
contract BlsGoldenTest is Golden {
    BlsSignatureVerifier private verifier;

    function setUp() public {
        loadGolden("bls.json");
        verifier = new BlsSignatureVerifier();
    }

    function test_verifyVote_accepts_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("vote"); ++i) {
            bytes32 digest = word("vote", i, "digest");
            bytes memory signature = octets("vote", i, "signatureEip2537");
            assertEq(BLS12381.hashToG2(digest, BLS12381.VOTE_TAG), octets("vote", i, "hashedEip2537"));
            assertTrue(verifier.verifyVote(octets("vote", i, "keyEip2537"), digest, signature), "golden vote");
        }
    }

    function test_verifyPossession_accepts_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("possession"); ++i) {
            bytes32 digest = word("possession", i, "digest");
            bytes memory key = octets("possession", i, "keyEip2537");
            bytes memory proof = octets("possession", i, "signatureEip2537");
            assertEq(BLS12381.hashToG2(digest, BLS12381.POSSESSION_TAG), octets("possession", i, "hashedEip2537"));
            assertEq(keccak256(key), word("possession", i, "keyHash"));
            assertTrue(verifier.verifyPossession(key, digest, proof), "golden possession proof");
        }
    }

    function test_verifyVote_accepts_the_golden_aggregates() public view {
        for (uint256 i = 0; i < countOf("aggregate"); ++i) {
            bytes memory key = sumOf(octets("aggregate", i, "keysEip2537"));
            assertEq(key, octets("aggregate", i, "keyEip2537"));
            bytes memory signature = octets("aggregate", i, "signatureEip2537");
            assertTrue(verifier.verifyVote(key, word("aggregate", i, "digest"), signature), "golden aggregate");
        }
    }

    function test_verifyVote_rejects_the_invalid_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("invalid"); ++i) {
            bytes memory key = octets("invalid", i, "keyEip2537");
            bytes memory signature = octets("invalid", i, "signatureEip2537");
            // An invalid point makes the precompile burn all forwarded gas. The limit keeps the test within its own
            // gas.
            bool isValid = verifier.verifyVote{gas: 1_000_000}(key, word("invalid", i, "digest"), signature);
            assertFalse(isValid, text("invalid", i, "why"));
        }
    }

    function test_signing_helper_matches_the_golden_vectors() public view {
        // The signer that tests use must match the same file: otherwise tests that sign with it would prove nothing.
        for (uint256 i = 0; i < countOf("vote"); ++i) {
            uint256 secret = number("vote", i, "secret");
            assertEq(BlsSigner.publicKey(secret), octets("vote", i, "keyEip2537"));
            bytes memory signature = BlsSigner.signVote(secret, word("vote", i, "digest"));
            assertEq(signature, octets("vote", i, "signatureEip2537"));
        }
    }

    function sumOf(bytes memory keys) private view returns (bytes memory sum) {
        sum = new bytes(BLS12381.G1_LENGTH);
        for (uint256 i = 0; i < keys.length / BLS12381.G1_LENGTH; ++i) {
            bytes memory key = new bytes(BLS12381.G1_LENGTH);
            for (uint256 j = 0; j < key.length; ++j) {
                key[j] = keys[i * BLS12381.G1_LENGTH + j];
            }
            sum = BlsSigner.addG1(sum, key);
        }
    }
}
