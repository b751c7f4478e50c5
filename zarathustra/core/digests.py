"""Hashes that Python and the contracts must compute identically: EIP-712 digests and identifiers.

`contracts/src/libraries/Digests.sol` has the same functions in Solidity, except for Envelope, which only Python needs.
Both are tested against `tests/golden/digests.json`. There are two families:

    signed      keccak(0x19 ‖ 0x01 ‖ domain separator ‖ struct hash)        EIP-712
    identifiers keccak(type hash ‖ words), one 32-byte word per field, strings and CIDs as their keccak

CIDs are hashed as the UTF-8 bytes of their canonical string, because that is what the contract stores.
"""

from dataclasses import dataclass
from functools import cache, lru_cache

from zarathustra.core.competition import Choice, Payee
from zarathustra.core.keccak import keccak
from zarathustra.core.project import ProjectParams
from zarathustra.core.types import (
    MAX_CID_LENGTH,
    Address,
    Cid,
    Digest,
    Evaluation,
    Micro,
    OperatorId,
    Ppm,
    ProjectId,
    Seed,
    SubmissionIndex,
    TaskId,
    Wei,
    validate_length,
    validate_range,
)
from zarathustra.core.vote import Vote

DOMAIN_NAME = "Zarathustra"
DOMAIN_VERSION = "1"

DOMAIN_TYPE = "EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)"
EVALUATION_TYPE = (
    "Evaluation(bytes32 taskId,uint8 attempt,address performer,bytes32 inputHash,uint8 code,"
    "int64 championScore,int64 challengerScore,int64 gainLowerBound,bytes32 reportHash)"
)
VOTE_TYPE = "Vote(bytes32 taskId,uint8 attempt,bytes32 evaluationHash,bool approved)"
POSSESSION_TYPE = "KeyPossession(address owner,address operator,bytes32 keyHash)"
ENVELOPE_TYPE = "Envelope(string topic,bytes32 payloadHash,address operator)"
TASK_TYPE = "Task(uint256 chainId,address modelSubmission,uint256 projectId,uint32 submissionIndex,uint8 opening)"
CONSENT_TYPE = "SigningConsent(address owner,bytes32 keyHash)"
ENTRY_TYPE = "Entry(bytes32 commitment,address payer)"
REVEAL_TYPE = "Reveal(bytes32 commitment,uint32 submissionIndex)"
OFFER_TYPE = "Offer(bytes32 commitment,uint96 price,bytes32 keyHash)"  # of contracts 0.12.0
LIMITED_OFFER_TYPE = "Offer(bytes32 commitment,uint96 price,uint96 paidLimit,bytes32 keyHash)"
OPERATOR_KEY_TYPE = "OperatorKey(address signer,bytes32 key)"
CLAIM_TYPE = "Claim(bytes32 commitment,uint32 minGain,address payer)"
PAYEE_TYPE = "Payee(uint256 projectId,address payee,uint64 sequence)"
INVITATION_TYPE = "Invitation(uint256 projectId,address code)"
JOIN_TYPE = "Join(uint256 projectId,address account)"
CHOICE_TYPE = "Choice(uint256 projectId,bytes32[] commitments,uint64 sequence)"
WITHDRAWAL_TYPE = "Withdrawal(address account,address token,address to,uint256 nonce,uint40 expiry)"
TERMS_TYPE = (
    "Terms(string architectureCid,string parametersCid,string evaluatorCid,"
    "uint16 rounds,uint32 alphaPpm,uint32 tolerance)"
)
INPUT_TYPE = "Input(bytes32 taskId,bytes32 terms,bytes32 champion,bytes32 challenger,uint32 k)"
INPUT_WITH_DATA_TYPE = "InputWithData(bytes32 inputRoot,bytes32 data)"
INPUT_WITH_REWARDS_TYPE = "InputWithRewards(bytes32 inputRoot,uint96 rewardsPaid,uint96 rewardRate,int64 minGain)"
INPUT_WITH_ENTRIES_TYPE = "InputWithEntries(bytes32 inputRoot,uint32 entries)"
SEED_TYPE = "Seed(bytes32 prevRandao,uint256 chainId,address modelSubmission,bytes32 taskId)"
COMMITMENT_TYPE = (
    "Commitment(uint256 chainId,address modelSubmission,uint256 projectId,address contributor,"
    "string parametersCid,bytes32 salt)"
)

