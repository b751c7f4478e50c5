"""Tests of projects that use a Python evaluator, a data set, or adapters on a frozen base model."""

from dataclasses import replace

import pytest

from tests.kit.scoring import adapters
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, build_squares, data_evaluator, python_data_evaluator
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS
from tests.kit.simnet.evaluator import evaluate
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import ARTEFACTS, BETTER_PARAMETERS, FIRST, WORSE_PARAMETERS, open_project
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import SubmissionIndex
from zarathustra.sdk.audits.receipts import build_receipt, verify_receipt
from zarathustra.sdk.audits.verdicts import CHECKS, collect_evidence
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_files
from zarathustra.sdk.projects.folder import BASE, DATA

SQUARES = build_squares()
WITH_DATA = replace(
    ARTEFACTS, evaluator=data_evaluator(SQUARES, augment=[{"change": "noise", "std": 0.01}]), data=SQUARES
)
WITH_CODE = replace(ARTEFACTS, evaluator=PYTHON_EVALUATOR)
WITH_BOTH = replace(ARTEFACTS, evaluator=python_data_evaluator(SQUARES), data=SQUARES)
WITH_BASE = replace(
    ARTEFACTS, architecture=adapters.ADAPTED, parameters=adapters.build_adapter(0.5), base=adapters.BASE
)


@pytest.mark.parametrize(
    ("artefacts", "better", "worse"),
    [
        (WITH_DATA, BETTER_PARAMETERS, WORSE_PARAMETERS),
        (WITH_CODE, BETTER_PARAMETERS, WORSE_PARAMETERS),
        (WITH_BOTH, BETTER_PARAMETERS, WORSE_PARAMETERS),
        (WITH_BASE, adapters.build_adapter(0.9), adapters.build_adapter(0.1)),
    ],
    ids=["data set", "code", "data set for code", "base"],
)
async def test_every_project_kind_promotes_the_better_model_verifiably(
    net: Simnet, artefacts: Artefacts, better: bytes, worse: bytes
) -> None:
    published = await open_project(net, artefacts=artefacts)
    await published.submit(better)
    await published.submit(worse, by=1)
    first = await net.wait_for_outcome(published.project_id, FIRST)
    second = await net.wait_for_outcome(published.project_id, SubmissionIndex(FIRST + 1))
    assert (first.outcome, second.outcome) == (Outcome.IMPROVED, Outcome.WORSE)

    reader = net.open_client(CONTRIBUTOR_KEYS[0]).reader
    files = await fetch_files(reader, published.project_id)
    assert (files.get(DATA, b""), files.get(BASE, b"")) == (artefacts.data, artefacts.base)

    receipt = build_receipt(await collect_evidence(reader, published.project_id, FIRST, evaluate=evaluate))
    problems = await verify_receipt(reader, receipt, evaluate=evaluate)
    assert problems == dict.fromkeys(["receipt", *CHECKS], "")
    forged = receipt.replace(b'"outcome": "IMPROVED"', b'"outcome": "WORSE"')
    found = await verify_receipt(reader, forged, evaluate=evaluate)
    assert found == problems | {"receipt": "these fields differ from the chain: outcome"}
