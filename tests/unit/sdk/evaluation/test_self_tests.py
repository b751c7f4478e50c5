"""Tests that a client scores no model on a machine that fails an engine's self-test."""

import pytest

from tests.kit.scoring.open_models import open_request
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.legacy.exact_engine import digest as exact_digest
from zarathustra.scoring.evaluation import build_jobs
from zarathustra.scoring.float32 import digest as float32_digest
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.evaluation.preflight import score_in_process
from zarathustra.sdk.evaluation.self_tests import run_self_tests
from zarathustra.sdk.projects.definition import Artefacts


@pytest.mark.parametrize("engine", [exact_digest, float32_digest], ids=["exact", "float32"])
async def test_failed_self_test_stops_every_later_scoring(engine, monkeypatch: pytest.MonkeyPatch) -> None:
    job = build_jobs(open_request())[1]
    artefacts = Artefacts(job.architecture, job.parameters, job.evaluator, b"")
    monkeypatch.setattr(engine, "DIGESTS", dict.fromkeys(engine.DIGESTS, "another result"))
    run_self_tests.cache_clear()

    for score in (lambda: score_in_process(job), lambda: score_test_set(artefacts, job.data)):
        with pytest.raises(Retry) as refused:
            await score()
        assert refused.value.reason is Reason.SANDBOX_UNAVAILABLE
