"""Write `digests.json`: the digests that Python and Solidity must agree on.

    python -m tests.golden.make_digests

The file is laid out for `vm.parseJson`, with one array of flat, uniform objects per digest. Every integer is written as
its 32-byte ABI word (two's complement if negative), so Forge reads it as bytes32. Addresses are 20 bytes, and CIDs and
topics are strings. `core/test_digests.py` checks the EIP-712 digests against eth_account, and fails if the file is
stale.
"""

import json
from pathlib import Path
from typing import Any

from eth_hash.auto import keccak

from tests.kit.chain.projects import build_params
from zarathustra.core import digests
from zarathustra.core.competition import Choice, Payee
from zarathustra.core.digests import Domain
from zarathustra.core.outcomes import Code
from zarathustra.core.types import (
    Address,
    Attempt,
    Cid,
    Evaluation,
    Micro,
    OperatorId,
    ProjectId,
    Seed,
    SubmissionIndex,
    TaskId,
    Wei,
)
from zarathustra.core.vote import Vote

GOLDEN_FILE = Path(__file__).parent / "digests.json"
Vectors = list[dict[str, Any]]

DOMAINS = (
    Domain(31_337, Address(bytes.fromhex("5fbdb2315678afecb367f032d93f642f64180aa3"))),
    Domain(1, Address(bytes.fromhex("00000000219ab540356cbb839cbe05303d7705fa"))),
    Domain(2**256 - 1, Address(b"\xff" * 20)),
)
OWNERS = (
    Address(bytes.fromhex("70997970c51812dc3a010c7d01b50e0d17dc79c8")),
    Address(bytes.fromhex("0000000000000000000000000000000000000002")),
    Address(b"\xfe" * 20),
)
OPERATORS = (
    OperatorId(bytes.fromhex("f39fd6e51aad88f6f4ce6ab8827279cfffb92266")),
    OperatorId(bytes.fromhex("0000000000000000000000000000000000000001")),
    OperatorId(b"\xff" * 20),
)
CIDS = (
    Cid("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy"),
    Cid("bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi"),
    Cid("bafkreifzjut3te7nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e"),
    Cid("bafkreih" + "a" * 56),  # 64 bytes, the longest CID that ModelSubmission accepts
)
TYPES = (
    digests.COMMITMENT_TYPE,
    digests.CONSENT_TYPE,
    digests.DOMAIN_TYPE,
    digests.ENTRY_TYPE,
    digests.ENVELOPE_TYPE,
    digests.EVALUATION_TYPE,
    digests.INPUT_TYPE,
    digests.INPUT_WITH_DATA_TYPE,
    digests.POSSESSION_TYPE,
    digests.REVEAL_TYPE,
    digests.SEED_TYPE,
    digests.TASK_TYPE,
    digests.TERMS_TYPE,
    digests.VOTE_TYPE,
)


def main() -> None:
    GOLDEN_FILE.write_text(json.dumps(build_vectors(), indent=1, sort_keys=True) + "\n")


def build_vectors() -> dict[str, Vectors]:
    return {
        **competition_vectors(),
        "commitment": commitment_vectors(),
        "consent": consent_vectors(),
        "domain": [
            vector(digest=digests.domain_separator(one.chain_id, one.verifying_contract), **vars(one))
            for one in DOMAINS
        ],
        "entry": entry_vectors(),
        "envelope": envelope_vectors(),
        "evaluation": evaluation_vectors(),
        "input": input_vectors(),
        "inputWithData": input_with_data_vectors(),
        "inputWithRewards": input_with_rewards_vectors(),
        "inputWithEntries": input_with_entries_vectors(),
        "offer": offer_vectors(),
        "limitedOffer": limited_offer_vectors(),
        "operatorKey": operator_key_vectors(),
        "possession": possession_vectors(),
        "reportHash": [vector(cid=cid, digest=digests.report_hash(cid)) for cid in CIDS],
        "reveal": reveal_vectors(),
        "seed": seed_vectors(),
        "task": task_vectors(),
        "terms": terms_vectors(),
        "typehash": [vector(digest=keccak(text.encode()), type=text) for text in TYPES],
        "vote": vote_vectors(),
    }


