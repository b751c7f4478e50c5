"""Tests of announcements, edits and write-ups on the portal."""

import json
import sqlite3
from contextlib import closing
from dataclasses import replace
from html import escape

import pytest

from services.portal.write_ups import parse_write_up
from tests.kit.portal.market import MarketChain, open_task, publish, settle
from tests.kit.portal.relayer import DIGESTS, serve_relayer
from tests.kit.portal.site import open_site
from tests.kit.posts import MARKUP, build_update
from tests.kit.runbooks import create_denylist
from zarathustra.core import events
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import ZERO32
from zarathustra.relaying.codec import encode
from zarathustra.relaying.write_ups import SignedWriteUp
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid

KEY, DEADLINE = EcdsaSecretKey.from_int(7), 1_800_000_000
WINNER = compute_address(KEY)
FIRST = {"format": "metadata/1", "title": "Churn", "licence": "MIT", "description": "Use any data."}
PAGE = "/projects/1/updates"


async def publish_competition() -> tuple[MarketChain, MemoryStore]:
    """Publish a competition whose owner announces something, withholds a version, and then edits its rules."""
    chain, store = MarketChain(), MemoryStore()
    chain.mine(*publish(metadata_cid=await store.add(json.dumps(FIRST).encode())))
    chain.mine([events.CompetitionOpened(1, ZERO32, DEADLINE, DEADLINE), events.GuaranteeOffered(1, 1, 1, DEADLINE)])
    chain.mine([await build_update(store, MARKUP, **FIRST)], [events.MetadataChanged(1, compute_cid(b"withheld"))])
    chain.mine([await build_update(store, MARKUP, description="No <b>outside</b> data.", licence="Mine")])
    return chain, store


def declare_winner(chain: MarketChain) -> None:
    claimed = [events.HoldoutReleased(1, ZERO32, DEADLINE, 60), events.ClaimMade(1, 1, WINNER, ZERO32, 1)]
    entered = [events.SubmissionCommitted(1, 1, WINNER, ZERO32), events.ClaimEntered(1, 1, 1), open_task(1, 1)]
    won = [*settle(1, 1, Outcome.IMPROVED, 700_000), events.ModelImproved(1, 1, 1), events.RewardPaid(1, 1, WINNER, 1)]
    chain.mine(
        claimed, entered, won, [events.ClaimEnded(1, 1, WINNER, outcome=Outcome.IMPROVED, is_winner=True, lost=0)]
    )


def sign_write_up(text: str, time: int, key: EcdsaSecretKey = KEY) -> SignedWriteUp:
    return SignedWriteUp(compute_address(key), text, time, sign_digest(key, DIGESTS.write_up(1, text.encode(), time)))


async def test_updates_are_dated_stay_text_and_can_be_taken_down(tmp_path):
    (chain, store), denylist = await publish_competition(), create_denylist(tmp_path)
    async with open_site(tmp_path, chain, store=store, denylist_file=denylist) as site:
        for text in ("No &lt;b&gt;outside", "Use any data.", "The published ones still apply", escape(MARKUP)):
            await site.wait_for(PAGE, text)
        for text in (escape(MARKUP), "Edited <time", ">forum.example</a>"):
            await site.wait_for("/projects/1", text)
        edited, withheld, posted = json.loads((await site.ask(f"/v1{PAGE}"))[2])["items"]
        assert posted["at"] < withheld["at"] < edited["at"]
        assert (posted["announcement"], withheld["is_available"], edited["announcement"]) == (MARKUP, False, "")
        first = json.loads((await site.ask(f"/v1{PAGE}?limit=1"))[2])
        rest = json.loads((await site.ask(f"/v1{PAGE}?after={first['next']}"))[2])
        assert first["items"] + rest["items"] == [edited, withheld, posted]

        denylist.write_text(f"file {posted['announcement_cid']}")
        await site.wait_for(f"/v1{PAGE}", f'"announcement":"","announcement_cid":"{posted["announcement_cid"]}"')
        for path in ("/projects/1", PAGE):
            assert b"onerror" not in await site.wait_for(path, "outside")


async def test_announcement_in_metadata_that_the_previous_release_cached_is_fetched(tmp_path):
    chain, store = await publish_competition()
    posted = await build_update(store, "Before the upgrade")
    chain.mine([posted])
    with closing(sqlite3.connect(tmp_path / "portal.sqlite")) as old, old:
        old.execute("CREATE TABLE portal7_files (kind TEXT, cid TEXT, document BLOB, preprocessing_cid TEXT)")
        document = await store.fetch(posted.metadata_cid, max_bytes=1 << 14)
        old.execute("INSERT INTO portal7_files VALUES ('metadata', ?, ?, NULL)", (posted.metadata_cid, document))
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for(PAGE, "Before the upgrade")


async def test_latest_write_up_of_any_relayer_is_shown_as_text_until_it_is_taken_down(tmp_path):
    (chain, store), denylist = await publish_competition(), create_denylist(tmp_path)
    declare_winner(chain)
    async with serve_relayer(1) as stale, serve_relayer(1) as current:
        stale.responses["projects/1/write-up"] = sign_write_up("A draft", 1)
        options = {"denylist_file": denylist, "public_relayer_urls": (stale.url, current.url)}
        async with open_site(tmp_path, chain, store=store, **options) as site:
            await site.wait_for("/projects/1", "A draft")
            current.responses["projects/1/write-up"] = final = sign_write_up("<i>Trees</i>", 2)
            await site.wait_for("/projects/1", escape(final.text))
            await site.wait_for("/v1/projects/1/write-up", final.cid)
            denylist.write_text(f"file {final.cid}")
            await site.wait_for("/projects/1", "The winner can attach one")
            await site.wait_for("/v1/projects/1/write-up", "has no write-up")  # cached until the portal polls the list
            assert (await site.ask("/v1/projects/1/write-up"))[0] == 404


def test_relayer_cannot_forge_a_write_up():
    other = EcdsaSecretKey.from_int(8)
    for forged in (replace(sign_write_up("a", 1), text="b"), sign_write_up("a", 1, other), sign_write_up("\u202e", 1)):
        with pytest.raises(Invalid):
            parse_write_up(DIGESTS, 1, f"0x{WINNER.hex()}", encode(forged).encode())
