"""Stand-ins for a submission's dry run, for tests that need no sandbox."""

import os
from pathlib import Path
from typing import Any
from unittest.mock import patch

from zarathustra.core.errors import Retry
from zarathustra.core.findings import parse_accept
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.evaluation.dry_runs import Trial
from zarathustra.sdk.network.client import open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.submissions.champion_check import TryModel
from zarathustra.store.unixfs import compute_cid


async def lack_sandbox(*_: object) -> Trial:
    raise Retry(Reason.SANDBOX_UNAVAILABLE, "this is a laptop")


# The tests' models have a few weights, and many of their projects are on older markets.
EXPOSED = parse_accept(["unsealed-model", "model-fits-in-scores"])
FORCED = EXPOSED | parse_accept(force=True)
UNTRIED: dict[str, Any] = {"score": lack_sandbox, "accepted": FORCED}  # the quickest way to get a model into a queue


async def never_score(*_: object) -> Trial:
    raise AssertionError("no dry run is due")


async def record_win(network: Network, project_id: ProjectId, model: bytes, config_folder: Path) -> None:
    """Record a winning dry run in a command's configuration folder, so that `submit` makes none."""
    async with open_reader(network) as reader:
        record = await fetch_champion_record(reader, project_id)
    with patch.dict(os.environ, XDG_CONFIG_HOME=str(config_folder)):
        record.save_dry_run(compute_cid(model), Outcome.IMPROVED)


def predict(outcome: Outcome, *, gain: int = 0, champion: int = 0) -> TryModel:
    async def score(*_: object) -> Trial:
        return Trial(outcome, None, champion, champion + gain, gain, gain, 0, 1, float(outcome is Outcome.IMPROVED), 1)

    return score