def vector(**fields: Any) -> dict[str, Any]:
    """Build one test vector, with camelCase names as in the contracts, bytes as hex and integers as ABI words."""
    return {_to_camel_case(name): _write(value) for name, value in fields.items()}


def evaluation_vectors() -> Vectors:
    low = -(2**62)
    scores = (
        (Code.VALID, 912_345, 934_567, 12_000),
        (Code.VALID, -1, -2, -3),
        (Code.VALID, -(10**9), 10**9, 2 * 10**9),
        (Code.VALID, 10**9, -(10**9), low),
        (Code.INVALID, 500_000, 0, 0),
        (Code.UNAVAILABLE, 0, 0, 0),
        (Code.EVALUATOR_FAILED, 0, 0, 0),
    )
    cases = []
    for index, (code, champion, challenger, bound) in enumerate(scores):
        domain = DOMAINS[index % 3]
        evaluation = Evaluation(
            task_id=TaskId(keccak(b"task %d" % index)),
            attempt=Attempt((0, 1, 2, 255)[index % 4]),
            performer=OPERATORS[index % 3],
            input_hash=keccak(b"input %d" % index),
            code=code,
            champion_score=Micro(champion),
            challenger_score=Micro(challenger),
            gain_lower_bound=Micro(bound),
            report_hash=digests.report_hash(CIDS[index % len(CIDS)]),
        )
        digest, struct_hash = digests.evaluation_digest(domain, evaluation), digests.evaluation_hash(evaluation)
        cases.append(vector(digest=digest, evaluation_hash=struct_hash, **vars(evaluation), **vars(domain)))
    return cases


def vote_vectors() -> Vectors:
    cases = []
    for index, domain in enumerate(DOMAINS):
        task, attempt = TaskId(keccak(b"task %d" % index)), Attempt((0, 1, 255)[index])
        for approved in (True, False):
            vote = Vote(task, attempt, keccak(b"evaluation %d" % index), approved)
            cases.append(vector(digest=digests.vote_digest(domain, vote), **vars(vote), **vars(domain)))
    return cases


def possession_vectors() -> Vectors:
    cases = []
    for index, (domain, owner, operator) in enumerate(zip(DOMAINS, OWNERS, OPERATORS, strict=True)):
        key_hash = digests.key_hash(bytes(16) + bytes([index]) * 48 + bytes(16) + bytes([255 - index]) * 48)
        digest = digests.possession_digest(domain, owner, operator, key_hash)
        cases.append(vector(digest=digest, key_hash=key_hash, operator=operator, owner=owner, **vars(domain)))
    return cases


def consent_vectors() -> Vectors:
    cases = []
    for index, (domain, owner) in enumerate(zip(DOMAINS, OWNERS, strict=True)):
        key_hash = keccak(b"key %d" % index)
        digest = digests.consent_digest(domain, owner, key_hash)
        cases.append(vector(digest=digest, key_hash=key_hash, owner=owner, **vars(domain)))
    return cases


def entry_vectors() -> Vectors:
    cases = []
    for index, (domain, payer) in enumerate(zip(DOMAINS, OWNERS, strict=True)):
        committed = keccak(b"commitment %d" % index)
        digest = digests.entry_digest(domain, committed, payer)
        cases.append(vector(commitment=committed, digest=digest, payer=payer, **vars(domain)))
    return cases


def reveal_vectors() -> Vectors:
    cases = []
    for domain, index in zip(DOMAINS, (1, 7, 2**32 - 1), strict=True):
        committed = keccak(b"commitment %d" % index)
        digest = digests.reveal_digest(domain, committed, SubmissionIndex(index))
        cases.append(vector(commitment=committed, digest=digest, submission_index=index, **vars(domain)))
    return cases


