"""Tests for the portal's pages in a real browser, if one is installed."""

from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import pytest
from playwright.async_api import Route
from safetensors.numpy import save

from tests.kit.portal.browser import list_errors, list_violations, open_tab, wait_for_text
from tests.kit.portal.market import MarketChain, enter, find_task, name_operator, publish, register
from tests.kit.portal.site import open_site
from tests.kit.scoring.artefacts import SQUARE
from tests.kit.sizes import slow_except
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.ops.costs import TensorSpec
from zarathustra.formats.parameters import parse_parameters
from zarathustra.store.unixfs import compute_cid

OPERATOR = name_operator(0)
PAGES = (
    "/",
    "/models",
    "/?text=0x" + find_task(1, 1).hex(),
    "/projects/1",
    "/projects/1/leaderboard",
    "/projects/1/submissions",
    "/projects/1/submissions/1",
    "/projects/1/enter",
    "/projects/9",
    "/operators",
    f"/operators/0x{OPERATOR.hex()}",
    "/network",
)
SCREENS = {
    "narrow": {"viewport": {"width": 360, "height": 900}, "is_mobile": True, "color_scheme": "dark"},
    "wide": {"viewport": {"width": 1_280, "height": 900}},
}

JUDGE = """
(script, [text, shapes]) => {
  const content = Uint8Array.from(atob(text), (letter) => letter.charCodeAt());
  try { script.validateParameters(content, shapes); return true } catch { return false }
}
"""


def build_chain() -> MarketChain:
    chain = MarketChain()
    chain.mine(register(OPERATOR), *publish(), *enter(1, 1, Outcome.IMPROVED, 700_000))
    return chain


async def test_open_page_updates_live_when_its_data_changes(tmp_path: Path) -> None:
    chain = build_chain()
    async with open_site(tmp_path, chain) as site, open_tab() as tab:

        def enter_another(index: int) -> None:
            chain.records.clear()
            chain.mine(*enter(1, index, Outcome.WORSE, 300_000))
            site.publish(chain.records)

        async def open_stream_late(stream: Route) -> None:
            enter_another(2)
            await site.wait_for("/v1/projects/1/submissions", '"outcome":"WORSE"')
            await stream.continue_()

        await site.wait_for("/v1/projects", '"champion_index":1')
        await tab.route("**/v1/events", open_stream_late)
        await tab.goto(f"{site.url}/projects/1/submissions")
        await wait_for_text(tab, "Submission 2")
        enter_another(3)
        await wait_for_text(tab, "Submission 3")
        assert await list_errors(tab) == []


@pytest.mark.parametrize("screen", slow_except(SCREENS, "narrow"))
async def test_pages_fit_every_screen_size_and_are_accessible(tmp_path: Path, screen: str) -> None:
    """Screenshots are saved in the test's temporary folder for manual review."""
    async with open_site(tmp_path, build_chain()) as site, open_tab(**SCREENS[screen]) as tab:
        await site.wait_for("/v1/projects", '"champion_index":1')
        for page in PAGES:
            await tab.goto(site.url + page)
            await tab.evaluate("document.querySelectorAll('main [hidden]').forEach((part) => (part.hidden = false))")
            await tab.screenshot(path=tmp_path / f"{screen}{page.replace('/', '-')[:40]}.png")
            width = SCREENS[screen]["viewport"]["width"]
            assert await tab.evaluate("document.documentElement.scrollWidth") <= width, page
            assert await list_violations(tab) == [], page


@dataclass(frozen=True)
class File:
    """A weights file that a contributor might select, and whether operators accept it."""

    content: bytes
    is_taken: bool


def build_files() -> list[File]:
    """Build weights files of each dtype, and files with each mistake that would forfeit the bond."""
    expected = parse_architecture(SQUARE).tensors
    good = {name: np.full(spec.shape, 0.25, np.float32) for name, spec in expected.items()}
    first = next(iter(good))
    others = {name: value for name, value in good.items() if name != first}
    right = [
        good,
        {name: value.astype(np.float16) for name, value in good.items()},
        {**good, first: good[first] * 4_000},
    ]
    wrong = [
        {**good, first: good[first] * 4_001},
        {**good, first: good[first] * np.nan},
        {**good, first: (good[first] * np.inf).astype(np.float16)},
        {**good, first: good[first].astype(np.float64)},
        {**good, first: good[first].T.copy()},
        {**good, "toString": good[first]},
        others,
    ]
    files = [*map(save, [*right, *wrong]), save(good)[:-4], save(good) + bytes(4), save(good)[:4], b"", bytes(100)]
    return [File(content, is_taken(content, expected)) for content in files]


def is_taken(content: bytes, expected: Mapping[str, TensorSpec], **limits: float) -> bool:
    try:
        parse_parameters(content, expected, **limits)
    except Invalid:
        return False
    return True


async def test_browser_validates_files_and_computes_cids_as_operators_do(tmp_path: Path) -> None:
    chain = MarketChain()
    chain.mine(register(name_operator(0)), *publish())
    files = build_files()
    assert {file.is_taken for file in files} == {True, False}
    shapes = {name: spec.shape for name, spec in parse_architecture(SQUARE).tensors.items()}
    async with open_site(tmp_path, chain) as site, open_tab() as tab:
        await site.wait_for("/v1/projects", '"project_id":1')
        await tab.goto(f"{site.url}/projects/1/enter")
        script = await tab.evaluate_handle("import(document.querySelector('script[src*=wallet]').src)")
        for file in files:
            judged = await script.evaluate(JUDGE, [b64encode(file.content).decode(), shapes])
            assert judged == file.is_taken, file.content[:200]
            judge = JUDGE.replace("validateParameters", "validateStateDict")
            judged = await script.evaluate(judge, [b64encode(file.content).decode(), shapes])
            assert judged == is_taken(file.content, parse_architecture(SQUARE).tensors, max_magnitude=np.inf)
        for length in (0, 1, 262_144, 262_145, 175 * 262_144):
            named = await script.evaluate(
                "(script, length) => script.computeCid(new Uint8Array(length).fill(7))", length
            )
            assert named == compute_cid(bytes([7]) * length)
