"""Deploys the contracts on anvil, with accounts and operators whose keys the tests know."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from devnet.token import MIN_FEE, PLAIN, DevelopmentToken, deploy_token
from tests.kit.chain.earlier_releases import deploy_earlier
from tests.kit.chain.intents import record_into
from tests.kit.chain.projects import build_params
from tests.kit.signing.operators import OperatorKeys
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.calls import ViewCall, fetch_head
from zarathustra.chain.contracts import (
    CenterContract,
    GovernanceContract,
    MarketContract,
    Registration,
    SendingContract,
    SignedVote,
)
from zarathustra.chain.deployments.deploy import DeploymentParameters, deploy
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.releases import FIRST, Release
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_keys import OperatorKeysContract, OperatorKeysReader, get_key_domain
from zarathustra.chain.operator_sender import ChainTaskSender
from zarathustra.chain.port import Deployment, Receipt
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.chain.sending.transactions import Intent, Sender
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.digests import (
    Domain,
    commitment,
    evaluation_digest,
    evaluation_hash,
    input_hash,
    key_hash,
    possession_digest,
    report_hash,
    vote_digest,
)
from zarathustra.core.messages import CertificateIssued, EvaluationProposed
from zarathustra.core.outcomes import Code
from zarathustra.core.project import ProjectParams
from zarathustra.core.sealing import Seller
from zarathustra.core.task import Operator, Task, effective_attempt, performer_of
from zarathustra.core.types import (
    Address,
    BlockNumber,
    BlsSignature,
    Cid,
    Evaluation,
    Micro,
    ProjectId,
    SetVersion,
    Slot,
    SubmissionIndex,
    Wei,
)
from zarathustra.core.vote import Vote
from zarathustra.formats.sealed_model import derive_model_key, derive_operator_key, hash_key, seal_model
from zarathustra.sdk.operators.transactions import consent_to_owner
from zarathustra.signing.backends import load_backend
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.operator_key import sign_operator_key
from zarathustra.store.memory import MemoryStore

ETHER = 10**18
FEE = Wei(ETHER // 100)
BOND = Wei(3 * FEE)
STAKE = Wei(10 * ETHER)
PATIENCE_S = 2.0  # anvil increments the nonce a few milliseconds before it serves the receipt
UNTIL_DIGITS = slice(-36, -26)  # of a WithheldReward's first word, which ends with `until`, `reward` and `status`
SALT = b"\x5a" * 32

# The first six keys of the public development mnemonic (`devnet.parts.anvil.DEV_MNEMONIC`).
DEV_KEYS = tuple(
    bytes.fromhex(key)
    for key in (
        "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80",
        "59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d",
        "5de4111afa1a4b94908f83103eb1f1706367c2e68ca870fc3fb9a804cdab365a",
        "7c852118294e51e653712a81e05800f419141751be58f605c371e15141b007a6",
        "47e179ec197488593b187f80a00eb0da91f1b9d0b13f8733639f19c30a34926a",
        "8b3a350cf5c34c9194ca85829a2df0ec3153be0318b5e2d3348e872092edffba",
    )
)
ACCOUNTS = tuple(map(EcdsaSecretKey, DEV_KEYS))
OWNER, CONTRIBUTOR, FIRST_OPERATOR = 0, 1, 2
OPERATOR_KEYS = tuple(
    OperatorKeys(key, BlsSecretKey.from_int(number + 1)) for number, key in enumerate(ACCOUNTS[FIRST_OPERATOR:])
)


def make_sender(rpc: Rpc, key: bytes, intents: list[Intent] | None = None, *, stuck_blocks: int = 3) -> Sender:
    return Sender(
        rpc,
        key,
        chain_id=DEFAULT_CHAIN_ID,
        on_intent=record_into(intents),
        poll_s=0.01,
        stuck_blocks=stuck_blocks,
        patience_s=PATIENCE_S,
    )


def make_params(*, pool: int = ETHER, architecture_cid: str = "bafkarchitecture") -> ProjectParams:
    """Return valid project parameters that use FEE and BOND."""
    return build_params(
        architecture_cid=Cid(architecture_cid),
        pool=Wei(pool),
        budget=Wei(10 * FEE),
        max_reward=Wei(ETHER // 2),
        bond=BOND,
        fee=FEE,
        seed_delay=2,
        max_attempts=4,
    )


async def shorten_key_wait(
    rpc: Rpc, deployment: Deployment, project_id: ProjectId, index: SubmissionIndex, *, blocks_left: int = 0
) -> None:
    """Rewrite the block from which a win without a key can be undone. Mining KEY_BLOCKS would take many seconds."""
    reader = MarketReader(rpc, deployment)
    view = ViewCall(deployment.get_market(project_id), "withheldReward", (project_id, index))
    until = (await reader.fetch_withheld(project_id, index)).until
    old, new = (f"{block:010x}" for block in (until, (await fetch_head(rpc)).number + blocks_left))
    (read,) = (await rpc.call("eth_createAccessList", *view.to_call().params))["accessList"]
    for slot in read["storageKeys"]:
        word = await rpc.call("eth_getStorageAt", read["address"], slot, "latest")
        if word[UNTIL_DIGITS] == old and word.endswith(f"{RewardStatus.AWAITING_KEY:02x}"):
            changed = word[: UNTIL_DIGITS.start] + new + word[UNTIL_DIGITS.stop :]
            await rpc.call("anvil_setStorageAt", read["address"], slot, changed)
    await rpc.call("anvil_mine", "0x1")  # reads at a block's hash do not see the change before
    assert (await reader.fetch_withheld(project_id, index)).until == int(new, 16)


@dataclass(frozen=True)
class Sealed:
    """A sealed model that the test's contributor has offered."""

    index: SubmissionIndex
    cid: Cid
    key: bytes
    file: bytes