def offer_vectors() -> Vectors:
    cases = []
    for index, (domain, price) in enumerate(zip(DOMAINS, (0, 10**18, 2**96 - 1), strict=True)):
        committed, key_hash = keccak(b"commitment %d" % index), keccak(b"key %d" % index)
        digest = digests.offer_digest(domain, committed, Wei(price), key_hash)
        cases.append(vector(commitment=committed, digest=digest, key_hash=key_hash, price=price, **vars(domain)))
    return cases


def limited_offer_vectors() -> Vectors:
    cases = []
    for index, (domain, price) in enumerate(zip(DOMAINS, (0, 10**18, 2**96 - 1), strict=True)):
        committed, key_hash, limit = keccak(b"commitment %d" % index), keccak(b"key %d" % index), 2**96 - 1 - price
        digest = digests.offer_digest(domain, committed, Wei(price), key_hash, Wei(limit))
        terms = {"key_hash": key_hash, "paid_limit": limit, "price": price}
        cases.append(vector(commitment=committed, digest=digest, **terms, **vars(domain)))
    return cases


def operator_key_vectors() -> Vectors:
    cases = []
    for index, (domain, signer) in enumerate(zip(DOMAINS, OPERATORS, strict=True)):
        key = keccak(b"key %d" % index)
        digest = digests.operator_key_digest(domain, signer, key)
        cases.append(vector(digest=digest, key=key, signer=signer, **vars(domain)))
    return cases


def competition_vectors() -> dict[str, Vectors]:
    """Return the vectors of the structs in Holdout's domain. A choice's commitments are concatenated."""
    cases: dict[str, Vectors] = {"choice": [], "claim": [], "invitation": [], "join": [], "payee": []}
    numbers = ((1, 1, 0), (7, 1_800_000_000_000, 12_345), (2**256 - 1, 2**64 - 1, 2**32 - 1))
    for index, (domain, account, (number, sequence, gain)) in enumerate(zip(DOMAINS, OWNERS, numbers, strict=True)):
        project, chosen = ProjectId(number), (keccak(b"first"), keccak(b"second"))[: index + 1]
        place = {"project_id": project, **vars(domain)}
        digest = digests.choice_digest(domain, project, Choice(chosen, sequence))
        cases["choice"].append(vector(digest=digest, commitments=b"".join(chosen), sequence=sequence, **place))
        digest = digests.claim_digest(domain, chosen[0], Micro(gain), account)
        cases["claim"].append(vector(digest=digest, commitment=chosen[0], min_gain=gain, payer=account, **vars(domain)))
        digest = digests.invitation_digest(domain, project, account)
        cases["invitation"].append(vector(digest=digest, code=account, **place))
        cases["join"].append(vector(digest=digests.join_digest(domain, project, account), account=account, **place))
        digest = digests.payee_digest(domain, project, Payee(account, sequence))
        cases["payee"].append(vector(digest=digest, payee=account, sequence=sequence, **place))
    return cases


def envelope_vectors() -> Vectors:
    cases = []
    records = (("evaluations.v1", b"\x08\x01"), ("attestations.v1", b"x" * 300), ("", b""))
    for domain, operator, (topic, payload) in zip(DOMAINS, OPERATORS, records, strict=True):
        payload_hash = digests.payload_hash(payload)
        digest = digests.envelope_digest(domain, topic, payload_hash, operator)
        sent = {"topic": topic, "payload": payload, "payload_hash": payload_hash, "operator": operator}
        cases.append(vector(digest=digest, **sent, **vars(domain)))
    return cases


def task_vectors() -> Vectors:
    cases = []
    numbers = ((1, 0, 0), (7, 3, 1), (2**256 - 1, 2**32 - 1, 255))
    for domain, (project, submission, opening) in zip(DOMAINS, numbers, strict=True):
        place = {"chain_id": domain.chain_id, "model_submission": domain.verifying_contract, "project_id": project}
        fields: dict[str, Any] = {**place, "submission_index": submission, "opening": opening}
        cases.append(vector(digest=digests.task_id(**fields), **fields))
    return cases


