"""Tests for the progress output of `project check` while it scores models."""

import io
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from zarathustra.cli.owner.check import with_scoring_progress
from zarathustra.core.promotion import ModelRun
from zarathustra.core.types import Micro, Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.evaluation.preflight import Score

JOB = ScoringJob(b"", b"", b"", 1, Seed(bytes(32)))
RUN = ModelRun((Micro(1),), None)


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@asynccontextmanager
async def open_scorer() -> AsyncIterator[Score]:
    async def score(_job: ScoringJob) -> ModelRun:
        return RUN

    yield score


@pytest.mark.parametrize("stream", [Terminal, io.StringIO])
async def test_scoring_progress_is_shown_only_on_a_terminal(
    monkeypatch: pytest.MonkeyPatch, stream: type[io.StringIO]
) -> None:
    shown = stream()
    monkeypatch.setattr(sys, "stderr", shown)
    open_shown = with_scoring_progress(open_scorer)
    for _process in range(2):
        async with open_shown() as score:
            assert await score(JOB) == RUN
    lines = shown.getvalue().split("\r\x1b[K")[1:]
    assert [line.partition("  ")[0] for line in lines] == (
        ["evaluation 1", "", "evaluation 2", ""] if shown.isatty() else []
    )