@dataclass(frozen=True)
class TestMarket:
    """A full deployment of the contracts, with a transaction sender for each role."""

    __test__ = False  # not a test class

    rpc: Rpc
    record: DeploymentRecord
    owner: Sender
    contributor: Sender
    operators: tuple[Sender, ...]
    artefacts: MemoryStore = field(default_factory=MemoryStore)

    @property
    def deployment(self) -> Deployment:
        return self.record.deployment

    @property
    def domain(self) -> Domain:
        """The signing domain of votes, evaluations and envelopes."""
        return Domain(self.deployment.chain_id, self.deployment.attestation_center)

    @property
    def governance(self) -> GovernanceContract:
        return GovernanceContract(self.owner, self.deployment)

    @property
    def center(self) -> CenterContract:
        return CenterContract(self.owner, self.deployment)

    @property
    def owner_market(self) -> MarketContract:
        return MarketContract(self.owner, self.deployment)

    @property
    def contributor_market(self) -> MarketContract:
        return MarketContract(self.contributor, self.deployment)

    @property
    def reader(self) -> MarketReader:
        return MarketReader(self.rpc, self.deployment)

    @property
    def tasks(self) -> ChainTaskReader:
        return ChainTaskReader(self.rpc, self.deployment)

    @property
    def operator_keys(self) -> OperatorKeysReader:
        return OperatorKeysReader(self.rpc, self.deployment)

    async def register_operators(self, *, is_sealed: bool = True, publishes_keys: bool = True) -> None:
        """Register OPERATOR_KEYS so that each key's index is its slot, and seal the operator set.

        If the deployment has OperatorKeys, their keys for sealed models are published too.
        """
        for keys in OPERATOR_KEYS:
            await self.governance.register_operator(self._build_registration(keys), value=STAKE)
        if publishes_keys and self.deployment.operator_keys:
            await self.publish_operator_keys()
        if is_sealed:
            await self.governance.seal_operator_set()

    async def publish_operator_keys(self, operators: Sequence[OperatorKeys] = OPERATOR_KEYS) -> None:
        for keys in operators:
            public = derive_operator_key(keys.ecdsa.reveal()).public
            signed = sign_operator_key(keys.ecdsa, get_key_domain(self.deployment), public)
            await OperatorKeysContract(self.owner, self.deployment).publish(signed)

    async def offer_token(self, faucet: Sender, *, name: str = PLAIN) -> DevelopmentToken:
        """Deploy a token from `contracts/devtokens` and allow projects to pay in it. `faucet` gets the whole supply."""
        token = await deploy_token(self.rpc, faucet, name=name)
        contract = SendingContract(self.owner, self.deployment.get_contract(MODEL_SUBMISSION))
        await contract.send("setToken", token.address, MIN_FEE)
        return token

    def _build_registration(self, keys: OperatorKeys) -> Registration:
        backend, encoded = load_backend("fast"), encode_key(keys)
        consent = consent_to_owner(self.deployment, keys.ecdsa, owner=self.owner.address, bls_key_eip2537=encoded)
        domain = Domain(self.deployment.chain_id, self.deployment.governance)
        digest = possession_digest(domain, self.owner.address, keys.operator_id, key_hash(encoded))
        return Registration(
            bls_key=encoded,
            possession=backend.g2_to_eip2537(backend.prove_possession(keys.bls, digest)),
            signing_key=keys.operator_id,
            consent=consent.signature,
            rewards_receiver=Address(keys.operator_id),
            stake=STAKE,
        )

    def build_commitment(self, project_id: ProjectId, parameters_cid: str) -> bytes:
        return commitment(
            self.deployment.chain_id,
            self.deployment.get_market(project_id).address,
            project_id,
            self.contributor.address,
            Cid(parameters_cid),
            SALT,
        )

    async def commit_and_reveal(self, project_id: ProjectId, parameters_cid: str) -> SubmissionIndex:
        market = self.contributor_market
        index = await market.commit(project_id, self.build_commitment(project_id, parameters_cid), value=BOND)
        await market.reveal(project_id, index, Cid(parameters_cid), SALT)
        return index

    async def commit_and_offer(self, project_id: ProjectId, model: bytes, *, price: int = 0) -> Sealed:
        """Seal a model for the current recipients, add its file to `artefacts`, and offer it."""
        seller = Seller(self.deployment.get_market(project_id).address, project_id, self.contributor.address)
        key = derive_model_key(DEV_KEYS[CONTRIBUTOR], self.deployment.chain_id, seller, model)
        file = seal_model(model, key, seller, (await self.operator_keys.fetch_roster()).recipients)
        cid, market = await self.artefacts.add(file), self.contributor_market
        bond = (await self.reader.fetch_stored_project(project_id)).bond
        index = await market.commit(project_id, self.build_commitment(project_id, cid), value=bond)
        await market.offer(project_id, index, cid, SALT, price=Wei(price), key_hash=hash_key(key))
        return Sealed(index, cid, key, file)

    async def win_sealed(
        self, project_id: ProjectId, model: bytes, verdict: Verdict | None = None, *, publishes_key: bool = True
    ) -> Sealed:
        """Offer a model in a project with an empty queue, certify a win, and publish its key."""
        sealed = await self.commit_and_offer(project_id, model)
        await self.certify(verdict or IMPROVED)
        if publishes_key:
            assert await self.contributor_market.publish_key(project_id, sealed.index, sealed.key)
        return sealed

    async def shorten_key_wait(self, project_id: ProjectId, index: SubmissionIndex, *, blocks_left: int = 0) -> None:
        await shorten_key_wait(self.rpc, self.deployment, project_id, index, blocks_left=blocks_left)

    async def open_task(self) -> Task:
        """Return the one open task, and mine up to its seed block if needed."""
        (task_id,) = await self.tasks.fetch_open_tasks()
        task = await self.tasks.fetch_task(task_id)
        missing = task.seed_block + 1 - await self.tasks.fetch_block_number()
        if missing > 0:
            await self.rpc.call("anvil_mine", hex(missing))
        return task

    async def build_certificate(self, task: Task, verdict: Verdict) -> CertificateIssued:
        """Build a certificate for `verdict`, proposed by the current performer and signed by all operators."""
        operators = (await self.tasks.fetch_operator_set(task.set_version)).operators
        header = await self.tasks.fetch_seed_header(task.seed_block)
        task_seed = self.deployment.derive_seed(task, header)
        attempt = effective_attempt(task, BlockNumber(await self.tasks.fetch_block_number() + 1))
        assert attempt is not None
        performer = performer_of(operators, task_seed, attempt)
        evaluation = Evaluation(
            task_id=task.task_id,
            attempt=attempt,
            performer=performer.operator_id,
            input_hash=input_hash(task.input_root, task_seed),
            code=verdict.code,
            champion_score=Micro(verdict.champion_score),
            challenger_score=Micro(verdict.challenger_score),
            gain_lower_bound=Micro(verdict.gain_lower_bound),
            report_hash=report_hash(verdict.report_cid),
        )
        return self._sign(evaluation, verdict, operators, task.set_version)

    def _sign(
        self, evaluation: Evaluation, verdict: Verdict, operators: Sequence[Operator], version: SetVersion
    ) -> CertificateIssued:
        performer = next(keys for keys in OPERATOR_KEYS if keys.operator_id == evaluation.performer)
        signers = [OPERATOR_KEYS[operator.slot] for operator in operators]
        return CertificateIssued(
            proposal=EvaluationProposed(
                evaluation=evaluation,
                proof_of_task=verdict.report_cid,
                performer_signature=sign_digest(performer.ecdsa, evaluation_digest(self.domain, evaluation)),
            ),
            approved=verdict.is_approved,
            set_version=version,
            bitmap=sum(1 << operator.slot for operator in operators),
            signature=self._sign_vote(evaluation, signers, approved=verdict.is_approved),
        )

    def _sign_vote(self, evaluation: Evaluation, signers: Sequence[OperatorKeys], *, approved: bool) -> BlsSignature:
        vote = Vote(evaluation.task_id, evaluation.attempt, evaluation_hash(evaluation), approved)
        backend, digest = load_backend("fast"), vote_digest(self.domain, vote)
        return backend.aggregate_signatures([backend.sign(keys.bls, digest) for keys in signers])

    def build_signed_vote(self, evaluation: Evaluation) -> SignedVote:
        """Build an approval of the evaluation signed by all operators, for use as evidence."""
        signature = self._sign_vote(evaluation, OPERATOR_KEYS, approved=True)
        encoded = load_backend("fast").g2_to_eip2537(signature)
        return SignedVote(evaluation, True, (1 << len(OPERATOR_KEYS)) - 1, encoded)

    async def rotate_signing_key(self, number: int) -> None:
        """Give operator `number` a new signing address."""
        keys, fresh = OPERATOR_KEYS[number], EcdsaSecretKey.from_int(0x99)
        encoded = encode_key(keys)
        consent = consent_to_owner(self.deployment, fresh, owner=self.owner.address, bls_key_eip2537=encoded)
        await self.governance.rotate_signing_key(keys.operator_id, consent.signing_address, encoded, consent.signature)

    def task_sender(self, number: int = 0) -> ChainTaskSender:
        """Build the `ChainTaskSender` of operator `number`."""
        return ChainTaskSender(self.operators[number], self.deployment, curve=load_backend("fast"))

    async def certify(self, verdict: Verdict) -> Receipt:
        """Settle the open task with a certificate for `verdict`."""
        return await self.post(await self.build_certificate(await self.open_task(), verdict))

    async def post(self, certificate: CertificateIssued, *, operator: int = 0) -> Receipt:
        """Post a certificate from the operator in slot `operator`."""
        task = await self.tasks.fetch_task(certificate.proposal.evaluation.task_id)
        header = await self.tasks.fetch_seed_header(task.seed_block)
        return await self.task_sender(operator).submit_certificate(certificate, Slot(operator), header)


