"""The page of one submission: its verdict, its task, the operators' votes and its history."""

from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Question
from services.portal.pages.collapse import read_collapse
from services.portal.pages.metric import find_metric
from services.portal.pages.server import PageServer
from services.portal.pages.verdict import build_verdict, describe_verdict
from services.portal.projection.history import read_rotated_keys
from services.portal.projection.money import find_lost_bond
from services.portal.projection.reads import queries
from services.portal.projection.reads.accounts import read_credit
from services.portal.projection.reads.fees import GetRelease
from services.portal.projection.reads.leaderboard import read_usages
from services.portal.projection.reads.prize_payments import read_prize_payment
from services.portal.projection.reads.story import read_story
from services.portal.win_notes import read_win_notes
from zarathustra.runtime.denylist import DenylistFile

WIDTHS: Final = {"wide": 760, "narrow": 320}  # of the diagram


def build_routes(
    server: PageServer, denylist: DenylistFile, get_release: GetRelease, *, has_receipts: bool
) -> list[web.RouteDef]:
    async def load_page_values(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        return {**await find_submission(denylist, get_release, connection, asked), "has_receipt": has_receipts}

    return [web.get("/projects/{project}/submissions/{submission}", server.show("submission.html", load_page_values))]


async def find_submission(
    denylist: DenylistFile, get_release: GetRelease, connection: AsyncConnection, asked: Question
) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    story = await read_story(connection, project.project_id, asked.get_number("submission"), get_release)
    one, metric = story.submission, find_metric(project)
    claimed = None if story.claim is None else story.claim.gain
    is_plain = project.measure is not None and project.measure.is_plain_gain
    has_interval = one.index and not one.is_check and not is_plain
    keys = await read_rotated_keys(connection)
    return {
        "project": project,
        "story": story,
        "payment": await read_prize_payment(connection, project) if one.reward_status == "PAID" else None,
        "verdict": describe_verdict(story, project),
        "pictures": {
            name: picture
            for name, width in WIDTHS.items()
            if has_interval
            and (picture := build_verdict(one, project.terms, width=width, claimed=claimed, metric=metric))
        },
        "collapse": await read_collapse(connection, project) if one.index == project.champion_index else None,
        "note": (await read_win_notes(connection, project.project_id, [one], denylist)).get(one.index),
        "is_plain": is_plain,
        "credit": await read_credit(connection, one.contributor, project.token),
        "bound": await queries.read_confidence_bound(connection, one),
        "lost": str(find_lost_bond(one, project.terms, story.claim)),
        "usage": (await read_usages(connection, project, [one])).get(one.index),
        "task": await queries.read_latest_task(connection, one),
        "operators": {f"0x{key.hex()}": f"0x{name.hex()}" for key, name in keys.items()},
    }
