"""HTTP and browser tests for a competition's two leaderboards, with honest, failing and lying relayers."""

import json
import re
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, replace
from html import unescape
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import save

from services.portal.projection.tables import state
from tests.kit.chain.deployment import build_record
from tests.kit.portal.browser import list_errors, list_violations, open_tab
from tests.kit.portal.competition import PLAIN_EVALUATOR
from tests.kit.portal.market import OWNER, Facts, MarketChain, open_task, publish, settle
from tests.kit.portal.relayer import (
    FakeRelayer,
    build_board_row,
    build_noted_row,
    build_ranking_row,
    serve_relayer,
    sign_code,
    sign_name,
    sign_team,
)
from tests.kit.portal.site import Site, open_site
from tests.kit.scoring.open_models import open_architecture
from tests.kit.waiting import within
from tests.kit.wording import find_model_words
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.core.types import ZERO32
from zarathustra.formats.archives import build_archive
from zarathustra.formats.preprocessing import DataLink, PredictionFiles, Target, encode_preprocessing
from zarathustra.relaying.responses import Baseline, Board, Evidence, History, Names, Ranking, Teams
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.memory import MemoryStore

ETH, DAY, DEADLINE = 10**18, 86_400, 1_800_000_000
KEYS = [EcdsaSecretKey.from_int(0xB0A + number) for number in range(6)]
ADA, BO, CY, DI, IDLE, OUTSIDER = map(compute_address, KEYS)
BOARD, RANKING = "projects/1/leaderboard", "projects/1/ranking"
PAGE, CODE = "/projects/1/leaderboard", "https://git.example/ada/churn"
ENTRIES, BASELINE = f"/projects/1/entries/0x{ADA.hex()}", Baseline(-520_000, 10_000)
TEAMS = Teams((sign_team(KEYS[0], "Ann Lee, Ben Ode"), replace(sign_team(KEYS[0], "Eve"), account=BO)))
SAMPLE = b"id,y\n7,0\n9,0\n"


@dataclass
class Scene:
    """A competition on predictions with five entrants, and a relayer that has its public leaderboard."""

    chain: MarketChain
    store: MemoryStore
    relayer: FakeRelayer
    folder: Path

    def open(self) -> AbstractAsyncContextManager[Site]:
        public = {"public_rpc_urls": ("https://rpc.example",), "public_gateway_urls": ("https://ipfs.example",)}
        public["public_relayer_urls"] = (self.relayer.url,)
        return open_site(self.folder, self.chain, store=self.store, record=build_record(), **public)

    def release(self) -> None:
        """Let operators measure 0.5 for the baseline."""
        check = [events.SubmissionCommitted(1, 1, IDLE, ZERO32), events.CheckStarted(1, 1, ZERO32), open_task(1, 1)]
        released = [*settle(1, 1, Outcome.NOT_IMPROVED, 500_000), events.HoldoutReleased(1, ZERO32, DEADLINE, DAY)]
        self.chain.mine(check, released)

    def finish(self) -> None:
        """Let Ada win with 0.7 and Bo claim 0.6, against a baseline of 0.5."""
        self.release()
        claimed = [events.ClaimMade(1, 1, BO, ZERO32, 100_000), events.ClaimMade(1, 2, ADA, ZERO32, 199_900)]
        entered = [events.SubmissionCommitted(1, 2, ADA, ZERO32), events.ClaimEntered(1, 2, 2), open_task(1, 2)]
        won: Facts = [events.ModelImproved(1, 2, 1), events.RewardPaid(1, 2, ADA, 2 * ETH)]
        ended = events.ClaimEnded(1, 2, ADA, outcome=Outcome.IMPROVED, is_winner=True, lost=0)
        self.chain.mine(claimed, entered, [*settle(1, 2, Outcome.IMPROVED, 700_000), *won], [ended])
        rows = (
            build_ranking_row(OUTSIDER, 990_000, Evidence.VERIFIED),
            build_ranking_row(ADA, 100_000, Evidence.CHECKED, sign_code(KEYS[0], 1, CODE)),
            build_ranking_row(BO, 950_000, Evidence.VERIFIED),
            build_ranking_row(CY, 900_000, Evidence.SELF_REPORTED),
            build_ranking_row(DI, 400_000, Evidence.VERIFIED),
            build_ranking_row(IDLE, 10**17, Evidence.CHECKED),
        )
        self.relayer.responses[RANKING] = Ranking(0, True, rows)