def encode_key(keys: OperatorKeys) -> bytes:
    """Return the operator's public BLS key in the EIP-2537 encoding that the contracts expect."""
    backend = load_backend("fast")
    return backend.g1_to_eip2537(backend.public_key(keys.bls))


REPORT_CID = Cid("bafkreport")


@dataclass(frozen=True)
class Verdict:
    """The evaluation result that the test's operators sign."""

    code: Code = Code.VALID
    champion_score: int = 900_000
    challenger_score: int = 900_000
    gain_lower_bound: int = 0
    is_approved: bool = True
    report_cid: Cid = REPORT_CID


IMPROVED = Verdict(challenger_score=950_000, gain_lower_bound=40_000)
WORSE = Verdict(challenger_score=500_000, gain_lower_bound=-500_000)


def build_parameters(admin: Address, **changes: Any) -> DeploymentParameters:
    """Build deployment parameters in which one account has every role."""
    parameters = DeploymentParameters(
        admin=admin,
        guardian=admin,
        resolver=admin,
        treasury=Address(b"\x7e" * 20),
        is_registration_open=True,
        min_stake=Wei(ETHER),
        epoch_blocks=1,
        activation_delay=0,
        min_dispute_blocks=0,
        release_delay_s=10,
        claim_time_s=600,
        turn_time_s=300,
        cancel_time_s=60,
        release_time_s=3_600,
        competition_attempt_blocks=20,  # as in `make_params`
        competition_attempts=4,
    )
    return replace(parameters, **changes)


