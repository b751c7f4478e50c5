"""Tests of announcements and write-ups, from the SDK through the chain and a relayer."""

import json
from dataclasses import replace

import pytest

from services.relayer.announcements import MAX_PER_DAY
from tests.kit.chain.competition import BEST, GOOD
from tests.kit.posts import MARKUP
from tests.kit.relayer import fetch_balance, register_all, run_relayer, win_prize
from tests.kit.runbooks import create_denylist
from zarathustra.chain.calls import fetch_head
from zarathustra.core.errors import Invalid
from zarathustra.relaying.write_ups import put_write_up
from zarathustra.sdk.competitions.write_ups import attach_write_up, fetch_write_up
from zarathustra.sdk.projects.listing import fetch_listing
from zarathustra.sdk.projects.updates import fetch_updates
from zarathustra.sdk.publishing.announcements import link_forum, post_announcement
from zarathustra.sdk.publishing.owner import change_metadata
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DAY, FORUM = 86_400, "https://forum.example/1"


async def test_updates_are_dated_by_the_chain_and_outlast_a_new_description(contest):
    owner, published = contest.owner, json.loads(contest.artefacts.metadata)
    with pytest.raises(Invalid, match="only the account that published the project"):
        await post_announcement(contest.entrant(0), 1, "Mine")
    with pytest.raises(Invalid, match="starts with https"):
        await link_forum(owner, 1, "javascript:alert(1)")
    assert [await post_announcement(owner, 1, "One\r\nTwo") is None for _ in range(2)] == [False, True]
    posted_at = (await fetch_head(contest.market.rpc)).timestamp_s
    await contest.warp(posted_at + 100)
    await link_forum(owner, 1, FORUM)
    await change_metadata(owner, 1, json.dumps(published | {"title": "New"}).encode())

    posted, linked, edited = await fetch_updates(contest.reader, 1)
    assert (posted.time, posted.edits) == (posted_at, ())
    assert repr(posted).endswith("announcement\n  | One\n  | Two")
    assert repr(linked).endswith(f"UTC  edited the links\n  + forum: {FORUM}")
    assert (edited.announcement, [one.added for one in edited.edits]) == ("", ["New"])
    listing = await fetch_listing(contest.reader, 1)
    assert (listing.announcement, listing.updated_at) == ("One\nTwo", edited.time)
    latest = json.loads(await contest.market.artefacts.fetch(linked.metadata_cid, max_bytes=1 << 14))
    assert latest.keys() - published.keys() <= {"links", "countsBest"}  # publishing adds the rule for entries


async def test_subscribers_get_each_announcement_once_up_to_a_daily_limit(contest):
    denylist, texts = create_denylist(contest.folder), [MARKUP, *map(str, range(MAX_PER_DAY))]
    denylist.write_text(f"file {compute_cid(b'Listed')}")
    async with run_relayer(contest, denylist_file=denylist) as running:
        subscriber, other = await register_all(running, contest, (BEST, GOOD))
        running.subscribe(subscriber)
        await contest.warp(((await fetch_head(contest.market.rpc)).timestamp_s // DAY + 1) * DAY)
        for text in ("Listed", texts[0]):
            await post_announcement(contest.owner, 1, text)
        await link_forum(contest.owner, 1, FORUM)
        await running.work()
    for text in texts[1:]:
        await post_announcement(contest.owner, 1, text)
    async with run_relayer(contest, denylist_file=denylist) as running:
        await running.work()
        sent = running.list_messages(subscriber.address).values()
        assert sorted(one["announcement"] for one in sent) == sorted(texts[:MAX_PER_DAY])
        assert not any(set("<*@") & set(one["text"]) for one in sent)
        assert running.list_messages(other.address) == {}


async def test_only_the_winner_attaches_a_write_up_and_needs_no_eth(contest):
    denylist, keys = create_denylist(contest.folder), [EcdsaSecretKey.from_int(number) for number in (71, 72)]
    async with run_relayer(contest, denylist_file=denylist) as running:
        winner, loser = await register_all(running, contest, (BEST, GOOD), keys)
        reader = replace(contest.reader, network=replace(contest.reader.network, relayers=(running.url,)))
        client = replace(contest.open_client(keys[0]), reader=reader, sign=winner.account.sign)
        with pytest.raises(Invalid, match="once a competition has a winner"):
            await put_write_up(winner.account, 1, "Early")
        await win_prize(running, contest, winner)
        for account, error in (
            (loser.account, "only the winner"),
            (replace(winner.account, sign=loser.account.sign), "did not sign"),
        ):
            with pytest.raises(Invalid, match=error):
                await put_write_up(account, 1, "Mine")
        for text in ("é" * 10_000, "", MARKUP):
            assert await attach_write_up(client, 1, text) == [running.url]
            assert await fetch_write_up(reader, 1) == text
        assert await fetch_balance(contest, winner.address) == 0
        denylist.write_text(f"file {compute_cid(MARKUP.encode())}")
        assert await fetch_write_up(reader, 1) == ""
        running.relayer.context.database.write("UPDATE write_ups SET text = 'Forged'")
        assert await fetch_write_up(reader, 1) == ""
