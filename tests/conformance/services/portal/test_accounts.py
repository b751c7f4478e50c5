"""Tests that an account's to-do list shows how to collect its money in every state of a project."""

from pathlib import Path

import msgspec

from services.portal.projection.actions import Action
from services.portal.projection.database import open_database
from services.portal.projection.fold import store_tip
from tests.kit.chain.projects import OWNER
from tests.kit.portal.market import CONTRIBUTOR, SECONDS_PER_BLOCK, MarketChain, enter, publish
from tests.kit.portal.site import open_site
from zarathustra.core import events
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Need
from zarathustra.core.reorgs import Header
from zarathustra.core.types import ZERO32, ZERO_ADDRESS, Address

RIVAL = Address(b"\x0b" * 20)
HEAD, GENESIS_S = 100, 1_000_000
BOND, FEE, ESCROW = "30", "10", "1090"  # the baseline's evaluation cost 10


def commit(project: int, index: int, account: Address = CONTRIBUTOR) -> events.SubmissionCommitted:
    return events.SubmissionCommitted(project, index, account, ZERO32)


def count_down(project: int, until: int) -> events.HeadWaits:
    return events.HeadWaits(project, 1, Need.REVEAL, until)


# Per project: its blocks, the contributor's actions and the owner's actions, each as (kind, `is_due`, amount).
CASES = {
    1: (
        [[commit(1, 1), count_down(1, HEAD + 50), events.ProjectClosed(1)]],
        [("OFFER", True, FEE)],
        [("WITHDRAW_ESCROW", False, ESCROW)],
    ),
    2: ([[commit(2, 1), events.ProjectSuspended(2)]], [("CANCEL", True, BOND)], [("CLOSE", False, ESCROW)]),
    3: (
        [*enter(3, 1, Outcome.IMPROVED, 700_000, reward=600, contributor=RIVAL), [commit(3, 2)]],
        [("CANCEL", True, BOND)],
        [("TOP_UP", True, None), ("CLOSE", True, "480")],
    ),
    4: ([[commit(4, 1), count_down(4, HEAD - 1)]], [("OFFER", True, FEE)], [("EXPIRE", True, None)]),
    5: (
        [[commit(5, 1, RIVAL), commit(5, 2), count_down(5, HEAD - 1)]],
        [("OFFER", True, FEE), ("EXPIRE", True, None)],
        [("EXPIRE", True, None)],
    ),
    6: ([[events.ProjectClosed(6)]], [], [("WITHDRAW_ESCROW", True, ESCROW)]),
    7: ([[events.ProjectClosed(7)], [events.EscrowReturned(7, OWNER, 1_090)]], [], []),
    8: ([], [], []),
}


async def test_account_actions_list_amounts_and_deadlines_for_each_project_state(tmp_path: Path) -> None:
    chain = MarketChain()
    for project, (blocks, _, _) in CASES.items():
        chain.mine(*publish(project), *blocks)
    chain.mine([events.Credited(OWNER, ZERO_ADDRESS, 1_090)])
    async with open_database(f"sqlite:///{tmp_path}/portal.sqlite") as database, database.write() as connection:
        await store_tip(connection, Header(HEAD, ZERO32, ZERO32, GENESIS_S + HEAD * SECONDS_PER_BLOCK))

    async with open_site(tmp_path, chain) as site:
        await site.wait_for(f"/v1/accounts/0x{OWNER.hex()}/actions", '"WITHDRAW"')
        for column, account in ((2, OWNER), (1, CONTRIBUTOR)):
            body = (await site.ask(f"/v1/accounts/0x{account.hex()}/actions"))[2]
            actions = msgspec.json.decode(body, type=list[Action])
            for project, case in CASES.items():
                found = [(one.kind, one.is_due, one.amount) for one in actions if one.project_id == project]
                assert found == case[column], project
            page = (await site.ask(f"/accounts/0x{account.hex()}"))[2].decode()
            assert all(find_control(action) in page for action in actions if action.is_due)

        assert [one.project_id for one in actions[:3]] == [5, 4, 1]  # the earliest deadline comes first
        assert "about 12 Jan 1970, 14:16 UTC" in page  # block 150
        assert f'data-changes-at="{actions[2].date.isoformat()}"' in page
        assert b"<form method" not in await site.wait_for("/projects/8/enter", "You cannot enter from the browser")


def find_control(action) -> str:
    """Return the HTML that starts an action. A top-up needs amounts, so it links to their form."""
    is_top_up = action.kind == "TOP_UP"
    return f"/projects/{action.project_id}/manage#top-up" if is_top_up else f'data-action="{action.kind.lower()}"'
