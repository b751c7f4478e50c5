"""Receipt format: the evidence for a submission's verdict, in one file that anyone can verify with an RPC node.

{"format": "receipt/1", "chain_id": 1, "attestation_center": "0x…", "project_id": 1, "submission": 3,
 "transaction": "0x…",                                        the transaction that posted the certificate
 "evaluation": {"task_id": "0x…", "challenger_score": …, …},  the values that the operators signed
 "votes": {"approved": true, "bitmap": "0x7", "signature": "0x…"},
 "seed_header": "0x…",                                        header of the block that seeded the sampling
 "report_cid": "bafk…", "report": "…", "outcome": "IMPROVED",
 "claim": {"number": 2, "gain": 40000, "test_set": "0x…", "reward": "40000000000000000"}}    competitions only
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any, Final

from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Address, Cid, Evaluation, Micro, ProjectId, SubmissionIndex, Wei

FORMAT: Final = "receipt/1"


@dataclass(frozen=True)
class ReceiptClaim:
    """The part of a receipt that describes an entrant's claim to a competition's prize.

    `test_set` is the SHA-256 hash inside the hidden test set's CID.
    """

    number: int
    gain: Micro
    test_set: bytes
    reward: Wei


@dataclass(frozen=True)
class Receipt:
    """The contents of a receipt file. `transaction` is the hash of the transaction that posted the certificate."""

    chain_id: int
    attestation_center: Address
    project_id: ProjectId
    submission: SubmissionIndex
    transaction: bytes
    evaluation: Evaluation
    approved: bool
    bitmap: int
    signature: bytes
    seed_header: bytes
    report_cid: Cid
    report: bytes
    outcome: Outcome
    claim: ReceiptClaim | None = None


def encode_receipt(receipt: Receipt) -> bytes:
    """Serialize a receipt deterministically."""
    plain = ("chain_id", "attestation_center", "project_id", "submission", "transaction", "seed_header", "report_cid")
    claim = receipt.claim  # the reward is a string, as JSON readers lose digits of amounts in wei
    return encode_document(
        {
            "format": FORMAT,
            **{name: getattr(receipt, name) for name in plain},
            "evaluation": asdict(receipt.evaluation),
            "votes": {
                "approved": receipt.approved,
                "bitmap": hex(receipt.bitmap),
                "signature": receipt.signature,
            },
            "report": receipt.report.decode("latin-1"),
            "outcome": receipt.outcome.name,
            **({} if claim is None else {"claim": asdict(claim) | {"reward": str(claim.reward)}}),
        }
    )


def encode_document(document: Mapping[str, object]) -> bytes:
    """Encode a receipt document as canonical JSON. A receipt file with different bytes has been modified."""
    text = json.dumps(document, default=_format_bytes, indent=1, sort_keys=True, ensure_ascii=True)
    return text.encode("ascii") + b"\n"


def _format_bytes(value: Any) -> str:
    if not isinstance(value, bytes):
        raise TypeError(f"a receipt holds no {type(value).__name__}")
    return "0x" + value.hex()
