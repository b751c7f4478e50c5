"""A fixture for tests of what follows from a score, for which starting the sandbox would take most of the time.

pytest_plugins = ["tests.kit.in_process_scoring"]
pytestmark = pytest.mark.usefixtures("in_process_scoring")
"""

from contextlib import AbstractAsyncContextManager

import pytest

from zarathustra.scoring.jobs import ScoringJob, encode_run
from zarathustra.scoring.scorer import ScoredSlice
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed

USERS = ("authoring.continuous.trial", "sdk.evaluation.preflight", "sdk.evaluation.dry_runs")


class InProcessScorer(AbstractAsyncContextManager["InProcessScorer"]):
    """A `Scorer` that runs the same evaluator and engine in the test's own process."""

    score = staticmethod(score_unsandboxed)

    def __init__(self, **_settings: object) -> None:
        pass

    async def __aexit__(self, *_: object) -> None:
        pass

    async def start(self, _architecture: bytes | None = None) -> str:
        return ""

    async def score_slice(self, job: ScoringJob, _needed_rounds: range) -> ScoredSlice:
        return ScoredSlice(encode_run(await self.score(job)), seconds=0)


@pytest.fixture
def in_process_scoring(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let creation, `check` and dry runs score in this process. Forked commands still use the sandbox."""
    for module in USERS:
        monkeypatch.setattr(f"zarathustra.{module}.Scorer", InProcessScorer)