# The ABI types of one-word fields, with their length in bytes or their range of values.
WORD_LENGTH = 32
LENGTHS = {"bytes32": 32, "address": 20}
RANGES = {"bool": (0, 1), "int64": (-(2**63), 2**63 - 1)}
RANGES |= {f"uint{bits}": (0, 2**bits - 1) for bits in (8, 16, 32, 40, 64, 96, 256)}

EIP2537_G1_LENGTH = 128  # x ‖ y, each 16 zero bytes and 48 bytes big-endian


@dataclass(frozen=True)
class Domain:
    """An EIP-712 signing domain: one contract on one chain.

    `verifying_contract` is AttestationCenter, except for KeyPossession and SigningConsent, which use AvsGovernance.
    """

    chain_id: int
    verifying_contract: Address

    def __post_init__(self) -> None:
        validate_range("chain_id", self.chain_id, 1, 2**256 - 1)
        validate_length("verifying_contract", self.verifying_contract, 20)


@dataclass(frozen=True)
class TaskRewards:
    """The facts with which operators price a challenger's progress since the baseline, as of the task's opening."""

    baseline_cid: Cid
    rewards_paid: Wei  # including withheld rewards
    reward_rate: Wei  # per 10⁻⁶ of gain
    min_gain: Micro


@dataclass(frozen=True)
class TaskInput:
    """The inputs of a task's evaluation, except the seed. They are fixed on chain when the task opens."""

    task_id: TaskId
    architecture_cid: Cid
    evaluator_cid: Cid
    champion_cid: Cid
    challenger_cid: Cid
    rounds: int
    k: int  # number of tasks that the project opened before this one, excluding the baseline's
    alpha_ppm: Ppm
    tolerance: Micro
    data: bytes = b""  # 32-byte id of the data that the project's gate contract set; empty without a gate
    rewards: TaskRewards | None = None  # of a challenger without a gate or a FIXED reward, from contracts 0.13.0 on
    entries: int = 0  # a competition's registered entries, in its checks and claims, from contracts 0.13.0 on

    def __post_init__(self) -> None:
        validate_length("task_id", self.task_id, 32)
        if self.data:
            validate_length("data", self.data, 32)
        for name in ("architecture_cid", "evaluator_cid", "champion_cid", "challenger_cid"):
            validate_range(f"length of {name}", len(getattr(self, name).encode()), 0, MAX_CID_LENGTH)
        validate_range("rounds", self.rounds, 0, 2**16 - 1)
        for name in ("k", "alpha_ppm", "tolerance", "entries"):
            validate_range(name, getattr(self, name), 0, 2**32 - 1)


# -- signed ------------------------------------------------------------------------------------------------


def evaluation_digest(domain: Domain, evaluation: Evaluation) -> Digest:
    """Return the EIP-712 digest of an evaluation result, which the operator that proposes the result signs (ECDSA)."""
    return typed_data_digest(domain, evaluation_hash(evaluation))


def evaluation_hash(evaluation: Evaluation) -> bytes:
    """Return the EIP-712 struct hash of an evaluation, without a domain. Votes refer to evaluations by this hash."""
    return hash_struct(
        EVALUATION_TYPE,
        evaluation.task_id,
        evaluation.attempt,
        evaluation.performer,
        evaluation.input_hash,
        evaluation.code,
        evaluation.champion_score,
        evaluation.challenger_score,
        evaluation.gain_lower_bound,
        evaluation.report_hash,
    )


