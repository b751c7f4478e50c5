"""Pretrained models win competitions on sentences and photos, with the default ceilings, fees and operators.

The sentences are from the movie reviews of Pang and Lee (2004), as people rated them for Hutto and Gilbert (2014),
"VADER: A Parsimonious Rule-based Model for Sentiment Analysis of Social Media Text".
"""

import asyncio
import csv
import re
import subprocess
import sys
import tarfile
from dataclasses import replace
from functools import partial
from pathlib import Path

import pandas as pd
import pytest
from rich.console import Console

import zarathustra
from devnet.accounts import open_account
from devnet.network import Devnet, run_devnet
from devnet.running.progress import Progress
from tests.kit.media import write_rotated_photos
from tests.kit.publishing import publish_project
from tools.models import fetch_sentences
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Stage
from zarathustra.kinds.sentences.script import ENCODER
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.inference.loading import fetch_predictor
from zarathustra.sdk.inference.predictor import Predictor
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.submissions.contributor import withdraw
from zarathustra.sdk.submissions.tickets import TicketFolder

pytestmark = pytest.mark.usefixtures("hub")

PAPER = "vaderSentiment-3.3.2/additional_resources/hutto_ICWSM_2014.tar.gz"
REVIEWS = "hutto_ICWSM_2014/movieReviewSnippets_GroundTruth.txt"
# The settings that differ from the starter script's, by competition.
SETTINGS = {
    "minilm": {"EPOCHS": 1},
    "resnet": {"EPOCHS": 2},
    "mobilenet": {"EPOCHS": 8, "PRETRAINED": "mobilenetv3_small_100.lamb_in1k"},
}
# All operators and entrants share this machine, so the periods are long, and the test skips what is left of them.
BLOCK_SECONDS, PERIOD_SECONDS, PLAY_SECONDS = 3, 3_600, 1_800


async def test_fine_tuned_models_are_verified_and_paid(tmp_path: Path) -> None:
    for name in SETTINGS:
        create_and_train(tmp_path, name)

    await hold_competitions(tmp_path)


def create_and_train(work: Path, name: str) -> None:
    """Write a competition, and run its starter script."""
    if name == "minilm":
        data = {"data": load_reviews(), "target": "sentiment", "tokenizer": ENCODER, "holdout": 0.15}
    else:
        data = {"data": write_rotated_photos(work / "photos", 1_700)}
    sys.stdout.write(f"{zarathustra.create_competition(work / name, deadline='30d', prize='2 ETH', **data)}\n")
    script = (work / name / "train.py").read_text()
    for setting, value in SETTINGS[name].items():
        script = re.sub(rf"(?m)^{setting} = .*", f"{setting} = {value!r}", script)
    (work / name / "train.py").write_text(script)
    subprocess.run([sys.executable, work / name / "train.py"], check=True)  # noqa: S603


def load_reviews() -> pd.DataFrame:
    with tarfile.open(fetch_sentences()) as outer, tarfile.open(fileobj=outer.extractfile(PAPER)) as inner:
        rows = pd.read_csv(inner.extractfile(REVIEWS), sep="\t", names=["rating", "review"], quoting=csv.QUOTE_NONE)
    return pd.DataFrame({"review": rows.review, "sentiment": (rows.rating > 0).map({True: "good", False: "bad"})})


class SharedClock:
    """Moves the chain's time forward once every competition is ready for that."""

    def __init__(self, devnet: Devnet, competitions: int) -> None:
        self._rpc, self._barrier, self._latest = devnet.rpc, asyncio.Barrier(competitions), 0

    async def skip_to(self, timestamp_s: int) -> None:
        self._latest = max(self._latest, timestamp_s)
        if await self._barrier.wait() == 0:
            await self._rpc.call("evm_setNextBlockTimestamp", self._latest)


async def hold_competitions(work: Path) -> None:
    (work / "network").mkdir()
    timing = {"block_time_s": BLOCK_SECONDS, "period_s": PERIOD_SECONDS}
    async with run_devnet(work / "network", Progress(Console()), **timing) as devnet, asyncio.timeout(PLAY_SECONDS):
        clock = SharedClock(devnet, len(SETTINGS))
        sentences, *photos = await asyncio.gather(*(play(devnet, clock, work / name) for name in SETTINGS))

    assert list(sentences.predict(["A warm, funny and moving film.", "A dull mess."]).values) == ["good", "bad"]
    for model in photos:
        assert (model.predict(sorted((work / "photos" / "left").iterdir())[:50]).values == "left").mean() > 0.7


async def play(devnet: Devnet, clock: SharedClock, folder: Path) -> Predictor:
    """Publish a competition, enter the trained model, check that it is paid, and return the champion."""
    project, tickets = load_project(folder), TicketFolder(folder / "tickets")
    async with open_account(devnet) as owner, open_account(devnet, devnet.network_without_node) as entrant:
        terms = replace(project.terms, deadline=await _choose_deadline(owner), seed_delay=2, dispute_blocks=3)
        project_id = await publish_project(owner, project.artefacts, terms, test_set=project.test_set)
        await register(entrant, tickets, project_id, (folder / "model.safetensors").read_bytes())
        await wait_for_project_open(owner.reader, project_id)
        fetch_competition = partial(owner.reader.holdout.fetch_competition, project_id)
        await clock.skip_to((await fetch_competition()).release_from)
        await release_test_set(owner, project_id, project.test_set, wait=True)

        async with asyncio.TaskGroup() as group:
            resuming = group.create_task(Entrant(entrant, tickets, project_id).resume(until_final=True))
            while not (competition := await fetch_competition()).claims:
                assert not resuming.done(), folder.name
                await asyncio.sleep(BLOCK_SECONDS)
            await clock.skip_to(competition.claims_until)

        assert resuming.result().stage is Stage.WON, folder.name
        assert await withdraw(entrant) > terms.guaranteed
        return await fetch_predictor(owner.reader, project_id)


async def _choose_deadline(client: Client) -> int:
    return (await fetch_head(client.reader.rpc)).timestamp_s + PERIOD_SECONDS
