"""Builds and verifies receipts: files that record the operators' verdict on a submission (`formats.receipt`).

A receipt is untrusted. Every field that this release knows is compared with the chain through the user's own RPC node,
and the verdict is verified independently of the receipt. If the evaluation report is no longer on IPFS, the receipt's
copy is used, provided that it has the CID that the operators signed.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from zarathustra.core.errors import Invalid, escape
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, TaskId
from zarathustra.formats.receipt import FORMAT, Receipt, ReceiptClaim, encode_document, encode_receipt
from zarathustra.formats.strict_json import parse_object
from zarathustra.sdk.audits.verdicts import Evidence, check_evidence, collect_evidence
from zarathustra.sdk.evaluation.dry_runs import Evaluate, evaluate_jailed
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.unixfs import compute_cid

MAX_RECEIPT_BYTES: Final = 64 * 1024  # reports have 4 KiB, block headers less than 1
TASK_ID_LENGTH: Final = 32


def build_receipt(evidence: Evidence) -> bytes:
    """Build the receipt file for a verdict. The output is deterministic."""
    posted, task, claimed = evidence.posted, evidence.task, evidence.claimed
    claim = ReceiptClaim(claimed.number, claimed.claim.gain, task.input.data, claimed.reward) if claimed else None
    return encode_receipt(
        Receipt(
            chain_id=evidence.deployment.chain_id,
            attestation_center=evidence.deployment.attestation_center,
            project_id=task.project_id,
            submission=task.submission_index,
            transaction=evidence.transaction_hash,
            evaluation=posted.evaluation,
            approved=posted.approved,
            bitmap=posted.bitmap,
            signature=posted.signature,
            seed_header=evidence.seed_header.encoded,
            report_cid=posted.report_cid,
            report=evidence.report,
            outcome=evidence.outcome,
            claim=claim,
        )
    )


def parse_receipt(raw: bytes) -> Mapping[str, object]:
    """Parse a receipt into values by dotted path. Raises Invalid(BAD_RECEIPT) unless its encoding is canonical."""
    try:
        document = parse_object(raw, max_bytes=MAX_RECEIPT_BYTES)
    except Invalid as error:
        raise Invalid(Reason.BAD_RECEIPT, error.message, **error.details) from error
    if document.get("format") != FORMAT or encode_document(document) != raw:
        raise Invalid(Reason.BAD_RECEIPT, "the file is not a receipt, or was edited")
    return dict(_flatten(document))


def find_changes(claimed: Mapping[str, object], evidence: Evidence) -> list[str]:
    """Compare a saved receipt of an evaluation result with the chain, and return the names of fields that differ.

    Names are dotted paths, such as `votes.bitmap`. Fields that this version does not know are ignored.
    """
    found = parse_receipt(build_receipt(evidence))
    # Compare by `repr`, because True == 1 in Python.
    return sorted(name for name in found if repr(claimed.get(name)) != repr(found[name]))


async def verify_receipt(
    reader: Reader, raw: bytes, *, evaluate: Evaluate = evaluate_jailed, tickets: TicketFolder | None = None
) -> Mapping[str, str]:
    """Verify a receipt and its verdict. Return an error message for each check by name, or "" if it passed.

    As in `check_evidence`, a secret model's scores are left out. Raises Invalid(BAD_RECEIPT), Invalid(UNKNOWN_TASK) for
    a task that this network does not know, and the errors of `collect_evidence`.
    """
    claimed = parse_receipt(raw)
    task = await reader.tasks.fetch_task(_find_task_id(claimed))
    evidence = await collect_evidence(
        reader, task.project_id, task.submission_index, reports=find_report(claimed), evaluate=evaluate, tickets=tickets
    )
    changes = map(escape, find_changes(claimed, evidence))  # a key could fake a line of the output
    named = ", ".join(changes)
    return {"receipt": f"these fields differ from the chain: {named}" if named else ""} | dict(check_evidence(evidence))


def find_report(claimed: Mapping[str, object]) -> Mapping[Cid, bytes]:
    """Return the evaluation report embedded in a receipt, keyed by its locally computed CID."""
    report = str(claimed.get("report")).encode("latin-1", "replace")
    return {compute_cid(report): report}


def _find_task_id(claimed: Mapping[str, object]) -> TaskId:
    try:
        task_id = bytes.fromhex(str(claimed.get("evaluation.task_id")).removeprefix("0x"))
    except ValueError:
        task_id = b""
    if len(task_id) != TASK_ID_LENGTH:
        raise Invalid(Reason.BAD_RECEIPT, "evaluation.task_id is not 32 bytes in hex")
    return TaskId(task_id)


def _flatten(document: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, object]]:
    """Yield each value with its path, such as `votes.bitmap`."""
    for name, value in document.items():
        if isinstance(value, dict):
            yield from _flatten(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value
