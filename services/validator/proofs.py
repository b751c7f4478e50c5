"""Detects lazy attesters: checks other operators' evaluation proofs against our own evaluation.

A proof is checked once we have both it and our own result, in whichever order they come. Only a metric and the log show
the outcome: votes and certificates do not depend on it.
"""

from typing import Final, NamedTuple

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.decision import compute_proof
from zarathustra.core.messages import AttestationSigned
from zarathustra.core.types import MAX_OPERATORS, OperatorId
from zarathustra.gateways.directory import LISTED_SETS
from zarathustra.operator.assessment import Assessment
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

MAX_REMEMBERED: Final = 512  # our results, and attestations per operator, so that a flood evicts only its sender's
PROOF_BYTES: Final = 32


class _ReceivedProof(NamedTuple):
    proof: bytes
    approved: bool


class ProofChecker:
    """Checks other operators' proofs that they ran an evaluation themselves, and counts the outcomes in a metric.

    The outcomes are `valid`, `wrong`, `missing` and `optional`. Only an operator's first vote on a proposal is checked.
    An absent proof counts as `missing` if the vote approves, and otherwise as `optional`, because an operator may
    reject a proposal without evaluating it.
    """

    def __init__(self, metrics: Metrics) -> None:
        self._results = BoundedDict[bytes, Assessment](MAX_REMEMBERED)  # by evaluation hash, as the claims are
        self._claims = BoundedDict[OperatorId, BoundedDict[bytes, _ReceivedProof]](LISTED_SETS * MAX_OPERATORS)
        self._log = get_logger(component="proofs")
        self._checked = metrics.counter(
            "evaluation_proofs",
            "Other operators' attestations by their proof: `valid`, `wrong`, or absent (`missing`, `optional`)",
            ["operator", "result"],
        )

    def add_result(self, evaluation_hash: bytes, ours: Assessment) -> None:
        """Remember our own result for a proposal, and check the attestations that came before it."""
        if ours.losses_digest and evaluation_hash not in self._results:
            self._results[evaluation_hash] = ours
            for operator, claims in self._claims.items():
                if evaluation_hash in claims:
                    self._check(operator, evaluation_hash, claims[evaluation_hash])

    def add_attestation(self, attestation: AttestationSigned) -> None:
        """Check an attestation's proof, now or once we have our own result.

        The caller must have verified its sender.
        """
        operator, evaluation_hash = attestation.operator, attestation.evaluation_hash
        claims = self._claims.setdefault(operator, BoundedDict(MAX_REMEMBERED))
        if evaluation_hash not in claims:
            proof = attestation.evaluation_proof[: PROOF_BYTES + 1]  # a longer one stays wrong
            claims[evaluation_hash] = _ReceivedProof(proof, attestation.approved)
            if evaluation_hash in self._results:
                self._check(operator, evaluation_hash, claims[evaluation_hash])

    def get_proof(self, operator: OperatorId, evaluation_hash: bytes) -> bytes:
        """Return the proof that an operator's vote must carry to show that it ran the evaluation itself.

        Returns empty bytes if we have no bit-exact result from which to compute the proof.
        """
        ours = self._results.get(evaluation_hash)
        return b"" if ours is None else compute_proof(operator, evaluation_hash, ours.losses_digest)

    def _check(self, operator: OperatorId, evaluation_hash: bytes, claim: _ReceivedProof) -> None:
        if claim.proof:
            result = "valid" if claim.proof == self.get_proof(operator, evaluation_hash) else "wrong"
        else:
            result = "missing" if claim.approved else "optional"
        self._checked.labels(operator=operator.hex(), result=result).inc()
        if result in ("wrong", "missing"):
            self._log.warning("Evaluation not proven", operator=operator, evaluation_hash=evaluation_hash, proof=result)