async def deploy_record(rpc: Rpc) -> DeploymentRecord:
    """Deploy all contracts, with the first development account as admin."""
    owner = make_sender(rpc, DEV_KEYS[OWNER])
    return await deploy(owner, rpc, build_parameters(owner.address), chain_id=DEFAULT_CHAIN_ID)


async def deploy_first_release(rpc: Rpc) -> DeploymentRecord:
    """Deploy the contracts of the first release, as `deploy_record` deploys the newest."""
    return await deploy_release(rpc, FIRST)


async def deploy_release(rpc: Rpc, release: Release) -> DeploymentRecord:
    """Deploy the contracts of an earlier release."""
    owner = make_sender(rpc, DEV_KEYS[OWNER])
    return await deploy_earlier(owner, rpc, build_parameters(owner.address), chain_id=DEFAULT_CHAIN_ID, release=release)


async def deploy_market(rpc: Rpc) -> TestMarket:
    """Deploy all contracts and return them with a sender for each role."""
    return open_market(rpc, await deploy_record(rpc))


def open_market(rpc: Rpc, record: DeploymentRecord) -> TestMarket:
    """Wrap an existing deployment in a `TestMarket`."""
    operators = tuple(make_sender(rpc, keys.ecdsa.reveal()) for keys in OPERATOR_KEYS)
    owner, contributor = make_sender(rpc, DEV_KEYS[OWNER]), make_sender(rpc, DEV_KEYS[CONTRIBUTOR])
    return TestMarket(rpc, record, owner, contributor, operators)