def vote_digest(domain: Domain, vote: Vote) -> Digest:
    """Return the EIP-712 digest of a vote on an evaluation result, which each voting operator signs (BLS)."""
    struct_hash = hash_struct(VOTE_TYPE, vote.task_id, vote.attempt, vote.evaluation_hash, vote.approved)
    return typed_data_digest(domain, struct_hash)


def possession_digest(domain: Domain, owner: Address, operator: OperatorId, key_hash: bytes) -> Digest:
    """Return the digest that a new operator signs with its BLS key (proof of possession).

    The digest binds the key to the operator's owner and signing address, so that an attacker cannot register with a
    copied proof. `domain` is that of AvsGovernance.
    """
    return typed_data_digest(domain, hash_struct(POSSESSION_TYPE, owner, operator, key_hash))


def consent_digest(domain: Domain, owner: Address, key_hash: bytes) -> Digest:
    """Return the digest with which a signing key (ECDSA) consents to being registered by this owner and BLS key.

    Without the consent, anyone could register a known signing address and so prevent its real holder from registering.
    `domain` is that of AvsGovernance.
    """
    return typed_data_digest(domain, hash_struct(CONSENT_TYPE, owner, key_hash))


def entry_digest(domain: Domain, committed: bytes, payer: Address) -> Digest:
    """Return the EIP-712 digest with which a contributor lets `payer` commit a submission on its behalf."""
    return typed_data_digest(domain, hash_struct(ENTRY_TYPE, committed, payer))


def reveal_digest(domain: Domain, committed: bytes, index: SubmissionIndex) -> Digest:
    """Return the digest that a contributor signs (ECDSA) to let anyone reveal its submission in ModelSubmission."""
    return typed_data_digest(domain, hash_struct(REVEAL_TYPE, committed, index))


def offer_digest(
    domain: Domain, committed: bytes, price: Wei, key_hash: bytes, paid_limit: Wei | None = None
) -> Digest:
    """Return the digest that a contributor signs (ECDSA) to let anyone offer its sealed model at this price.

    `key_hash` is the SHA-256 hash of the model's key, and `domain` is that of ModelSubmission. `paid_limit` is None
    for a market whose offers have none.
    """
    if paid_limit is None:
        return typed_data_digest(domain, hash_struct(OFFER_TYPE, committed, price, key_hash))
    return typed_data_digest(domain, hash_struct(LIMITED_OFFER_TYPE, committed, price, paid_limit, key_hash))


def operator_key_digest(domain: Domain, signer: OperatorId, key: bytes) -> Digest:
    """Return the digest with which a signing key (ECDSA) vouches for its X25519 key, in OperatorKeys' domain."""
    return typed_data_digest(domain, hash_struct(OPERATOR_KEY_TYPE, signer, key))


def claim_digest(domain: Domain, committed: bytes, min_gain: Micro, payer: Address) -> Digest:
    """Return the digest with which an entrant lets `payer` claim a gain of at least `min_gain` for a registered model.

    `domain` is that of Holdout.
    """
    return typed_data_digest(domain, hash_struct(CLAIM_TYPE, committed, min_gain, payer))


def payee_digest(domain: Domain, project_id: ProjectId, payee: Payee) -> Digest:
    """Return the digest with which an entrant names the account that gets its prize, in Holdout's domain."""
    return typed_data_digest(domain, hash_struct(PAYEE_TYPE, project_id, payee.address, payee.sequence))


def invitation_digest(domain: Domain, project_id: ProjectId, code: Address) -> Digest:
    """Return the digest with which a project's owner issues a join code, in Holdout's domain."""
    return typed_data_digest(domain, hash_struct(INVITATION_TYPE, project_id, code))


def join_digest(domain: Domain, project_id: ProjectId, account: Address) -> Digest:
    """Return the digest with which a join code's key admits an account, in Holdout's domain."""
    return typed_data_digest(domain, hash_struct(JOIN_TYPE, project_id, account))


