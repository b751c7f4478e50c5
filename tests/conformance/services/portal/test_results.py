"""Tests for the portal's result pages: leaderboards, verdicts, the model catalogue and search."""

import json
import re
from collections.abc import AsyncIterator
from html import unescape
from pathlib import Path
from uuid import UUID

import pytest

from services.portal.projection.database import open_database
from services.portal.projection.fold import TakenMessage, fold_message
from tests.kit.derived import derive_bytes
from tests.kit.portal.market import MarketChain, enter, find_task, name_operator, publish, register
from tests.kit.portal.site import Site, open_site
from tests.kit.scoring.artefacts import evaluator
from tests.kit.scoring.open_models import build_parabola, build_stump, open_architecture
from zarathustra.core import events
from zarathustra.core.messages import AttestationSigned
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ZERO32, Address, Attempt, ProjectId
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

ALICE, BOB, COPIER = (Address(bytes([number]) * 20) for number in (0xAA, 0xBB, 0xCC))
EXPLORER = "https://explorer.example"
WINNER = build_stump()
ENTRIES = [
    (ALICE, Outcome.IMPROVED, 600_000, build_parabola(1)),
    (ALICE, Outcome.IMPROVED, 700_000, WINNER),
    (ALICE, Outcome.NOT_IMPROVED, 690_000, build_parabola(2)),
    (BOB, Outcome.NOT_IMPROVED, 650_000, build_parabola(3)),
    (BOB, Outcome.WORSE, -480_000, build_parabola(4)),
    (COPIER, Outcome.NOT_IMPROVED, 701_000, WINNER),
]


@pytest.fixture
def chain() -> MarketChain:
    return MarketChain()


@pytest.fixture
async def site(tmp_path: Path, chain: MarketChain) -> AsyncIterator[Site]:
    """A portal with two projects: 1 is closed and has an open architecture and `ENTRIES`, and 2 is empty."""
    store = MemoryStore()
    files = {
        "metadata_cid": json.dumps({"format": "metadata/1", "title": "Bike Rentals"}).encode(),
        "architecture_cid": open_architecture(),
        "evaluator_cid": evaluator(),
    }
    chain.mine(register(name_operator(0)), *publish(**{name: await store.add(file) for name, file in files.items()}))
    chain.mine(*publish(2))
    for index, (contributor, outcome, score, model) in enumerate(ENTRIES, start=1):
        chain.mine(*enter(1, index, outcome, score, parameters_cid=await store.add(model), contributor=contributor))
    chain.mine([events.ProjectClosed(ProjectId(1))])
    async with open_site(tmp_path, chain, store=store, public_explorer_url=EXPLORER) as opened:
        for text in ("CLOSED", "Bike Rentals", '"measure":{'):
            await opened.wait_for("/v1/projects/1", text)
        yield opened


async def read(site: Site, path: str) -> str:
    status, _, body = await site.ask(path)
    assert status == 200, body
    return body.decode()


def to_text(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", html)).split())


def list_ranks(html: str) -> list[str]:
    """Return the rank, contributor and score in each row of a leaderboard."""
    rows = re.findall(r'<td class="rank">.*?</a></td>(?=<td)', html, re.DOTALL)
    return [to_text(re.sub(r'<span class="badge (?!crown).*?</span>', "", row)) for row in rows]


async def test_leaderboard_shows_each_contributors_best_despite_a_copied_model(site: Site, chain: MarketChain) -> None:
    page = (await site.wait_for("/projects/1/leaderboard", f"{len(WINNER)} Bytes")).decode()
    assert list_ranks(page) == ["1 0xaaaa…aaaa champion 0.7000", "2 0xbbbb…bbbb 0.6500", "3 Owner's baseline 0.5000"]
    assert "Triangles are off the scale: −0.4800" in to_text(await read(site, "/projects/1"))
    assert list_ranks(await read(site, "/projects/1/leaderboard?after=700000_2&limit=1")) == ["2 0xbbbb…bbbb 0.6500"]
    assert len(json.loads(await read(site, "/v1/projects/1/leaderboard"))["items"]) == 1 + len(ENTRIES)

    chain.records.clear()
    chain.reorganise(1 + 3 * 5)  # removes the closing and all entries but the first
    site.publish(chain.records)
    await site.wait_for("/v1/projects/1", '"submission_count":1,')
    ranks = list_ranks(await read(site, "/projects/1/leaderboard"))
    assert ranks == ["1 0xaaaa…aaaa champion 0.6000", "2 Owner's baseline 0.5000"]


async def test_worse_model_is_shown_as_a_loss_with_nothing_green(site: Site, tmp_path: Path) -> None:
    vote = AttestationSigned(find_task(1, 5), Attempt(0), ZERO32, True, name_operator(0), bytes(96), "")
    async with open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database, database.write() as connection:
        await fold_message(connection, TakenMessage(vote, vote.operator, UUID(int=1), 0))
    page = await read(site, "/projects/1/submissions/5")
    assert "Confirmed the score" in page
    assert "Worse by 0.98 no gain proven" in to_text(page)
    assert "Bond lost" in to_text(page.partition('id="figures"')[2].partition("</dl>")[0])
    assert re.findall(r'class="badge (\w+)"', page) == ["worse"]
    assert f'href="{EXPLORER}/tx/0x' in page


async def test_search_finds_a_closed_project_by_text_hash_and_cid(site: Site, chain: MarketChain) -> None:
    win = next(one.record for one in chain.records if getattr(one.record.fact, "challenger_score", 0) == 700_000)
    project, submission = 'href="/projects/1"', 'href="/projects/1/submissions/2"'
    links = {
        "bike RENT": project,
        compute_cid(open_architecture()): project,
        f"0x{win.transaction_hash.hex()}": submission,
        win.transaction_hash.hex().upper(): submission,
        compute_cid(WINNER): submission,
    }
    for text, link in links.items():
        page = await read(site, f"/?text={text}")
        assert link in page, text
        assert 'href="/projects/2"' not in page, text
    for text in ("bikes", derive_bytes(32, "unknown").hex(), compute_cid(b"unknown")):
        assert project not in await read(site, f"/?text={text}")

    catalogue = await read(site, "/models")
    assert re.findall(r'href="/projects/(\d+)/files/champion.onnx', catalogue) == ["1"]
