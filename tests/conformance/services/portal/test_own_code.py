"""HTTP tests for the pages of a continuous project with its owner's own code and metric."""

import json

from tests.kit.portal.market import MarketChain, enter, publish
from tests.kit.portal.site import open_site
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.store.memory import MemoryStore

ETH = 10**18
EVALUATOR = b"""
LOSS_RANGE = 4.0
def evaluate(model, rng): ...
ZARATHUSTRA_SCORE = {"name": "energy", "best": -1.5, "scale": 0.1}
"""


async def add_metadata(store, title, source):
    links = {"model.py": f"ipfs://{await store.add(source.encode())}"}
    return await store.add(json.dumps({"format": "metadata/1", "title": title, "links": links}).encode())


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
