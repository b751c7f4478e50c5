"""HTTP tests for what a competition's pages and downloads tell an entrant before it enters."""

import json
import re
from collections.abc import AsyncIterator
from html import unescape
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import save

from services.portal.client_wheel import WHEEL_PATH
from services.portal.settings import Settings
from tests.kit.chain.deployment import build_parameters, build_record
from tests.kit.portal.competition import PLAIN_EVALUATOR
from tests.kit.portal.market import CONTRIBUTOR, MarketChain, name_operator, publish, register
from tests.kit.portal.site import Site, open_site
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from zarathustra.core import events
from zarathustra.core.project import RewardRule
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target, encode_preprocessing
from zarathustra.store.cid import parse_cid
from zarathustra.store.memory import MemoryStore

ETH, DAY = 10**18, 86_400
DEADLINE = 1_800_000_000  # 15 Jan 2027, 08:00 UTC
SOFTWARE, USDC = "https://git.example/zarathustra", "0x" + "05" * 20
TITLE = "Häuser; <b>2027</b>, " + "é" * 60
GUARANTEED, PROVEN, ENDLESS = (f"/projects/{number}" for number in (1, 2, 3))


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    """A portal with a guaranteed prize, and two competitions of release 0.3.0. The last one has no estimates."""
    chain, store = MarketChain(), MemoryStore()
    estimates = {"licence": "MIT`|<i>", "baselineScore": -300_000, "margin": 20_000}
    metadata = await store.add(json.dumps({"format": "metadata/1", "title": TITLE, **estimates}).encode())
    terms = {
        "reward_rule": RewardRule.LINEAR,
        "max_reward": 2 * ETH,
        "pool": 2 * ETH,
        "bond": ETH // 10,
        "tolerance": 0,
    }
    terms["architecture_cid"] = await store.add(open_architecture(scale=80_000))
    plain = {"evaluator_cid": await store.add(PLAIN_EVALUATOR), "min_gain": 1, "reward_rate": -(-ETH // 30_000)}
    proven = {"evaluator_cid": await store.add(holdout_evaluator()), "min_gain": 5_000, "reward_rate": ETH // 25_000}
    chain.mine(*publish(1, metadata_cid=metadata, **terms, **plain))
    chain.mine(*publish(2, metadata_cid=metadata, **terms, **proven), *publish(3, **terms, **proven))
    deadlines = enumerate((DEADLINE, DEADLINE, 2**39), start=1)
    chain.mine([events.CompetitionOpened(number, bytes([1]) * 32, at, at + 3_600) for number, at in deadlines])
    chain.mine([events.GuaranteeOffered(1, ETH, DEADLINE - 29 * DAY, DEADLINE + 7 * DAY)])
    chain.mine([events.ModelRegistered(1, CONTRIBUTOR, bytes([number]) * 32) for number in range(4)])
    public = {"public_rpc_urls": ("https://rpc.example",), "public_gateway_urls": ("https://ipfs.example",)}
    public |= {"public_software_url": SOFTWARE, "public_tokens": (f"USDC={USDC}",)}
    async with open_site(tmp_path, chain, store=store, record=build_record(), **public) as opened:
        for text in ('"registered_models":4', "about 21,600"):
            await opened.wait_for(f"/v1{GUARANTEED}", text)
        await opened.wait_for(f"/v1{ENDLESS}", "4,000 in RMSE")
        yield opened


async def read(site: Site, path: str) -> str:
    """Return the text of a page, without its markup."""
    status, _, page = await site.ask(path)
    assert status == 200, page
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", page.decode())).split())


async def test_pages_lead_with_the_prize_rule_and_list_every_step_to_a_win(site: Site) -> None:
    rule = "The best entry that beats the baseline wins at least 1 ETH, and all 2 ETH if its RMSE reaches about 21,600"
    pages = {tab: await read(site, GUARANTEED + tab) for tab in ("", "/rules", "/enter", "/brief", "/brief.md")}
    for tab, text in pages.items():
        assert rule in text, tab
        assert "cannot be called off after" in text, tab
        assert "MIT" in text, tab
        assert "submission resume --wait" in text, tab
        assert not re.search(r"margin|weaker|always paid|Expires|block \d|40,000", text), tab  # 40,000: training RMSE
    assert "RMSE to beat 24,000 an estimate" in pages[""]
    assert "any 24,000 1 ETH 600 23,400 1.25 ETH 1,200 22,800 1.5 ETH" in pages[""]
    assert "Claims are open for 3 d, once the test set is released and checked" in pages[""]
    assert "Registration closes 15 Jan 2027, 08:00 UTC" in pages[""]
    assert "baseline RMSE 24,000 by the host's estimate" in pages["/brief"]
    assert "licence of the winning model MIT<i>" in pages["/brief"]
    assert WHEEL_PATH in pages["/brief"]
    assert json.loads((await site.ask(f"/v1{GUARANTEED}"))[2])["competition"]["prize"]["rule"].startswith(rule)
    assert "Registered entries 4" in await read(site, f"{GUARANTEED}/leaderboard")
    assert "Entries 4" in await read(site, "/")
    assert json.loads((await site.ask("/network.json"))[2])["tokens"] == {"USDC": USDC}


async def test_competition_of_0_3_0_warns_of_its_rules_and_adds_the_margin_to_the_score_to_beat(site: Site) -> None:
    for tab in ("", "/rules", "/enter", "/brief.md"):
        text = await read(site, PROVEN + tab)
        assert "weaker rules of release 0.3.0" in text, tab
        assert "margin for luck" in text, tab
        assert "cannot be called off" not in text, tab
    assert "RMSE to beat 22,000 an estimate" in await read(site, PROVEN)
    endless = await read(site, ENDLESS)
    assert "Gain to win 400 in RMSE, over the baseline, plus a margin for luck" in endless
    assert "Registration closes 31 Dec 9999" in endless


async def test_calendar_has_every_known_date_in_escaped_and_folded_lines(site: Site) -> None:
    _, headers, body = await site.ask(f"{GUARANTEED}/calendar.ics")
    assert headers["Content-Type"].startswith("text/calendar")
    assert max(len(line) for line in body.split(b"\r\n")) == 75
    lines = body.decode().replace("\r\n ", "").split("\r\n")
    starts = [line for line in lines if line.startswith("DTSTART")]
    assert starts == ["DTSTART:20270115T080000Z", "DTSTART:20270115T090000Z", "DTSTART:20270122T080000Z"]
    assert rf"SUMMARY:Registration closes: Häuser\; <b>2027</b>\, {'é' * 60}" in lines


async def test_training_rows_and_the_released_test_set_download_as_csv(tmp_path: Path) -> None:
    chain, store = MarketChain(), MemoryStore()
    table = RawPreprocessing((RawColumn("cut", ("fair", "=cmd|'x'!A0")),), Target("price"))
    train, test = (
        save({"x": np.float32([[0], [1], [np.nan]]), "target": np.float32(prices)}) for prices in ([1, 2, 3], [4, 5, 6])
    )
    links = {"preprocessing": f"ipfs://{await store.add(encode_preprocessing(table))}"}
    evaluator = json.loads(holdout_evaluator())
    evaluator["data"]["cid"] = await store.add(train)
    files = {
        "metadata_cid": json.dumps({"format": "metadata/1", "title": "Diamonds", "links": links}).encode(),
        "architecture_cid": open_architecture(),
        "evaluator_cid": json.dumps(evaluator).encode(),
    }
    chain.mine(*publish(**{name: await store.add(content) for name, content in files.items()}))
    chain.mine([events.CompetitionOpened(1, bytes([1]) * 32, DEADLINE, DEADLINE)])
    async with open_site(tmp_path, chain, store=store) as site:
        for text in ("Predict <code>price</code> from <code>cut</code>", "Hidden until"):
            await site.wait_for("/projects/1", text)
        assert (await site.ask("/projects/1/files/test-set.csv"))[0] == 404
        chain.records.clear()
        chain.mine([events.HoldoutReleased(1, parse_cid(await store.add(test)).digest, DEADLINE + DAY, DAY)])
        site.publish(chain.records)
        await site.wait_for("/projects/1/data", "files/test-set.csv")
        files = [(await site.ask(f"/projects/1/files/{name}.csv"))[2].decode() for name in ("train", "test-set")]
    rows = '"cut","price"\n"fair",{}\n"\'=cmd|\'x\'!A0",{}\n,{}\n'
    assert files == [rows.format(1, 2, 3), rows.format(4, 5, 6)]


async def test_stake_in_an_erc20_token_is_not_shown_as_eth(tmp_path: Path) -> None:
    chain, record = MarketChain(), build_record(build_parameters(stake_token=bytes.fromhex(USDC[2:])))
    chain.mine(register(name_operator(0)))
    async with open_site(tmp_path, chain, record=record) as site:
        await site.wait_for("/v1/operators", "ACTIVE")
        assert "1 units of 0x0505…0505" in await read(site, "/operators")


@pytest.mark.parametrize("tokens", [["USDC"], [f"ETH={USDC}"], [f"A={USDC}", f"B={USDC}"], ["USDC=0x05"]])
def test_malformed_token_list_is_a_bad_setting(tokens: list[str], tmp_path: Path) -> None:
    settings = Settings(kafka_bootstrap_servers="", deployment_file=tmp_path, ipfs_api_url="", public_tokens=(*tokens,))
    assert "PUBLIC_TOKENS" in settings.list_contradictions()[0]


async def test_competitions_are_one_type_of_project(site: Site) -> None:
    await site.wait_for("/feed.atom", "New competition: Häuser; &lt;b&gt;")
    for path in ("/", "/v1/offers"):
        await site.wait_for(f"{path}?type=competition", "Häuser")
        status, _, body = await site.ask(f"{path}?type=continuous")
        assert (status, "Häuser" in body.decode()) == (200, False)
