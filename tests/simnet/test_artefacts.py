"""Tests of who is blamed, and who pays, when artefacts cannot be evaluated."""

import json
from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.artefacts import architecture, encode_file, encode_tensors, evaluator, node, square_tensors
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, OWNER_KEY, TREASURY
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import (
    ARTEFACTS,
    BASELINE,
    BETTER_PARAMETERS,
    FIRST,
    TERMS,
    open_project,
    publish_unchecked,
)
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import ProjectStatus, Submission
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Cid
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.store.memory import MemoryStore

NOT_FINITE = encode_tensors({**square_tensors(), "y.bias": np.array([np.nan], dtype=np.float32)})
OTHER_SHAPE = encode_tensors({**square_tensors(), "y.bias": np.zeros(2, dtype=np.float32)})
MISSING_TENSOR = encode_tensors({name: values for name, values in square_tensors().items() if name != "y.bias"})
UNKNOWN_OP = architecture([node("y", "Execute", "x", command="rm")])
BAD_TARGET = evaluator(target="__import__('os')")


@pytest.mark.parametrize(
    ("parameters", "reason"),
    [
        (NOT_FINITE, Reason.NOT_FINITE),
        (OTHER_SHAPE, Reason.BAD_SHAPE),
        (MISSING_TENSOR, Reason.BAD_SHAPE),
        (encode_file(b"{}", b"surplus"), Reason.BAD_SHAPE),
        (b"no safetensors", Reason.BAD_HEADER),
    ],
    ids=["not_finite", "other_shape", "missing_tensor", "no_tensors", "no_header"],
)
async def test_challenger_that_cannot_be_evaluated_is_invalid_and_loses_one_fee(
    net: Simnet, parameters: bytes, reason: Reason
) -> None:
    published = await open_project(net)
    submission = await published.settle(parameters)

    assert submission.outcome is Outcome.INVALID
    assert await fetch_reported_reason(net, submission) == reason.code
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond - TERMS.fee
    assert await net.market.fetch_credit(TREASURY, ZERO_ADDRESS) == 0
    assert (await net.fetch_project(published.project_id)).champion_index == BASELINE


@pytest.mark.parametrize(
    ("cid", "outcome", "reason"),
    [
        ("", Outcome.UNAVAILABLE, Reason.UNAVAILABLE),
        ("bafkchallenger", Outcome.INVALID, Reason.BAD_CID),
    ],
    ids=["nobody_serves_it", "not_a_cid"],
)
async def test_submission_settles_even_if_the_challenger_cannot_be_fetched(
    net: Simnet, cid: str, outcome: Outcome, reason: Reason
) -> None:
    published = await open_project(net)
    missing = await MemoryStore().add(BETTER_PARAMETERS)  # on a node that no operator knows
    await published.submit_cid(net.open_client(CONTRIBUTOR_KEYS[0]), Cid(cid) if cid else missing)
    submission = await net.wait_for_outcome(published.project_id, FIRST)

    assert submission.outcome is outcome
    assert await fetch_reported_reason(net, submission) == reason.code
    assert (await net.fetch_project(published.project_id)).champion_index == BASELINE
    assert (await published.settle(BETTER_PARAMETERS, by=1)).outcome is Outcome.IMPROVED


@pytest.mark.parametrize(
    ("artefacts", "reason"),
    [
        (replace(ARTEFACTS, architecture=UNKNOWN_OP), Reason.UNKNOWN_OP),
        (replace(ARTEFACTS, parameters=NOT_FINITE), Reason.NOT_FINITE),
        (replace(ARTEFACTS, evaluator=BAD_TARGET), Reason.BAD_EVALUATOR),
    ],
    ids=["unknown_op", "baseline_not_finite", "bad_target"],
)
async def test_unusable_owner_artefacts_cancel_the_project_and_refund_the_escrow(
    net: Simnet, artefacts: Artefacts, reason: Reason
) -> None:
    net.start()
    published = await publish_unchecked(net, artefacts)
    await published.wait_until_open()

    project = await net.fetch_project(published.project_id)
    baseline = await net.fetch_submission(published.project_id, BASELINE)
    assert project.status is ProjectStatus.CANCELLED
    assert baseline.outcome is Outcome.EVALUATOR_FAILED
    assert await fetch_reported_reason(net, baseline) == reason.code
    assert await net.fetch_credit(OWNER_KEY) == TERMS.pool + TERMS.budget - TERMS.fee


async def fetch_reported_reason(net: Simnet, submission: Submission) -> str:
    """Return the reason in the report of the settled evaluation."""
    (settled,) = [fact for fact in net.facts(TaskSubmitted) if fact.task_id == submission.task_id]
    report = json.loads(await net.artefacts.fetch(settled.proof_of_task, max_bytes=MAX_REPORT_BYTES))
    return str(report["reason"])