def choice_digest(domain: Domain, project_id: ProjectId, choice: Choice) -> Digest:
    """Return the digest with which an invited entrant chooses the entries that count, in Holdout's domain."""
    commitments = keccak(b"".join(_encode_word("bytes32", one) for one in choice.commitments))
    return typed_data_digest(domain, hash_struct(CHOICE_TYPE, project_id, commitments, choice.sequence))


def withdrawal_digest(domain: Domain, account: Address, token: Address, to: Address, nonce: int, expiry: int) -> Digest:
    """Return the digest with which an account lets anyone send its credit in a token to `to`, until Unix time `expiry`.

    `domain` is that of ModelSubmission.
    """
    return typed_data_digest(domain, hash_struct(WITHDRAWAL_TYPE, account, token, to, nonce, expiry))


def key_hash(key_eip2537: bytes) -> bytes:
    """Return keccak of a BLS key's 128-byte EIP-2537 encoding. AvsGovernance registers each key hash only once."""
    validate_length("key_eip2537", key_eip2537, EIP2537_G1_LENGTH)
    return keccak(key_eip2537)


def envelope_digest(domain: Domain, topic: str, payload_hash: bytes, operator: OperatorId) -> Digest:
    """Return the digest that an operator signs for each record that it sends (ECDSA)."""
    return typed_data_digest(domain, hash_struct(ENVELOPE_TYPE, _hash_topic(topic), payload_hash, operator))


@lru_cache(maxsize=16)  # more than there are topics
def _hash_topic(topic: str) -> bytes:
    return keccak(topic.encode())


def payload_hash(value: bytes) -> bytes:
    """Return keccak of a Kafka record's raw value, so that its signature can be verified before it is decoded."""
    return keccak(value)


@lru_cache(maxsize=8)  # this is most of a digest's cost, and a process uses only two domains
def domain_separator(chain_id: int, verifying_contract: Address) -> bytes:
    """Return the EIP-712 domain separator of one contract on one chain."""
    name, version = keccak(DOMAIN_NAME.encode()), keccak(DOMAIN_VERSION.encode())
    return hash_struct(DOMAIN_TYPE, name, version, chain_id, verifying_contract)


# -- identifiers -------------------------------------------------------------------------------------------


def task_id(
    chain_id: int,
    model_submission: Address,
    project_id: ProjectId,
    submission_index: SubmissionIndex,
    opening: int,
) -> TaskId:
    """Return the id of the task in which operators evaluate a submission.

    `opening` numbers the submission's tasks: 0 for the first, 1 for the retry after that task expired, and so on.
    """
    return TaskId(hash_struct(TASK_TYPE, chain_id, model_submission, project_id, submission_index, opening))


def input_root(task: TaskId, *, terms: bytes, champion: bytes, challenger: bytes, k: int) -> bytes:
    """Return the hash of an evaluation task's inputs except the random seed, as emitted in the TaskOpened event.

    `champion` and `challenger` are each the `cid_hash` of a model's weights. For the project's baseline model, pass the
    value of `terms` instead.
    """
    return hash_struct(INPUT_TYPE, task, terms, champion, challenger, k)


def input_root_with_data(root: bytes, data: bytes) -> bytes:
    """Extend a task's input hash (`root`) with the digest of a data set that the project's gate chose.

    A gate is a contract, chosen by the project owner, that supplies the evaluation data.
    """
    return hash_struct(INPUT_WITH_DATA_TYPE, root, data)


def input_root_with_rewards(root: bytes, rewards: TaskRewards) -> bytes:
    """Extend a continuous task's input hash with its rewards. The terms in `root` already cover the baseline's CID."""
    return hash_struct(INPUT_WITH_REWARDS_TYPE, root, rewards.rewards_paid, rewards.reward_rate, rewards.min_gain)


