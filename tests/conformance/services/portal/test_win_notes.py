"""Tests of winners' notes, and of a newcomer's steps, on a continuous project's pages."""

from dataclasses import replace
from html import escape

from tests.conformance.services.portal.test_goal import build_market, read, with_losses
from tests.conformance.services.portal.test_own_code import add_metadata
from tests.kit.goals import ETH
from tests.kit.portal.market import enter, publish
from tests.kit.portal.relayer import DIGESTS, serve_relayer, sign_name
from tests.kit.portal.site import open_site
from tests.kit.posts import MARKUP
from tests.kit.runbooks import create_denylist
from tests.kit.waiting import until
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.relaying.responses import Names
from zarathustra.relaying.win_notes import WinNote, WinNotes
from zarathustra.relaying.write_ups import SignedWriteUp
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey

ADA, OTHER = map(EcdsaSecretKey.from_int, (7, 8))
PAGES = ("/projects/1", "/projects/1/submissions/7", "/feed.atom")
LINK = '<a href="https://data.example" dir="ltr" rel="nofollow noopener noreferrer ugc">https://data.example</a>'
MARKUP_ON_PAGE = escape(MARKUP).replace("https://data.example", LINK)


def sign_note(index, text, time=1, key=ADA):
    signature = sign_digest(key, DIGESTS.win_note(1, index, text.encode(), time))
    return WinNote(index, SignedWriteUp(compute_address(key), text, time, signature))


def serve_notes(relayer, *notes):
    relayer.responses["relayer"] = replace(relayer.responses["relayer"], noted_projects=(1,))
    relayer.responses |= {"names": Names((sign_name(ADA, "Ada"),)), "projects/1/win-notes": WinNotes(notes)}


async def build_win():
    """Return a project in which Ada's submission 7 has a withheld reward."""
    chain, store = await build_market()
    win = with_losses(enter(1, 7, Outcome.IMPROVED, 0, contributor=compute_address(ADA)), 0.05, 0.02, 600_000)
    win[-1][-1] = events.RewardWithheld(1, 7, ETH // 2 - 4 * (ETH // 11), 10**6)
    chain.mine(*win)
    return chain, store


async def wait_until_gone(site, text):
    async def is_gone():
        pages = [await read(site, path) for path in PAGES]
        return not any(text in page for page in pages)

    await until(is_gone)


async def test_only_a_standing_winners_own_note_is_shown_and_stays_text(tmp_path):
    (chain, store), denylist, note = await build_win(), create_denylist(tmp_path), sign_note(7, MARKUP, 2)
    forged = sign_note(7, "Forged", 3, OTHER), replace(sign_note(4, "Forged", 3), index=7), sign_note(4, "Forged")
    async with (
        serve_relayer() as relayer,
        open_site(tmp_path, chain, store=store, denylist_file=denylist, public_relayer_urls=(relayer.url,)) as site,
    ):
        serve_notes(relayer, note, sign_note(7, "Draft"), *forged)
        for path in PAGES:
            await site.wait_for(path, "Ada")
            shown = escape(MARKUP) if path == "/feed.atom" else MARKUP_ON_PAGE
            assert b"Forged" not in await site.wait_for(path, shown)
        assert "onerror" not in await read(site, "/projects/1/brief.md")
        denylist.write_text(f"file {note.write_up.cid}")
        await wait_until_gone(site, "onerror")
        assert "Draft" not in await read(site, PAGES[0])

        serve_notes(relayer, sign_note(7, "Muon\nhttps://example.org/code", 4))
        await site.wait_for(PAGES[0], "Muon")
        for path in PAGES[:2]:
            assert b'Muon\n<a href="https://example.org/code"' in await site.wait_for(path, "Muon")
        known = len(chain.records)
        chain.mine([events.RewardReturned(1, 7, 1)])
        site.publish(chain.records[known:])
        await wait_until_gone(site, "Muon")


async def test_successors_show_the_notes_of_their_predecessors(tmp_path):
    (chain, store), denylist, note = await build_win(), create_denylist(tmp_path), sign_note(7, MARKUP)
    for number in (2, 3):
        chain.mine(*publish(number, metadata_cid=await add_metadata(store, "Next", "", predecessor=number - 1)))
    async with (
        serve_relayer() as relayer,
        open_site(tmp_path, chain, store=store, denylist_file=denylist, public_relayer_urls=(relayer.url,)) as site,
    ):
        serve_notes(relayer, note)
        for path in ("/projects/2", "/projects/3"):
            assert b'href="/projects/1/submissions/7#note"' in await site.wait_for(path, MARKUP_ON_PAGE)
        denylist.write_text(f"file {note.write_up.cid}")
        await wait_until_gone(site, "onerror")
        assert "onerror" not in await read(site, "/projects/3")


async def test_page_and_brief_lead_a_newcomer_and_totals_include_withheld_rewards(tmp_path):
    chain, store = await build_win()
    async with open_site(tmp_path, chain, store=store) as site:
        for path in ("/projects/1", "/projects/1/brief.md"):
            for text in (",solvers] @ ", "config init --network", "account send"):
                assert b"read it without paying" not in await site.wait_for(path, text)
        await site.wait_for("/projects/1/brief.md", "Your model is encrypted")
        header, _, body = (await site.wait_for("/projects/1", "Get started")).partition(b'id="description"')
        assert b'<a href="/projects/1#start">Get started</a>' in header
        assert b'id="start"' in body
        await site.wait_for("/projects/1/manage", "of it is still withheld")
        for path in ("/", "/projects/1/manage"):
            assert "0.5 ETH" in (await read(site, path)).partition("Paid to winners")[2][:100]
