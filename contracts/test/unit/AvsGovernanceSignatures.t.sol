// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {IAvsGovernance} from "../../src/interfaces/IAvsGovernance.sol";
import {Digests} from "../../src/libraries/Digests.sol";
import {OperatorStatus, Registration} from "../../src/types/Types.sol";
import {BlsSigner} from "../support/BlsSigner.sol";
import {GovernanceTest} from "../support/GovernanceTest.sol";

/// @dev The two signatures of a registration: the BLS key's proof of possession and the signing address's consent.
contract AvsGovernanceSignaturesTest is GovernanceTest {
    uint256 private constant CURVE_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141;

    // ---- both

    function test_signatures_for_another_contract_are_rejected() public {
        checkBoth(registrationOf(replaceGovernance(address(0)), 0, STAKE));
    }

    function test_signatures_for_another_chain_are_rejected() public {
        vm.chainId(5);
        Registration memory elsewhere = registrationOf(governance, 0, STAKE);
        vm.chainId(31_337);
        checkBoth(elsewhere);
    }

    // ---- possession

    function test_possession_proof_of_another_operator_is_rejected() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.signingKey = operatorOf(1); // the attacker's
        registration.consent = consentBy(signingSecret(1), governance, ownerAt(1), blsSecret(0));
        expectBadPossession(registration);
    }

    function test_possession_proof_copied_by_another_owner_is_rejected() public {
        // Copied from the mempool: the sender of the copy would own the operator, its stake and its rewards.
        Registration memory registration = registrationOf(governance, 0, STAKE);
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.BadPossession.selector);
        expectRegisterRefused(makeAddress("copier"), registration, STAKE, reason);
    }

    function test_possession_proof_signed_with_the_vote_domain_tag_is_rejected() public {
        // The right digest under the vote tag: a vote must not count as a possession proof.
        Registration memory registration = registrationOf(governance, 0, STAKE);
        bytes32 digest = possessionDigestOf(0, keccak256(registration.blsKey));
        registration.possession = BlsSigner.signVote(blsSecret(0), digest);
        expectBadPossession(registration);
    }

    function test_identity_point_as_key_and_proof_is_rejected() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.blsKey = new bytes(128);
        registration.possession = new bytes(256);
        expectBadPossession(registration);
    }

    // ---- consent

    function test_front_runner_cannot_register_the_signing_address_of_another_operator() public {
        // The squatter has its own stake and BLS key, and wants operator 0 locked out. It lacks one signature only.
        address squatter = makeAddress("squatter");
        Registration memory registration = registrationBy(squatter, governance, 7, STAKE);
        registration.signingKey = operatorOf(0);
        registration.possession = possessionBy(squatter, governance, blsSecret(7), operatorOf(0));
        expectBadConsent(squatter, registration); // consent by its own signing key
        registration.consent = registrationOf(governance, 0, STAKE).consent; // seen in the mempool
        expectBadConsent(squatter, registration);

        register(0, STAKE);
        checkStatus(0, OperatorStatus.ACTIVE);
    }

    function test_consent_for_another_owner_or_bls_key_is_rejected() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.consent = consentBy(signingSecret(0), governance, makeAddress("other owner"), blsSecret(0));
        expectBadConsent(ownerAt(0), registration);
        registration.consent = consentBy(signingSecret(0), governance, ownerAt(0), blsSecret(1));
        expectBadConsent(ownerAt(0), registration);
    }

    function test_consent_without_a_signature_is_rejected() public {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.consent = "";
        expectBadConsent(ownerAt(0), registration);
        registration.consent = new bytes(65); // recovers no address
        expectBadConsent(ownerAt(0), registration);
    }

    function test_malleated_consent_signature_is_rejected() public {
        // For each signature (r, s) there is a second one with order − s, which is refused.
        bytes32 keyHash = keccak256(BlsSigner.publicKey(blsSecret(0)));
        bytes32 digest = Digests.consentDigest(separatorOf(address(governance)), ownerAt(0), keyHash);
        (uint8 v, bytes32 r, bytes32 s) = vm.sign(signingSecret(0), digest);
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.consent = abi.encodePacked(r, CURVE_ORDER - uint256(s), v == 27 ? uint8(28) : uint8(27));
        expectBadConsent(ownerAt(0), registration);
    }

    // ---- steps

    /// @dev Assert that each signature of `elsewhere` is rejected in an otherwise valid registration.
    function checkBoth(Registration memory elsewhere) private {
        Registration memory registration = registrationOf(governance, 0, STAKE);
        registration.possession = elsewhere.possession;
        expectBadPossession(registration);
        registration = registrationOf(governance, 0, STAKE);
        registration.consent = elsewhere.consent;
        expectBadConsent(ownerAt(0), registration);
    }

    function possessionDigestOf(uint256 index, bytes32 keyHash) private view returns (bytes32) {
        return Digests.possessionDigest(separatorOf(address(governance)), ownerAt(index), operatorOf(index), keyHash);
    }

    function expectBadPossession(Registration memory registration) private {
        expectRegisterRefused(registration, abi.encodeWithSelector(IAvsGovernance.BadPossession.selector));
    }

    function expectBadConsent(address owner, Registration memory registration) private {
        bytes memory reason = abi.encodeWithSelector(IAvsGovernance.BadConsent.selector, registration.signingKey);
        expectRegisterRefused(owner, registration, STAKE, reason);
    }
}