def input_root_with_entries(root: bytes, entries: int) -> bytes:
    """Extend the result of `input_root_with_data` with the number of a competition's registered entries."""
    return hash_struct(INPUT_WITH_ENTRIES_TYPE, root, entries)


def terms_hash(params: ProjectParams) -> bytes:
    """Return the hash of a project's files and evaluation settings, which all its evaluations share.

    The same hash also serves as the identifier of the project's baseline model.
    """
    cids = map(cid_hash, (params.architecture_cid, params.parameters_cid, params.evaluator_cid))
    return hash_struct(TERMS_TYPE, *cids, params.rounds, params.alpha_ppm, params.tolerance)


def input_hash(root: bytes, task_seed: Seed) -> bytes:
    """Return the hash of a task's whole input: `keccak(inputRoot ‖ seed)`."""
    validate_length("input_root", root, 32)
    validate_length("seed", task_seed, 32)
    return keccak(root + task_seed)


def seed(prev_randao: bytes, chain_id: int, model_submission: Address, task: TaskId) -> Seed:
    """Return the random seed of a task's test data, derived from the PREVRANDAO of its seed block (32 bytes)."""
    return Seed(hash_struct(SEED_TYPE, prev_randao, chain_id, model_submission, task))


def commitment(
    chain_id: int,
    model_submission: Address,
    project_id: ProjectId,
    contributor: Address,
    parameters_cid: Cid,
    salt: bytes,
) -> bytes:
    """Return the hash that a contributor posts in the commit step of commit-reveal.

    The hash covers the contributor's address, so somebody who copies the commitment cannot reveal it as their own.
    """
    place = (chain_id, model_submission, project_id)
    return hash_struct(COMMITMENT_TYPE, *place, contributor, cid_hash(parameters_cid), salt)


def report_hash(report_cid: Cid) -> bytes:
    """Return the keccak hash of an evaluation report's CID, as stored in `Evaluation.reportHash`.

    The contract receives the CID itself as `proofOfTask`.
    """
    return cid_hash(report_cid)


def cid_hash(cid: Cid) -> bytes:
    """Return keccak of a CID's canonical string."""
    return keccak(cid.encode())


# -- encoding ----------------------------------------------------------------------------------------------


def typed_data_digest(domain: Domain, struct_hash: bytes) -> Digest:
    """Return the EIP-712 digest of a struct hash in a domain."""
    separator = domain_separator(domain.chain_id, domain.verifying_contract)
    return Digest(keccak(b"\x19\x01" + separator + struct_hash))


def hash_struct(struct: str, *values: bytes | int) -> bytes:
    """Return `keccak(abi.encode(typeHash, …))` for a struct's type string and fields. Pass dynamic types as hashes.

    Raises Invalid if a value does not fit its type.
    """
    type_hash, abi_types = _parse_type(struct)
    return keccak(
        type_hash + b"".join(_encode_word(abi_type, value) for abi_type, value in zip(abi_types, values, strict=True))
    )


@cache
def _parse_type(struct: str) -> tuple[bytes, tuple[str, ...]]:
    """Return the type hash of a struct's type string, and the ABI type in which each field is encoded."""
    fields = struct[struct.index("(") + 1 : -1].split(",")
    names = (field.partition(" ")[0] for field in fields)
    return keccak(struct.encode()), tuple("bytes32" if name in ("string", "bytes32[]") else name for name in names)


def _encode_word(abi_type: str, value: bytes | int) -> bytes:
    """ABI-encode one value as a 32-byte word. eth_abi is too slow for an aggregator that hashes every vote."""
    if isinstance(value, bytes):
        # A short value would be padded, and two different values would then have the same hash.
        validate_length(abi_type, value, LENGTHS[abi_type])
        return value.rjust(WORD_LENGTH, b"\0")
    validate_range(abi_type, value, *RANGES[abi_type])
    return value.to_bytes(WORD_LENGTH, "big", signed=value < 0)
