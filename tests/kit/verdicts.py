"""Builds the evidence for an honest verdict, for tests of verdict verification."""

from tests.kit.chain.deployment import DEPLOYMENT, DOMAIN
from tests.kit.chain.tasks import build_task
from tests.kit.signing.operators import make_keys, seal_operators
from zarathustra.chain.port import SeedHeader
from zarathustra.chain.posted import PostedCertificate
from zarathustra.core.digests import evaluation_hash, input_hash, report_hash, seed, vote_digest
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.promotion import MIN_ROUNDS, Gain
from zarathustra.core.types import Attempt, Cid, Evaluation, Micro
from zarathustra.core.vote import Vote
from zarathustra.formats.report import conclude
from zarathustra.sdk.audits.verdicts import Evidence
from zarathustra.signing.bls_fast import FastBls
from zarathustra.wire.evaluator import EvaluateResult

KEYS = [make_keys(number) for number in range(3)]
REPORT_CID = Cid("bafkreport")
TASK = build_task()
HEADER = SeedHeader(b"", b"\x07" * 32)
GAIN = Gain(Micro(40_000), Micro(40_000), is_approximate=False)


def build_evidence() -> Evidence:
    """Return evidence in which two of three operators signed that the challenger is better."""
    task_seed = seed(HEADER.prev_randao, DEPLOYMENT.chain_id, DEPLOYMENT.model_submission, TASK.task_id)
    hashed = input_hash(TASK.input_root, task_seed)
    rounds = [(Micro(score),) * MIN_ROUNDS for score in (900_000, 950_000)]
    concluded = conclude(EvaluateResult(Code.VALID, None, *rounds, GAIN), task_id=TASK.task_id, input_hash=hashed)
    scores = concluded.scores
    evaluation = Evaluation(
        task_id=TASK.task_id,
        attempt=Attempt(0),
        performer=KEYS[0].operator_id,
        input_hash=hashed,
        code=scores.code,
        champion_score=scores.champion_score,
        challenger_score=scores.challenger_score,
        gain_lower_bound=scores.gain_lower_bound,
        report_hash=report_hash(REPORT_CID),
    )
    return Evidence(
        deployment=DEPLOYMENT,
        task=TASK,
        seed_header=HEADER,
        operators=seal_operators(*KEYS),
        transaction_hash=b"\x0a" * 32,
        posted=PostedCertificate(evaluation, REPORT_CID, 0b011, True, sign(evaluation, signers=2)),
        report=concluded.report,
        ours=scores,
        min_gain=Micro(1_000),
        worse_tolerance=Micro(1_000),
        outcome=Outcome.IMPROVED,
    )


def sign(evaluation: Evaluation, *, signers: int) -> bytes:
    backend = FastBls()
    digest = vote_digest(DOMAIN, Vote(evaluation.task_id, evaluation.attempt, evaluation_hash(evaluation), True))
    signatures = [backend.sign(keys.bls, digest) for keys in KEYS[:signers]]
    return backend.g2_to_eip2537(backend.aggregate_signatures(signatures))
