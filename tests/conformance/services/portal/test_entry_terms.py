"""HTTP tests for the terms under which people enter: the licence, the margin, `--pay-to`, invitations and classes."""

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from services.portal.projection.tables import state
from tests.kit.portal.competition import PLAIN_EVALUATOR
from tests.kit.portal.market import CONTRIBUTOR, MarketChain, publish
from tests.kit.portal.relayer import serve_relayer, sign_name
from tests.kit.portal.site import Site, open_site
from tests.kit.scoring.open_models import open_architecture
from tests.kit.wording import find_chain_words
from zarathustra.core import events
from zarathustra.core.competition import Ending
from zarathustra.core.types import ZERO32
from zarathustra.relaying.responses import Names, Offer
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.memory import MemoryStore

DEADLINE = 1_800_000_000
FIRST = {"format": "metadata/1", "title": "First", "licence": "Apache-2.0", "baselineScore": -500_000}
FIRST |= {"releaseKey": "0x" + "ab" * 32}
GRADED = FIRST | {"hostGrades": True}
NAME = sign_name(EcdsaSecretKey.from_int(7), "Ada O.")
EDITED = {"format": "metadata/1", "title": "Second", "licence": "All rights to the host", "baselineScore": -900_000}


@asynccontextmanager
async def open_edited(
    folder: Path,
    *facts: events.Fact,
    prize: int = 10**18,
    first: object = FIRST,
    deadline: int = DEADLINE,
    margin: int = 60,
) -> AsyncIterator[Site]:
    """Serve a competition with a margin, whose owner has replaced the metadata after somebody entered."""
    chain, store = MarketChain(), MemoryStore()
    files = {
        "metadata": json.dumps(first).encode(),
        "evaluator": PLAIN_EVALUATOR,
        "architecture": open_architecture(scale=1),
    }
    cids = {f"{name}_cid": await store.add(content) for name, content in files.items()}
    chain.mine(*publish(**cids, min_gain=2_000, tolerance=0, max_reward=prize, pool=prize))
    chain.mine([events.CompetitionOpened(1, bytes([1]) * 32, deadline, deadline)])
    chain.mine(
        [events.GuaranteeOffered(1, prize // 2, DEADLINE, DEADLINE), events.ModelRegistered(1, CONTRIBUTOR, ZERO32)]
    )
    chain.mine([*facts, events.MetadataChanged(1, await store.add(json.dumps(EDITED).encode()))])
    async with serve_relayer(1) as relayer:
        relayer.responses["projects/1"] = Offer(True, True, False, encrypted_per_account=3)
        relayer.responses["relayer"] = replace(relayer.responses["relayer"], deadline_margin_seconds=margin)
        relayer.responses["names"] = Names((NAME,))
        async with open_site(folder, chain, store=store, public_relayer_urls=(relayer.url,)) as site:
            async with site.database.write() as connection:
                await connection.execute(state.update().values(block_number=10, block_ms=1_000 * (DEADLINE - 86_400)))
            await site.wait_for("/projects/1", "Second")
            yield site


async def test_licence_score_to_beat_and_release_key_stay_as_published(tmp_path: Path) -> None:
    async with open_edited(tmp_path) as site:
        page = (await site.wait_for("/projects/1", "model.safetensors --pay-to WALLET")).decode()
        assert all(text in page for text in ("Apache-2.0", "0.4980", "margin included", "Updated by the host"))
        for path in ("/projects/1/rules", "/projects/1/enter", "/projects/1/brief", "/projects/1/files/metadata.json"):
            assert b"All rights to" not in await site.wait_for(path, "Apache-2.0")
        await site.wait_for("/projects/1/files/published-metadata.json", "First")


async def test_unreadable_first_metadata_does_not_let_the_owner_set_terms_later(tmp_path: Path) -> None:
    async with open_edited(tmp_path, first=[]) as site:
        about = json.loads((await site.ask("/v1/projects/1"))[2])["about"]
        assert (about["licence"], about["baseline_score"]) == ("", None)


async def test_class_is_listed_as_open_and_mentions_no_money(tmp_path: Path) -> None:
    async with open_edited(tmp_path, events.InvitationsRequired(1, 1), prize=0) as site:
        await site.wait_for("/projects/1", 'account join "YOUR_LINK"')
        assert b"Closed to new entries" not in await site.wait_for("/", "1 open")
        await site.wait_for("/v1/offers", '"items":[]')
        for tab in ("", "/rules", "/enter", "/leaderboard", "/updates", "/entries", f"/entries/0x{CONTRIBUTOR.hex()}"):
            page = (await site.wait_for(f"/projects/1{tab}", "Entries are ranked")).decode()
            assert find_chain_words(re.sub(r"(?s)<dialog.*</dialog>|<[^>]*>", " ", page)) == []
            assert not [text for text in ("--pay-to", "your bond", "account withdraw", "Model file") if text in page]
        for path in ("/", "/projects/1/manage", "/projects/1/brief", f"/accounts/0x{CONTRIBUTOR.hex()}"):
            assert b"Score your entry and claim" not in await site.wait_for(path, "Second")


async def test_pages_and_calendar_show_an_extended_deadline(tmp_path: Path) -> None:
    moves = [events.DeadlineExtended(1, *[DEADLINE + days * 86_400] * 3) for days in (1, 2)]
    async with open_edited(tmp_path, *moves, prize=0) as site:
        page = re.sub(r"<[^>]*>", "", (await site.wait_for("/projects/1/updates", "has extended")).decode())
        assert "from 15 Jan 2027, 07:59 UTC to 17 Jan 2027, 07:59 UTC" in page
        await site.wait_for("/projects/1/calendar.ics", "SEQUENCE:172800\r\nDTSTART:20270117")


async def test_rules_say_who_keeps_the_test_set_whatever_the_host_edits(tmp_path: Path) -> None:
    async with open_edited(tmp_path, prize=0, first=FIRST | {"releasedBy": "https://lab.example"}) as site:
        for tab in ("rules", "brief.md"):
            await site.wait_for(f"/projects/1/{tab}", "read the labels and every entry")
        await site.wait_for("/projects/1/manage", "No relayer reports having the test set")


@pytest.mark.parametrize("prize", [0, 10**18])
async def test_every_page_shows_the_last_moment_at_which_relayers_take_an_entry(prize: int, tmp_path: Path) -> None:
    async with open_edited(tmp_path, prize=prize, margin=300) as site:
        for tab in ("", "/rules", "/enter", "/data", "/leaderboard", "/brief", "/brief.md"):
            await site.wait_for(f"/projects/1{tab}", "07:55 UTC")
        await site.wait_for("/projects/1/calendar.ics", "DTSTART:20270115T075500Z")
        await site.wait_for("/v1/projects/1", '"deadline":"2027-01-15T08:00:00Z"')


@pytest.mark.parametrize(("first", "prize", "can_read"), [(GRADED, 0, True), (FIRST, 0, False), (GRADED, 1, False)])
async def test_rules_say_whether_the_host_can_read_entries(
    first: object, prize: int, can_read: bool, tmp_path: Path
) -> None:
    async with open_edited(tmp_path, events.InvitationsRequired(1, 1), prize=prize, first=first) as site:
        for tab in ("rules", "enter", "brief.md"):
            assert (b"the host can read" in await site.wait_for(f"/projects/1/{tab}", "Second")) == can_read, tab


async def test_link_to_a_class_on_models_shows_how_to_install(tmp_path: Path) -> None:
    async with open_edited(tmp_path, events.InvitationsRequired(1, 1), prize=0) as site:
        assert re.search(rb"pip install .*\nzarathustra account join", await site.wait_for("/projects/1/enter", "pip"))


@pytest.mark.parametrize("prize", [0, 10**18])
async def test_chosen_name_appears_in_no_class(prize: int, tmp_path: Path) -> None:
    async with open_edited(tmp_path, events.ModelRegistered(1, NAME.account, ZERO32), prize=prize) as site:
        await site.wait_for("/projects/1", "they use" if prize else "The result uses")
        await site.wait_for(f"/accounts/0x{NAME.account.hex()}", "Ada O.")  # the relayer has been read
        for path in ("/projects/1/leaderboard", "/v1/projects/1/public-leaderboard"):
            assert (b"Ada O." in await site.wait_for(path, NAME.account.hex())) == bool(prize)


@pytest.mark.parametrize(
    "facts",
    [
        [],
        [events.CompetitionEnded(1, Ending.WITHHELD, 0)],
        [events.CheckStarted(1, 1, ZERO32), events.CompetitionEnded(1, Ending.UNCHECKED, 0)],
        [events.ProjectClosed(1)],
    ],
    ids=["waiting", "unreleased", "unchecked", "closed"],
)
async def test_class_that_its_host_grades_ends_normally_without_a_release(
    facts: list[events.Fact], tmp_path: Path
) -> None:
    async with open_edited(tmp_path, *facts, prize=0, first=GRADED, deadline=1) as site:
        project = json.loads(await site.wait_for("/v1/projects/1", "the host grades"))
        assert project["competition"]["ending"] == ("FINISHED" if facts else None)
        tabs = [f"/projects/1{tab}" for tab in ("", "/rules", "/enter", "/leaderboard", "/manage")]
        for path in ("/", "/?text=Second", *tabs):
            page = (await site.wait_for(path, "Second")).decode()
            assert not re.findall(r"withheld|no winner|awaiting test|Test set due|Release the test|<h1>Submit", page), (
                path
            )
        record = (await site.wait_for(f"/v1/accounts/{project['owner']}", "late_releases")).decode()
        assert '"cancelled":0,"withheld":0,"unwon":0,"late_releases":0' in record
        assert f'"ranked":{int(bool(facts))}' in record


@pytest.mark.parametrize(("first", "deadline", "ending"), [(FIRST, 1, "WITHHELD"), (GRADED, DEADLINE, "CANCELLED")])
async def test_earlier_or_cancelled_class_keeps_its_ending(
    first: object, deadline: int, ending: str, tmp_path: Path
) -> None:
    async with open_edited(tmp_path, events.ProjectClosed(1), prize=0, first=first, deadline=deadline) as site:
        await site.wait_for("/v1/projects/1", f'"ending":"{ending}"')


async def test_class_ends_as_ranked(tmp_path: Path) -> None:
    async with open_edited(
        tmp_path, events.InvitationsRequired(1, 1), events.HoldoutReleased(1, ZERO32, 0, 1), prize=0
    ) as site:
        await site.wait_for("/v1/projects/1", "RANKED")
        await site.wait_for("/projects/1/leaderboard", "This ranking is final")
        owner = json.loads((await site.ask("/v1/projects/1"))[2])["owner"]
        assert b"Had no winner" not in await site.wait_for(f"/accounts/{owner}", "Finished classes")