@pytest.fixture
async def scene(tmp_path: Path, request: pytest.FixtureRequest) -> AsyncIterator[Scene]:
    chain, store = MarketChain(), MemoryStore()
    archive = build_archive([("train.csv", "id;<b>note\n1;é\n".encode()), ("audio/1.wav", bytes(2_000))])
    links = (DataLink("https://data.example/big.zip", "ab" * 32),)
    setup = PredictionFiles("id", Target("y"), await store.add(SAMPLE), files=await store.add(archive), links=links)
    metadata = {"format": "metadata/1", "title": "Churn", "baselineScore": -500_000}
    metadata["links"] = {"preprocessing": f"ipfs://{await store.add(encode_preprocessing(setup))}"}
    evaluator = json.loads(PLAIN_EVALUATOR)
    evaluator["data"]["cid"] = await store.add(
        save({"x": np.zeros((4, 1), np.float32), "target": np.zeros(4, np.float32)})
    )
    files = {"metadata": json.dumps(metadata).encode(), "evaluator": json.dumps(evaluator).encode()}
    terms = {
        f"{name}_cid": await store.add(one)
        for name, one in (files | {"architecture": open_architecture(scale=1)}).items()
    }
    terms |= {"reward_rule": RewardRule.LINEAR, "max_reward": 2 * ETH, "pool": 2 * ETH, "bond": ETH // 10}
    chain.mine(*publish(**terms, min_gain=getattr(request, "param", 1), reward_rate=ETH // 50_000, tolerance=0))
    chain.mine([events.CompetitionOpened(1, bytes([1]) * 32, DEADLINE, DEADLINE + 3_600)])
    chain.mine([events.GuaranteeOffered(1, ETH, DEADLINE - 29 * DAY, DEADLINE + 7 * DAY)])
    chain.mine([events.ModelRegistered(1, author, ZERO32) for author in (ADA, BO, CY, DI, IDLE)])
    async with serve_relayer(1) as relayer:
        scores = ((DI, -600_000), (BO, -300_000), (ADA, -400_000), (CY, -400_000), (BO, -900_000), (IDLE, 10**17))
        relayer.responses[BOARD] = Board(1_024, False, tuple(build_board_row(*one) for one in scores), BASELINE)
        rows = [
            build_noted_row(KEYS[0], "<b>LightGBM</b>, 600 trees", -400_000, ZERO32, time=DEADLINE - 3 * DAY),
            build_noted_row(KEYS[0], "W" * 200, -450_000, b"1" * 32, time=DEADLINE - 2 * DAY),
            replace(build_noted_row(KEYS[1], "forged", 10**17, b"2" * 32, time=DEADLINE - DAY), account=ADA),
        ]
        relayer.responses["projects/1/history"] = History(tuple(rows))
        names = [sign_name(key, name) for key, name in zip(KEYS, ("Ada", "Bo", "Cy", "<b>Di"), strict=False)]
        relayer.responses["names"] = Names((*names, replace(names[0], account=IDLE)))
        yield Scene(chain, store, relayer, tmp_path)


def strip(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]*>|0x\w+…\w+", " ", html)).split())


async def read(site: Site, path: str, *texts: str) -> str:
    """Return a page once it has all of these texts."""
    for text in texts:
        await site.wait_for(path, text)
    return (await site.wait_for(path, "</html>")).decode()


def list_rows(page: str) -> list[str]:
    return [strip(row) for row in page.partition("<tbody>")[2].partition("</tbody>")[0].split("</tr>")[:-1]]


async def test_public_leaderboard_is_ranked_again_and_shows_only_signed_names(scene: Scene) -> None:
    async with scene.open() as site:
        page = await read(site, PAGE, "Ada", "This leaderboard does not decide the result", "RMSE", "files</small>")
        first, second = sorted((ADA, CY))
        names = {ADA: "Ada", CY: "Cy"}
        tied = [f"2 {names[one]} 0.40 +0.12 2 ETH 3 1" for one in (first, second)]
        rest = ["Baseline on the same rows 0.52 – – – –", "4 0.60 −0.08 none 3 1", "– – – – 1"]
        assert list_rows(page) == ["1 Bo 0.300 +0.22 2 ETH 3 1", *tied, *rest]
        assert list_rows(await read(site, f"{PAGE}?after=3")) == rest
        assert list_rows(await read(site, f"{PAGE}?limit=3")) == ["1 Bo 0.300 +0.22 2 ETH 3 1", *tied]
        listed = json.loads((await site.ask("/v1/projects/1/public-leaderboard?limit=1"))[2])
        assert (listed["items"][0]["name"], listed["items"][0]["score"], listed["next"]) == ("Bo", -300_000, "1")
        account = await read(site, f"/accounts/0x{BO.hex()}")
        assert "<h1><bdi>Bo</bdi></h1>" in account
        assert "Public leaderboard #1" in strip(account)
        assert json.loads((await site.ask("/network.json"))[2])["relayers"] == [scene.relayer.url]


async def test_relayer_cannot_change_the_winner_the_entrants_or_a_score_on_chain(scene: Scene) -> None:
    scene.finish()
    async with scene.open() as site:
        page = await read(site, PAGE, "Ada", "self-reported", "RMSE", CODE)
        rows = json.loads((await site.ask("/v1/projects/1/ranking"))[2])["items"]
        assert "Rank #4" in strip(await read(site, f"/accounts/0x{DI.hex()}"))
    assert [(row["name"], row["place"], row["score"], row["source"], row["move"]) for row in rows] == [
        ("Ada", 1, 700_000, "OPERATORS", 1),
        ("Cy", 2, 900_000, "ENTRANT", 0),
        ("Bo", 3, 600_000, "CLAIM", -2),
        ("", 4, 400_000, "RELAYER", 0),
        ("", None, None, "NONE", None),
    ]
    assert [row["is_winner"] for row in rows] == [True, False, False, False, False]
    assert list_rows(page)[3].startswith("Baseline")
    assert "Impostor" not in page


@pytest.mark.parametrize("scene", [7_100], indirect=True)
async def test_entrant_sees_an_estimate_before_the_deadline_and_the_reason_afterwards(scene: Scene) -> None:
    rows = (build_board_row(ADA, -510_000), build_board_row(BO, -516_000))
    scene.relayer.responses[BOARD] = Board(1_024, False, rows, Baseline(-520_000, 1_000))
    scene.relayer.responses["projects/1"] = replace(scene.relayer.responses["projects/1"], has_leaderboard=True)
    async with scene.open() as site, open_tab(viewport={"width": 390, "height": 900}) as tab:

        async def look(path: str, text: str) -> str:
            await site.wait_for(path, text)
            await tab.goto(site.url + path)
            await tab.screenshot(path=scene.folder / f"{len([*scene.folder.glob('*.png')])}.png", full_page=True)
            assert await tab.evaluate("document.documentElement.scrollWidth") <= 390, path
            return " ".join((await tab.inner_text("main")).split())

        board = await look(PAGE, "A win needs a gain of 0.0071")
        assert re.search(r"0\.510 \+0\.010 1\.2 ETH .* 0\.516 \+0\.004 none", board), board
        assert "rounded to steps of 0.001" in board
        assert "it wins about 1.2 ETH" in await look(ENTRIES, "If this gain holds")
        assert "0.4929" not in await look("/projects/1", "Gain to win")  # the score to beat on the hidden rows
        scene.relayer.responses[BOARD] = Board(1_024, False, rows, Baseline(-520_000, 1_000, rescaling_gain=8_000))
        assert re.search(r"\+0\.010 \+0\.002 rescaled none", await look(PAGE, "both are rescaled first"))
        await look(ENTRIES, "but only 0.002 remains after both models are rescaled")

        published = len(scene.chain.records)
        scene.release()
        site.publish(scene.chain.records[published:])
        scene.relayer.responses[RANKING] = Ranking(0, True, (build_ranking_row(ADA, 504_200, Evidence.CHECKED),))
        async with site.database.write() as connection:
            await connection.execute(state.update().values(block_number=99, block_ms=1_000 * (DEADLINE + 9 * DAY)))
        reason = "scored better than the baseline by 0.0042 in RMSE, but a win needs 0.0071"
        for path in ("/projects/1", "/projects/1/rules", PAGE, ENTRIES):
            page = await look(path, f"Nobody won. The best entry {reason}")
            assert not re.search("shown to beat|without a claim", page)
        assert f"best entry: It {reason}" in page


async def test_exports_have_scores_in_the_metrics_unit(scene: Scene) -> None:
    scene.finish()
    async with scene.open() as site:
        await site.wait_for("/v1/projects/1/ranking.csv", f"2,0x{CY.hex()},Cy,RMSE,-0.9,ENTRANT,2,0.4\r\n")
        await site.wait_for("/v1/projects/1/ranking.csv", f"\n,0x{IDLE.hex()},,RMSE,,NONE,,\r\n")
        await site.wait_for("/v1/projects/1/leaderboard.csv", ",-0.7\r\n")
        await site.wait_for("/v1/projects/1/public-leaderboard", '"value":0.3,')
        await site.wait_for(f"/v1{ENTRIES}", '"public_value":0.4,"test_value":-0.7')


async def test_entries_have_signed_notes_and_the_chains_winner(scene: Scene) -> None:
    scene.finish()
    scene.relayer.responses["teams"] = TEAMS
    async with scene.open() as site:
        page = await read(site, ENTRIES, "&lt;b&gt;LightGBM", "Ben Ode", "RMSE", "badge won")
        board = await read(site, PAGE, "Ben Ode", ENTRIES)
        paths = ENTRIES, f"/projects/1/entries/0x{BO.hex()}"
        own, other = [json.loads((await site.ask(f"/v1{path}"))[2])["items"] for path in paths]
        assert (await site.ask("/projects/1/entries/ada"))[0] == 400
    assert [(one["note"][:3], one["public_score"], one["test_score"], one["status"]) for one in own] == [
        ("", None, None, "not counted"),
        ("WWW", -450_000, None, "not counted"),
        ("<b>", -400_000, 700_000, "won"),
    ]
    assert {(one["public_score"], one["status"]) for one in other} == {(None, "registered"), (-300_000, "score only")}
    assert list_rows(page)[-1].startswith("Baseline 0.52")
    assert ">Eve<" not in board


async def test_link_to_code_that_the_winner_did_not_sign_is_not_shown(scene: Scene) -> None:
    scene.finish()
    forged = build_ranking_row(ADA, 1, Evidence.CHECKED, replace(sign_code(KEYS[1], 1, CODE), account=ADA))
    scene.relayer.responses[RANKING] = Ranking(0, True, (forged, build_ranking_row(CY, 1, Evidence.SELF_REPORTED)))
    async with scene.open() as site:
        assert CODE not in await read(site, PAGE, "self-reported", "The winner has not delivered its code")


async def test_copies_outlast_garbage_an_outage_and_a_restart_beside_a_hanging_relayer(scene: Scene) -> None:
    scene.finish()
    async with scene.open() as site:
        before = list_rows(await read(site, PAGE, "Ada", "self-reported", "RMSE", CODE))
        scene.relayer.responses |= {
            BOARD: b'{"rows": 1}',
            RANKING: b"<html>",
            "names": Names((sign_name(KEYS[0], "Al"),)),
        }
        await read(site, PAGE, ">Al<")
        scene.relayer.is_down = True
        during = list_rows(await read(site, PAGE, "A relayer does not respond"))
    scene.relayer.hangs = True
    async with scene.open() as site:
        await within(scene.relayer.hanging.wait())
        after = list_rows(await read(site, PAGE, CODE))
    assert after == during == [re.sub(" (Bo|Cy)", "", row).replace("Ada", "Al") for row in before]


async def test_steps_are_free_only_while_a_relayer_offers_that(scene: Scene) -> None:
    async with scene.open() as site:
        free = strip(await read(site, "/projects/1", "You need no wallet and no ETH", "Deliver your code"))
        policy = (await site.ask("/projects/1/enter"))[1]["Content-Security-Policy"]
        del scene.relayer.responses["projects/1"]
        paid = strip(await read(site, "/projects/1", "which costs only gas"))
    steps = r"project pull 1.*submission submit 1 predictions\.csv.*submission resume.*account withdraw.*deliver 1 URL"
    assert all(re.search(steps, page) and "buys predictions and a promise" in page for page in (free, paid))
    assert ("--to ADDRESS" in free, "--to ADDRESS" in paid) == (True, False)
    assert re.findall(r"[^.]*relayer[^.]*", paid) == [" It needs ETH only if no relayer pays for you"]
    assert not re.search("train.py|ONNX", free)
    assert scene.relayer.url in policy


async def test_data_tab_shows_the_owners_files_and_never_the_dummy_rows(scene: Scene) -> None:
    async with scene.open() as site:
        await read(site, "/projects/1", "Deliver your code")
        page = strip(await read(site, "/projects/1/data", "audio/1.wav"))
        assert (await site.ask("/projects/1/files/sample_submission.csv"))[2] == SAMPLE
        assert (await site.ask("/projects/1/files/champion.onnx"))[0] == 404
    assert "train.csv The first rows id <b>note 1 é" in page
    assert "sample_submission.csv The first rows id y 7 0 9 0" in page
    assert f"https://data.example/big.zip {'ab' * 32}" in page
    assert "data.safetensors" not in page


@pytest.mark.parametrize("is_over", [False, True])
async def test_no_page_calls_predictions_a_model(scene: Scene, is_over: bool) -> None:
    tabs = ["data", "leaderboard", "leaderboard/public", "rules", "updates", "enter", "manage", "brief", "claims"]
    tabs += ["submissions", "submissions/0"]
    if is_over:
        scene.finish()
        tabs += ["submissions/1", "submissions/2"]
    accounts = [f"/accounts/0x{one.hex()}" for one in (ADA, BO, OWNER)]
    async with scene.open() as site:
        await read(site, PAGE, "RMSE", CODE if is_over else "files</small>")
        await read(site, "/projects/1/data", "audio/1.wav")
        for path in ("/projects/1", ENTRIES, *accounts, *(f"/projects/1/{tab}" for tab in tabs)):
            page = await read(site, path, "Churn")
            assert find_model_words(strip(page.partition("<main")[2])) == [], path


@pytest.mark.slow
@pytest.mark.parametrize("width", [360, 1_280])
@pytest.mark.parametrize("is_over", [False, True])
async def test_pages_fit_the_screen_and_are_accessible(scene: Scene, width: int, is_over: bool) -> None:
    """Screenshots are saved in the test's temporary folder."""
    names = ("Ada Lovelace", "W" * 32, "Søren 数据科学家")
    scene.relayer.responses["names"] = Names(tuple(map(sign_name, KEYS, names, strict=False)))
    scene.relayer.responses["teams"] = TEAMS
    if is_over:
        scene.finish()
    async with scene.open() as site, open_tab(viewport={"width": width, "height": 900}) as tab:
        await read(site, PAGE, "Ada", "RMSE", CODE if is_over else "files</small>")
        await read(site, "/projects/1/data", "audio/1.wav")
        tabs = ("", "/data", "/leaderboard", "/leaderboard/public", "/rules", "/enter", "/submissions/0", "/manage")
        for path in ("/", "/models", ENTRIES, f"/accounts/0x{BO.hex()}", *(f"/projects/1{one}" for one in tabs)):
            await tab.goto(site.url + path)
            await tab.screenshot(path=scene.folder / f"page{path.replace('/', '-')[:40]}.png", full_page=True)
            assert await tab.evaluate("document.documentElement.scrollWidth") <= width, path
            overflows = (
                "[...document.querySelectorAll('.board')].some((one) => one.offsetWidth > one.parentNode.clientWidth)"
            )
            assert not await tab.evaluate(overflows), path
            assert await list_violations(tab) == [], path
        assert await list_errors(tab) == []


@pytest.mark.slow
async def test_public_leaderboard_invents_neither_digits_nor_a_count_of_uploads(scene: Scene) -> None:
    rows = (build_board_row(ADA, -2_500), build_board_row(BO, -290_000))
    scene.relayer.responses[BOARD] = Board(1_024, False, rows, Baseline(-290_000, 10_000))
    async with scene.open() as site, open_tab() as tab:
        await read(site, PAGE, "0.0025")
        await tab.goto(site.url + PAGE)
        for account, cells in {ADA: ["0.0025", "3"], BO: ["0.29", "3"], CY: ["–", "–"]}.items():
            row = tab.locator(f'tr[data-entrant="0x{account.hex()}"] td.number')
            assert (await row.all_inner_texts())[0:4:3] == cells
