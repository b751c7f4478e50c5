"""HTTP tests of the Atom feed."""

import json
from xml.etree import ElementTree

from tests.kit.portal.market import MarketChain, enter, publish
from tests.kit.portal.site import open_site
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.store.memory import MemoryStore

ATOM = {"": "http://www.w3.org/2005/Atom"}
TITLE = '</title><b a="1">R&D</b> &amp; ]]>'


async def read_entries(site):
    status, headers, body = await site.ask("/feed.atom")
    assert (status, headers["Content-Type"]) == (200, "application/atom+xml; charset=utf-8")
    feed = ElementTree.fromstring(body)  # noqa: S314
    entries = feed.findall("entry", ATOM)
    assert all(part.findtext(name, "", ATOM) for part in (feed, *entries) for name in ("id", "title", "updated"))
    return {entry.find("link", ATOM).get("href").removeprefix(site.url): entry for entry in entries}


async def test_feed_announces_projects_and_champions_with_users_text_as_text(tmp_path):
    chain, store = MarketChain(), MemoryStore()
    about = {"format": "metadata/1", "title": TITLE + "\uffff", "description": "a < b\ufffe"}
    async with open_site(tmp_path, chain, store=store) as site:
        assert await read_entries(site) == {}
        chain.mine(*publish(metadata_cid=await store.add(json.dumps(about).encode())))
        chain.mine(*enter(1, 1, Outcome.WORSE, 0), *enter(1, 2, Outcome.IMPROVED, 700_000, contributor=b"\7" * 20))
        site.publish(chain.records)
        await site.wait_for("/feed.atom", "New champion: &lt;")
        win, project = (await read_entries(site)).values()

    assert project.findtext("title[@type='text']", "", ATOM) == f"New project: {TITLE}"
    assert project.findtext("summary[@type='text']", "", ATOM).endswith("a < b")
    assert win.findtext("author/name", "", ATOM) == "0x" + "07" * 20
    assert "from 0.5000 to 0.7000, for a reward of" in win.findtext("summary", "", ATOM)


async def test_feed_leaves_out_overturned_and_reorged_wins(tmp_path):
    chain = MarketChain()
    chain.mine(*publish(), *enter(1, 1, Outcome.IMPROVED, 600_000), *enter(1, 2, Outcome.IMPROVED, 700_000))
    chain.mine([events.RewardReturned(1, 2, 1), events.ChampionRestored(1, 1)], *enter(1, 3, Outcome.IMPROVED, 800_000))
    chain.reorganise(1)
    chain.mine(*publish(2))
    async with open_site(tmp_path, chain) as site:
        await site.wait_for("/feed.atom", "/projects/2")
        assert list(await read_entries(site)) == ["/projects/2", "/projects/1/submissions/1", "/projects/1"]
