// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.30;

import {Digests} from "../../src/libraries/Digests.sol";
import {Code, Evaluation, OfferTerms, Terms} from "../../src/types/Types.sol";
import {Golden} from "../support/Golden.sol";

/// @dev `tests/golden/core/test_digests.py` checks Python against the same `tests/golden/digests.json`.
contract DigestsGoldenTest is Golden {
    function setUp() public {
        loadGolden("digests.json");
    }

    function test_typehashes_match_the_golden_vectors() public view {
        bytes32[12] memory ours = [
            Digests.EVALUATION_TYPEHASH,
            Digests.VOTE_TYPEHASH,
            Digests.POSSESSION_TYPEHASH,
            Digests.CONSENT_TYPEHASH,
            Digests.TASK_TYPEHASH,
            Digests.TERMS_TYPEHASH,
            Digests.INPUT_TYPEHASH,
            Digests.INPUT_WITH_DATA_TYPEHASH,
            Digests.SEED_TYPEHASH,
            Digests.COMMITMENT_TYPEHASH,
            Digests.ENTRY_TYPEHASH,
            Digests.REVEAL_TYPEHASH
        ];
        uint256 found = 0;
        for (uint256 i = 0; i < countOf("typehash"); ++i) {
            bytes32 golden = word("typehash", i, "digest");
            assertEq(keccak256(bytes(text("typehash", i, "type"))), golden);
            for (uint256 j = 0; j < ours.length; ++j) {
                if (ours[j] == golden) ++found;
            }
        }
        assertEq(found, ours.length);
    }

    function test_evaluation_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("evaluation"); ++i) {
            Evaluation memory evaluation = evaluationAt(i);
            assertEq(Digests.evaluationHash(evaluation), word("evaluation", i, "evaluationHash"));
            bytes32 digest = Digests.evaluationDigest(separatorAt("evaluation", i), evaluation);
            assertEq(digest, word("evaluation", i, "digest"));
        }
    }

    function test_vote_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("vote"); ++i) {
            bytes32 digest = Digests.voteDigest(
                separatorAt("vote", i),
                word("vote", i, "taskId"),
                uint8(number("vote", i, "attempt")),
                word("vote", i, "evaluationHash"),
                flag("vote", i, "approved")
            );
            assertEq(digest, word("vote", i, "digest"));
        }
    }

    function test_possession_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("possession"); ++i) {
            bytes32 digest = Digests.possessionDigest(
                separatorAt("possession", i),
                account("possession", i, "owner"),
                account("possession", i, "operator"),
                word("possession", i, "keyHash")
            );
            assertEq(digest, word("possession", i, "digest"));
        }
    }

    function test_consent_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("consent"); ++i) {
            bytes32 digest = Digests.consentDigest(
                separatorAt("consent", i), account("consent", i, "owner"), word("consent", i, "keyHash")
            );
            assertEq(digest, word("consent", i, "digest"));
        }
    }

    function test_entry_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("entry"); ++i) {
            bytes32 digest = Digests.entryDigest(
                separatorAt("entry", i), word("entry", i, "commitment"), account("entry", i, "payer")
            );
            assertEq(digest, word("entry", i, "digest"));
        }
    }

    function test_reveal_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("reveal"); ++i) {
            bytes32 digest = Digests.revealDigest(
                separatorAt("reveal", i),
                word("reveal", i, "commitment"),
                uint32(number("reveal", i, "submissionIndex"))
            );
            assertEq(digest, word("reveal", i, "digest"));
        }
    }

    function test_offer_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("limitedOffer"); ++i) {
            OfferTerms memory terms = OfferTerms({
                price: uint96(number("limitedOffer", i, "price")),
                paidLimit: uint96(number("limitedOffer", i, "paidLimit")),
                keyHash: word("limitedOffer", i, "keyHash")
            });
            bytes32 digest =
                Digests.offerDigest(separatorAt("limitedOffer", i), word("limitedOffer", i, "commitment"), terms);
            assertEq(digest, word("limitedOffer", i, "digest"));
        }
    }

    function test_operator_key_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("operatorKey"); ++i) {
            bytes32 digest = Digests.operatorKeyDigest(
                separatorAt("operatorKey", i), account("operatorKey", i, "signer"), word("operatorKey", i, "key")
            );
            assertEq(digest, word("operatorKey", i, "digest"));
        }
    }

    function test_claim_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("claim"); ++i) {
            bytes32 digest = Digests.claimDigest(
                separatorAt("claim", i),
                word("claim", i, "commitment"),
                uint32(number("claim", i, "minGain")),
                account("claim", i, "payer")
            );
            assertEq(digest, word("claim", i, "digest"));
        }
    }

    function test_payee_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("payee"); ++i) {
            bytes32 digest = Digests.payeeDigest(
                separatorAt("payee", i),
                number("payee", i, "projectId"),
                account("payee", i, "payee"),
                uint64(number("payee", i, "sequence"))
            );
            assertEq(digest, word("payee", i, "digest"));
        }
    }

    function test_invitation_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("invitation"); ++i) {
            bytes32 digest = Digests.invitationDigest(
                separatorAt("invitation", i), number("invitation", i, "projectId"), account("invitation", i, "code")
            );
            assertEq(digest, word("invitation", i, "digest"));
        }
    }

    function test_join_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("join"); ++i) {
            bytes32 digest = Digests.joinDigest(
                separatorAt("join", i), number("join", i, "projectId"), account("join", i, "account")
            );
            assertEq(digest, word("join", i, "digest"));
        }
    }

    function test_choice_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("choice"); ++i) {
            bytes memory words = octets("choice", i, "commitments");
            bytes32 digest = Digests.choiceDigest(
                separatorAt("choice", i),
                number("choice", i, "projectId"),
                abi.decode(bytes.concat(abi.encode(32, words.length / 32), words), (bytes32[])),
                uint64(number("choice", i, "sequence"))
            );
            assertEq(digest, word("choice", i, "digest"));
        }
    }

    function test_task_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("task"); ++i) {
            bytes32 id = Digests.taskId(
                number("task", i, "chainId"),
                account("task", i, "modelSubmission"),
                number("task", i, "projectId"),
                uint32(number("task", i, "submissionIndex")),
                uint8(number("task", i, "opening"))
            );
            assertEq(id, word("task", i, "digest"));
        }
    }

    function test_terms_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("terms"); ++i) {
            assertEq(Digests.termsHash(termsAt(i)), word("terms", i, "digest"));
        }
    }

    function test_input_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("input"); ++i) {
            bytes32 root = Digests.inputRoot(
                word("input", i, "taskId"),
                word("input", i, "terms"),
                word("input", i, "champion"),
                word("input", i, "challenger"),
                uint32(number("input", i, "k"))
            );
            assertEq(root, word("input", i, "inputRoot"));
            assertEq(Digests.inputHash(root, word("input", i, "seed")), word("input", i, "inputHash"));
        }
    }

    function test_inputWithData_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("inputWithData"); ++i) {
            bytes32 root =
                Digests.inputRootWithData(word("inputWithData", i, "inputRoot"), word("inputWithData", i, "data"));
            assertEq(root, word("inputWithData", i, "digest"));
        }
    }

    function test_inputWithRewards_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("inputWithRewards"); ++i) {
            bytes32 root = Digests.inputRootWithRewards(
                word("inputWithRewards", i, "inputRoot"),
                uint96(number("inputWithRewards", i, "rewardsPaid")),
                uint96(number("inputWithRewards", i, "rewardRate")),
                int64(uint64(number("inputWithRewards", i, "minGain")))
            );
            assertEq(root, word("inputWithRewards", i, "digest"));
        }
    }

    function test_inputWithEntries_digest_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("inputWithEntries"); ++i) {
            bytes32 root = Digests.inputRootWithEntries(
                word("inputWithEntries", i, "inputRoot"), uint32(number("inputWithEntries", i, "entries"))
            );
            assertEq(root, word("inputWithEntries", i, "digest"));
        }
    }

    function test_seed_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("seed"); ++i) {
            bytes32 seed = Digests.seed(
                word("seed", i, "prevRandao"),
                number("seed", i, "chainId"),
                account("seed", i, "modelSubmission"),
                word("seed", i, "taskId")
            );
            assertEq(seed, word("seed", i, "digest"));
        }
    }

    function test_commitment_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("commitment"); ++i) {
            bytes32 commitment = Digests.commitment(
                number("commitment", i, "chainId"),
                account("commitment", i, "modelSubmission"),
                number("commitment", i, "projectId"),
                account("commitment", i, "contributor"),
                text("commitment", i, "parametersCid"),
                word("commitment", i, "salt")
            );
            assertEq(commitment, word("commitment", i, "digest"));
        }
    }

    function test_reportHash_matches_the_golden_vectors() public view {
        for (uint256 i = 0; i < countOf("reportHash"); ++i) {
            assertEq(Digests.reportHash(text("reportHash", i, "cid")), word("reportHash", i, "digest"));
        }
    }

    function evaluationAt(uint256 i) private view returns (Evaluation memory) {
        return Evaluation({
            taskId: word("evaluation", i, "taskId"),
            attempt: uint8(number("evaluation", i, "attempt")),
            performer: account("evaluation", i, "performer"),
            inputHash: word("evaluation", i, "inputHash"),
            code: Code(number("evaluation", i, "code")),
            championScore: int64(int256(number("evaluation", i, "championScore"))),
            challengerScore: int64(int256(number("evaluation", i, "challengerScore"))),
            gainLowerBound: int64(int256(number("evaluation", i, "gainLowerBound"))),
            reportHash: word("evaluation", i, "reportHash")
        });
    }

    function termsAt(uint256 i) private view returns (Terms memory) {
        return Terms({
            architectureCid: text("terms", i, "architectureCid"),
            parametersCid: text("terms", i, "parametersCid"),
            evaluatorCid: text("terms", i, "evaluatorCid"),
            rounds: uint16(number("terms", i, "rounds")),
            alphaPpm: uint32(number("terms", i, "alphaPpm")),
            tolerance: uint32(number("terms", i, "tolerance"))
        });
    }

    function separatorAt(string memory group, uint256 i) private view returns (bytes32) {
        return separatorOn(number(group, i, "chainId"), account(group, i, "verifyingContract"));
    }
}
