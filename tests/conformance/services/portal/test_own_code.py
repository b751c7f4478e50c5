"""HTTP tests for the pages of a continuous project with its owner's own code and metric."""

import json
from dataclasses import replace

from tests.kit.portal.market import MarketChain, enter, publish
from tests.kit.portal.site import open_site
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.formats.versions import GOAL_DECLARATION
from zarathustra.store.memory import MemoryStore

ETH = 10**18
EVALUATOR = b"""
LOSS_RANGE = 4.0
def evaluate(model, rng): ...
ZARATHUSTRA_SCORE = {"name": "energy", "best": -1.5, "scale": 0.1}
"""


async def add_metadata(store, title, source, **more):
    links = {"model.py": f"ipfs://{await store.add(source.encode())}"}
    return await store.add(json.dumps({"format": "metadata/1", "title": title, "links": links, **more}).encode())


async def test_pages_show_the_owners_metric_the_real_reward_and_the_published_source(tmp_path):
    chain, store = MarketChain(), MemoryStore()
    terms = {"reward_rule": RewardRule.LINEAR, "max_reward": 2 * ETH, "pool": 9 * ETH, "reward_rate": ETH // 10**6}
    metadata = await add_metadata(store, "First", "class Net: ...  # <script>\u202e")
    chain.mine(*publish(1, metadata_cid=metadata, evaluator_cid=await store.add(EVALUATOR), **terms))
    chain.mine(*enter(1, 1, Outcome.IMPROVED, -29_000))
    chain.mine([events.MetadataChanged(1, await add_metadata(store, "Edited", "swapped"))])
    async with open_site(tmp_path, chain, store=store) as site:
        for text in ("Edited", "def evaluate", r"class Net: ...  # &lt;script&gt;\u202e", "energy of −1.210"):
            await site.wait_for("/projects/1", text)
        project = json.loads((await site.ask("/v1/projects/1"))[2])
        assert (project["champion_value"], project["reward"]) == (-1.21, str(29 * ETH // 1000))
        for path in ("/", *(f"/projects/1{tab}" for tab in ("", "/rules", "/enter", "/brief.md", "/champion.svg"))):
            page = (await site.ask(path))[2].decode().replace("\xa0", " ")
            assert "0.029 ETH" in page, path
            assert "up to 2 ETH" not in page, path
        assert (await site.ask("/projects/1/files/model.py"))[2].startswith(b"class Net")


async def test_pages_warn_of_a_collapsed_champion_and_serve_only_champions_weights(tmp_path):
    def meet(blocks, champion_score):
        return [
            [replace(fact, champion_score=champion_score) if hasattr(fact, "outcome") else fact for fact in facts]
            for facts in blocks
        ]

    chain, store = MarketChain(), MemoryStore()
    evaluator = await store.add(f"{GOAL_DECLARATION}\ndef evaluate(model, rng): ...\n".encode())
    models = [b"baseline", b"sound", b"fragile", b"loser"]
    cids = [await store.add(model) for model in models]
    for project, later_score in ((1, -3_000_000), (2, 590_000)):
        chain.mine(*publish(project, evaluator_cid=evaluator, parameters_cid=cids[0]))
        chain.mine(*enter(project, 1, Outcome.IMPROVED, 600_000, parameters_cid=cids[1]))
        chain.mine(*meet(enter(project, 2, Outcome.IMPROVED, 610_000, parameters_cid=cids[2]), 600_000))
        chain.mine(*meet(enter(project, 3, Outcome.NOT_IMPROVED, 0, parameters_cid=cids[3]), later_score))
    async with open_site(tmp_path, chain, store=store) as site:
        for path in ("/projects/1", "/projects/1/manage", "/projects/1/submissions/2"):
            await site.wait_for(path, "project pull 1 --champion 1")
        await site.wait_for("/projects/2", "/submissions/1/model.safetensors")
        assert b"collapsed" not in (await site.ask("/projects/2"))[2]
        *served, refused = [await site.ask(f"/projects/1/submissions/{index}/model.safetensors") for index in range(4)]
        assert ([body for *_, body in served], refused[0]) == (models[:3], 404)


async def test_stopped_project_asks_for_a_top_up_and_links_only_its_owners_successor(tmp_path):
    chain, store = MarketChain(), MemoryStore()
    source = f"{GOAL_DECLARATION}\ndef evaluate(model, rng): ...\n"
    terms = {"max_reward": ETH, "pool": ETH, "evaluator_cid": await store.add(source.encode())}
    chain.mine(*publish(1, metadata_cid=await add_metadata(store, "First", "\f# coding: raw_unicode_escape"), **terms))
    chain.mine(*enter(1, 1, Outcome.IMPROVED, -29_000))
    chain.mine(*publish(2, metadata_cid=await add_metadata(store, "Second", "", predecessor=1), **terms))
    foreign = publish(3, metadata_cid=await add_metadata(store, "Foreign", "", predecessor=1), **terms)
    chain.mine(
        *([replace(fact, owner=b"\7" * 20) if hasattr(fact, "owner") else fact for fact in facts] for facts in foreign)
    )
    chain.mine(*publish(4, metadata_cid=await add_metadata(store, "First", "", predecessor=2), **terms))
    chain.mine(*publish(5, metadata_cid=await add_metadata(store, "Unrelated", "", predecessor=3), **terms))
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/projects/3", "Foreign")
        for text in (">First<", ">First (project 4)<", "Unrelated"):
            await site.wait_for("/projects", text)
        await site.wait_for("/projects/1", 'Its newest successor is <a href="/projects/4"')
        await site.wait_for("/projects/2", 'continues <a href="/projects/1"')
        for text in ("out of funds", "goal reached", "the pool cannot pay", "instead of UTF-8", 'href="/projects/2"'):
            await site.wait_for("/projects/1", text)
        assert b"Foreign" not in (await site.ask("/projects/1"))[2]
        assert b'href="/projects/1"' not in (await site.ask("/projects/3"))[2]
        manage = (await site.ask("/projects/1/manage"))[2].decode()
        assert ("A top-up continues it" in manage, "--after 4" in manage) == (True, True)
        assert "Nothing more can be won" not in manage
