"""HTTP tests for the pages and the API of a project with a goal."""

import csv
import json
import re
from dataclasses import replace
from itertools import pairwise

import pytest
from sqlalchemy import delete, update

from services.portal.projection.tables import files
from tests.kit.goals import ETH, REWARDS, score, write_evaluator, write_report
from tests.kit.portal.browser import list_errors, list_violations, open_tab
from tests.kit.portal.market import MarketChain, enter, publish
from tests.kit.portal.site import open_site
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.formats.score_scale import WRAPPER_HEADING
from zarathustra.store.memory import MemoryStore

OFFER = "loss 0.05000 → 0.02500 earns up to 0.104 ETH"


def with_losses(blocks, champion, challenger, bound=0):
    scores = {"champion_score": score(champion), "challenger_score": score(challenger), "gain_lower_bound": bound}

    def change(fact):
        if isinstance(fact, events.ProjectOpened):
            return events.ProjectOpened(1, score(champion))
        return replace(fact, **scores) if isinstance(fact, events.SubmissionSettled) else fact

    return [list(map(change, block)) for block in blocks]


async def build_market(**scale):
    """Return a project with four halvings, a miss and a worse model."""
    chain, store = MarketChain(), MemoryStore()
    terms = {**REWARDS, "pool": 2 * ETH, "rounds": 32, "worse_tolerance": 100_000}
    own_test = f"\ndef generate(rng, n): ...\n{WRAPPER_HEADING}\n".encode()
    evaluator = await store.add(write_evaluator(**scale).replace(b"\n", own_test, 1))
    chain.mine(*with_losses(publish(1, evaluator_cid=evaluator, **terms), 0.8, 0.8))
    for index, loss in enumerate((0.4, 0.2, 0.1, 0.05), 1):
        chain.mine(
            *with_losses(
                enter(1, index, Outcome.IMPROVED, 0, reward=ETH // 11, contributor=bytes([index]) * 20),
                2 * loss,
                loss,
                600_000,
            )
        )
    chain.mine(*with_losses(enter(1, 5, Outcome.NOT_IMPROVED, 0), 0.05, 0.04))
    chain.mine(*with_losses(enter(1, 6, Outcome.WORSE, 0), 0.05, 0.12, -950_000))
    return chain, store


async def read(site, path):
    status, _, body = await site.ask(path)
    assert status == 200, path
    return body.decode().replace("\xa0", " ")


async def test_pages_apply_the_cap_with_withheld_rewards_and_warn_of_noise(tmp_path):
    chain, store = MarketChain(), MemoryStore()
    terms = {**REWARDS, "pool": 2 * ETH, "reward_rule": RewardRule.CAPPED}
    opening = with_losses(publish(1, evaluator_cid=await store.add(write_evaluator()), **terms), 0.8, 0.8)
    report = await store.add(write_report([score(0.1)] * 31 + [score(22.5)]))
    opening[1][0] = replace(opening[1][0], proof_of_task=report)
    win = with_losses(enter(1, 1, Outcome.IMPROVED, 0), 2.2, 0.4, 1_680_000)
    win[-1][-1] = events.RewardWithheld(1, 1, ETH // 4, 10**6)
    chain.mine(*opening, *win, *with_losses(enter(1, 2, Outcome.NOT_IMPROVED, 0), 0.4, 0.3, 200_000))
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/1/submissions/2", "already paid for that much progress")
        await site.wait_for("/projects/1", "worth 13% of the reward")  # 0.7 / 0.8 × 0.149
        page, project = await read(site, "/projects/1"), json.loads(await read(site, "/v1/projects/1"))
        assert [">Wins<" in await read(site, f"/projects/1/submissions/{index}") for index in (1, 2)] == [True, False]
        for path in ("/projects/1/rules", "/projects/1/brief.md"):
            assert "Progress is paid only once" in await read(site, path)

    assert "0.4000 → 0.2000 earns up to 0.0564 ETH" in page  # 0.1488 × ln 4 + 0.1 − 0.25
    assert "needs loss 0.2879 or better" in page  # 0.8 × exp(−0.15 / 0.1488 − 0.014)
    assert re.findall(r"noise is about ±([\d.]+)", page) == ["0.2333"]  # 0.4 × (1 − exp(−0.7 / 0.8))
    assert project["value_to_beat"] == pytest.approx(0.2879, abs=1e-4)


async def test_pages_api_and_spreadsheet_use_the_owners_unit(tmp_path):
    chain, store = await build_market()
    expected = {
        "/": ["42% of the way to the goal of loss 0.001", "Prize, up to", "Loss to beat"],  # ln 16 / 6.496
        "/projects/1": [OFFER, "42% of the way"],
        "/projects/1/brief.md": [OFFER, "| goal | loss 0.001000 |", "16 of 32 test batches"],
        "/projects/1/rules": ["at least 0.0006953", "by more than 0.00526"],  # about 1.4 % and 10.5 % of 0.05
        "/projects/1/submissions/1": ["loss 0.8000 → 0.4000", "counted: 0.361"],  # 0.8 × (1 − exp −0.6)
        "/projects/1/submissions/5": ["better on average", "rare failure"],
        "/v1/projects/1/submissions/5": ["better on average", "rare failure"],
        "/projects/1/submissions/6": ["by more than 0.00526", ">0.07"],
    }
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/1/submissions/6", "0.1200")
        for path, texts in expected.items():
            page = await read(site, path)
            assert [text for text in texts if text not in page] == [], path
            assert "confidence" not in page, path
        project = json.loads(await read(site, "/v1/projects/1"))
        first, second, *_ = csv.DictReader((await read(site, "/v1/projects/1/leaderboard.csv")).splitlines())
        heights = re.findall(r'class="best" cx="[\d.]+" cy="([\d.]+)"', await read(site, "/projects/1"))[:5]

    assert (project["champion_score"], project["measure"]["goal"]) == (score(0.05), 0.001)
    values = project["champion_value"], float(first["score"]), float(second["score"])
    assert values == pytest.approx((0.05, 0.05, 0.04))  # a miss has not beaten the champion
    drops = [float(after) - float(before) for before, after in pairwise(heights)]
    assert drops[0] > 10
    assert drops == pytest.approx([drops[0]] * 4, abs=0.2)


COUNT_LINES_OF_NUMBERS = r"""figures => figures.map(figure => figure.firstChild)
    .filter(text => /^[\d.]+$/.test(text.data))
    .map(text => {
        const range = document.createRange();
        range.selectNode(text);
        return [text.data, range.getClientRects().length];
    })"""


async def test_long_score_stays_on_one_line_at_every_width(tmp_path):
    chain, store = await build_market()
    chain.mine(*with_losses(enter(1, 7, Outcome.IMPROVED, 0, reward=ETH // 11), 0.05, 4.048e-6, 600_000))
    async with open_site(tmp_path, chain, store=store) as site, open_tab() as tab:
        await site.wait_for("/projects/1", "Submission 7")
        await tab.goto(f"{site.url}/projects/1")
        for width in range(320, 1300, 40):
            await tab.set_viewport_size({"width": width, "height": 800})
            lines = dict(await tab.locator("#figures dd").evaluate_all(COUNT_LINES_OF_NUMBERS))
            assert max(map(len, lines)) > 10
            assert set(lines.values()) == {1}, (width, lines)
            assert await tab.evaluate("document.documentElement.scrollWidth") <= width


async def test_phone_and_desktop_show_the_progress_and_who_set_each_record(tmp_path):
    chain, store = await build_market()
    async with open_site(tmp_path, chain, store=store) as site, open_tab(timezone_id="UTC") as tab:
        await site.wait_for("/projects/1/submissions/6", "0.1200")
        for path in ("/", "/projects/1"):
            await tab.goto(site.url + path)
            for width in (1280, 360):
                await tab.set_viewport_size({"width": width, "height": 800})
                await tab.screenshot(path=tmp_path / f"{width}{path.replace('/', '-')}.png", full_page=True)
                assert await tab.evaluate("document.documentElement.scrollWidth") <= width
                assert await tab.is_visible("meter")
            assert await list_violations(tab) + await list_errors(tab) == []
            if path == "/":
                home = await tab.text_content("main")  # a phone hides the steps
                assert "A sealed model becomes public only if it wins" in home
                assert ("Prize, up to" in home, "halving" in home) == (True, False)
        assert await tab.locator("#money .scroll").evaluate("table => table.scrollWidth <= table.clientWidth")
        rows = await tab.locator("#money tbody tr").all_inner_texts()
        assert re.match(r"Prize, up to\s+[\d.]+\sETH", await tab.inner_text("#figures"), re.IGNORECASE)
        test = await tab.inner_text("#source")
        assert ("def generate" in test, "ZARATHUSTRA_SCORE" in test) == (True, False)
        await tab.get_by_role("searchbox").fill("what price?")
        await tab.keyboard.press("Enter")
        manual = tab.get_by_role("link", name="Search the manual")
        assert await manual.get_attribute("href") == "/docs/search.html?q=what%20price%3F"

    for row, index, loss in zip(rows, (4, 3, 2, 1), ("0.05000", "0.1000", "0.2000", "0.4000"), strict=True):
        assert re.match(rf"0x0{index}0{index}\S+\s+12 Jan 1970, \S+ UTC\s+Weights of #{index}\s+{loss}\s+0.09", row)


@pytest.mark.parametrize(
    ("scale", "text"),
    [
        ({"name": "accuracy", "best": 1, "goal": 0.999, "scale": -1000}, "accuracy 0.9500 → 0.9750"),
        ({"name": "return", "best": 200, "goal": 200, "scale": -1}, "Equal gains in return"),
        ({"best": 1e29, "goal": -1e29, "scale": 1e29}, "the goal of loss −1e+29"),
    ],
    ids=["higher is better", "no best value", "hostile"],
)
async def test_overview_shows_other_scales(tmp_path, scale, text):
    chain, store = await build_market(**scale)
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/1", text)


async def test_evaluator_that_an_earlier_portal_cached_as_invalid_is_read_again(tmp_path):
    chain, store = await build_market()
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/1", "42% of the way")
        async with site.database.write() as connection:
            await connection.execute(delete(files).where(files.c.kind.not_in(["evaluator", "own_metric"])))
            await connection.execute(update(files).values(document=b"null"))
            site.runtime.stop.set()
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/1", "42% of the way")