def terms_vectors() -> Vectors:
    cases = []
    numbers = ((32, 10_000, 2), (1, 1, 0), (2**16 - 1, 2**32 - 1, 2**32 - 1))
    for index, (rounds, alpha_ppm, tolerance) in enumerate(numbers):
        fields = {
            "architecture_cid": CIDS[index],
            "parameters_cid": CIDS[index - 1],
            "evaluator_cid": CIDS[index + 1],
            "rounds": rounds,
            "alpha_ppm": alpha_ppm,
            "tolerance": tolerance,
        }
        cases.append(vector(digest=digests.terms_hash(build_params(**fields)), **fields))
    return cases


def input_vectors() -> Vectors:
    cases = []
    for index, k in enumerate((0, 1, 2**32 - 1)):
        task, seed = TaskId(keccak(b"task %d" % index)), Seed(keccak(b"seed %d" % index))
        terms = keccak(b"terms %d" % index)
        champion = terms if index == 0 else digests.cid_hash(CIDS[index])
        fields: dict[str, Any] = {
            "terms": terms,
            "champion": champion,
            "challenger": digests.cid_hash(CIDS[index + 1]),
            "k": k,
        }
        root = digests.input_root(task, **fields)
        found = {"input_root": root, "input_hash": digests.input_hash(root, seed)}
        cases.append(vector(task_id=task, seed=seed, **fields, **found))
    return cases


def input_with_data_vectors() -> Vectors:
    pairs = [(keccak(b"root %d" % index), keccak(b"data %d" % index)) for index in range(3)]
    return [vector(data=data, digest=digests.input_root_with_data(root, data), input_root=root) for root, data in pairs]


def input_with_rewards_vectors() -> Vectors:
    cases = []
    for index, (paid, rate, gain) in enumerate([(0, 1, 1), (10**18, 10**12, 1_000), (2**96 - 1, 2**96 - 1, 2 * 10**9)]):
        root, rewards = keccak(b"root %d" % index), digests.TaskRewards(CIDS[0], Wei(paid), Wei(rate), Micro(gain))
        digest = digests.input_root_with_rewards(root, rewards)
        cases.append(vector(digest=digest, input_root=root, min_gain=gain, reward_rate=rate, rewards_paid=paid))
    return cases


def input_with_entries_vectors() -> Vectors:
    pairs = [(keccak(b"root %d" % count), count) for count in (1, 10_000, 2**32 - 1)]
    return [
        vector(digest=digests.input_root_with_entries(root, count), entries=count, input_root=root)
        for root, count in pairs
    ]


def seed_vectors() -> Vectors:
    cases = []
    for index, domain in enumerate(DOMAINS):
        prev_randao, task = keccak(b"randao %d" % index), TaskId(keccak(b"task %d" % index))
        place = {"chain_id": domain.chain_id, "model_submission": domain.verifying_contract}
        digest = digests.seed(prev_randao, domain.chain_id, domain.verifying_contract, task)
        cases.append(vector(digest=digest, prev_randao=prev_randao, task_id=task, **place))
    return cases


def commitment_vectors() -> Vectors:
    cases = []
    salts = (bytes(32), keccak(b"salt"), b"\xff" * 32)
    for index, (domain, project, salt) in enumerate(zip(DOMAINS, (1, 7, 2**256 - 1), salts, strict=True)):
        place = {"chain_id": domain.chain_id, "model_submission": domain.verifying_contract, "project_id": project}
        hidden = {"contributor": OPERATORS[index], "parameters_cid": CIDS[index + 1], "salt": salt}
        fields: dict[str, Any] = {**place, **hidden}
        cases.append(vector(digest=digests.commitment(**fields), **fields))
    return cases


def _to_camel_case(name: str) -> str:
    first, *others = name.split("_")
    return first + "".join(map(str.capitalize, others))


def _write(value: Any) -> str | bool:
    if isinstance(value, bytes):
        return to_hex(value)
    return value if isinstance(value, str | bool) else to_word(value)


def to_word(value: int) -> str:
    return to_hex((value % 2**256).to_bytes(32, "big"))


def to_hex(value: bytes) -> str:
    return "0x" + value.hex()


if __name__ == "__main__":
    main()
