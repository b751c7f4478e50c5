"""A project's Overview, Rules and Updates tabs."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from aiohttp import web
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Question
from services.portal.derived.runner import MAX_MODEL_BYTES
from services.portal.pages.cap_warnings import read_contributor_warnings
from services.portal.pages.collapse import read_collapse
from services.portal.pages.description import read_description, write_description
from services.portal.pages.markdown import render_markdown
from services.portal.pages.metric import find_metric
from services.portal.pages.plot import Plot, build_plot
from services.portal.pages.server import PageServer
from services.portal.projection.reads import queries
from services.portal.projection.reads.clock import read_clock
from services.portal.projection.reads.leaderboard import count_entrants, read_usages
from services.portal.projection.reads.owners import read_owner_record
from services.portal.projection.reads.prize_payments import read_prize_payment
from services.portal.projection.reads.queries import Part
from services.portal.projection.reads.standings import read_revoked
from services.portal.projection.reads.successors import list_predecessors, list_successors
from services.portal.projection.reads.updates import list_updates
from services.portal.schemas import Project, Submission, Terms, WriteUp
from services.portal.sources import read_sources
from services.portal.win_notes import read_win_notes
from services.portal.write_ups import read_write_up
from zarathustra.chain.port import Deployment
from zarathustra.core.offers import describe_wins_left
from zarathustra.core.rewards import compute_min_reward
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata_changes import TERMS_STAY
from zarathustra.formats.source_checks import check_encoding
from zarathustra.formats.versions import has_packages
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.starter_kit.first_submission import choose_extras

PODIUM: Final = Part(limit=3)
MAX_WINS: Final = 25  # as many as have a dot in the plot
SIZES: Final = {"wide": (760, 280), "narrow": (320, 250)}  # two plots, because labels must not shrink on a phone
DOTS: Final = Part(limit=50)  # the latest submissions in the plot
SMALLEST_WEIGHT_BYTES: Final = 2  # float16


@dataclass(frozen=True)
class RewardRange:
    """A continuous project's minimum and maximum reward. A proven gain of `full_gain` earns the maximum."""

    least: str
    most: str
    full_gain: int


def build_routes(server: PageServer, deployment: Deployment, denylist: DenylistFile) -> list[web.RouteDef]:
    return [
        web.get("/projects/{project}", server.show("project.html", partial(find_overview, denylist))),
        web.get("/projects/{project}/updates", server.show("updates.html", find_updates, has_parts=True)),
        web.get("/projects/{project}/rules", server.show("rules.html", partial(find_rules, deployment))),
    ]


async def find_overview(denylist: DenylistFile, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    form = await queries.read_parameters_form(connection, project.project_id)
    champions = await queries.list_champions(connection, project.project_id)
    model = (await read_usages(connection, project, champions[-1:])).get(project.champion_index or 0)
    revoked = await read_revoked(connection, project.project_id)
    sources = {} if project.competition else await read_sources(connection, project, denylist)
    size = model.size if model else form.parameters * SMALLEST_WEIGHT_BYTES if form else 0
    wins = [one for one in champions if one.reward][-MAX_WINS:]
    predecessors = [] if project.competition else await list_predecessors(connection, project)
    converts_torch = project.ceilings is not None or form is None or form.is_state_dict
    return {
        "project": project,
        "form": form,
        "has_base": await queries.has_base(connection, project),
        "problem": render_markdown(await queries.read_problem(connection, project)),
        "model": model,
        "payment": await read_prize_payment(connection, project),
        "updates": (await list_updates(connection, project, Part())).items,
        "write_up": await read_write_up(connection, project, denylist),
        "cap_warnings": await read_contributor_warnings(connection, project),
        "standard_error": await queries.read_baseline_error(connection, project.project_id),
        "sources": sources,
        "has_packages": has_packages(sources.get("evaluator.py", "").encode()),
        "source_warnings": [warning for name, text in sources.items() for warning in check_encoding(name, text)],
        "predecessors": predecessors,
        "successors": [] if project.competition else await list_successors(connection, project),
        "earlier_notes": await _read_earlier_notes(connection, predecessors, denylist),
        "is_exportable": size <= MAX_MODEL_BYTES and not project.base_model,
        "description": await asyncio.to_thread(render_markdown, write_description(read_description(project))),
        "rewards": compute_reward_range(project.terms),
        "entrants": await count_entrants(connection, project.project_id) - len(revoked)
        if project.competition
        else None,
        "record": await read_owner_record(connection, project.owner) if project.competition else None,
        "leaders": (await queries.list_leaders(connection, project, PODIUM, has_copies=False)).items,
        "plots": await _build_plots(connection, project, champions),
        "collapse": await read_collapse(connection, project),
        "wins": wins,
        "notes": await read_win_notes(connection, project.project_id, wins, denylist),
        "wins_left": describe_wins_left(project.winners_at_max_reward, project.winners),
        "extras": choose_extras(project.measure, converts_torch=converts_torch),
    }


async def _read_earlier_notes(
    connection: AsyncConnection, predecessors: Sequence[Project], denylist: DenylistFile
) -> list[tuple[int, int, WriteUp]]:
    """Return the latest notes of a project's predecessors, each with its project and submission, newest first."""
    found = []
    for earlier in predecessors:
        champions = await queries.list_champions(connection, earlier.project_id)
        notes = await read_win_notes(connection, earlier.project_id, champions, denylist)
        found += [(earlier.project_id, index, notes[index]) for index in sorted(notes, reverse=True)]
    return found[:MAX_WINS]


async def _build_plots(
    connection: AsyncConnection, project: Project, champions: Sequence[Submission]
) -> dict[str, Plot]:
    """Lay out the plot of scores over time in each size. A competition has only one winner, and gets no plot."""
    if project.competition or not project.submission_count:
        return {}
    recent = await queries.list_submissions(connection, project.project_id, DOTS)
    others = [one for one in recent.items if one.reward_status != "RETURNED"]
    until = None if project.obstacle else (await read_clock(connection)).block_at
    options: dict[str, Any] = {
        "to_beat": None if project.obstacle else project.score_to_beat,
        "metric": find_metric(project),
    }
    return {
        name: plot
        for name, (width, height) in SIZES.items()
        if (plot := build_plot(champions, others, until or project.created_at, width=width, height=height, **options))
    }


async def find_updates(connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    return {
        "project": project,
        "updates": await list_updates(connection, project, asked.part),
        "terms_stay": TERMS_STAY,
    }


async def find_rules(deployment: Deployment, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
    project = await queries.find_project(connection, asked.get_number("project"))
    return {
        "project": project,
        "form": await queries.read_parameters_form(connection, project.project_id),
        "rewards": compute_reward_range(project.terms),
        "release": deployment.get_release(ProjectId(project.project_id)),
    }


def compute_reward_range(terms: Terms) -> RewardRange:
    """Return the reward for the smallest improvement that wins, and the maximum reward."""
    most, rate = int(terms.max_reward), int(terms.reward_rate)
    least = compute_min_reward(terms.rewards)
    if least == most:
        return RewardRange(terms.max_reward, terms.max_reward, terms.min_gain)
    return RewardRange(str(least), terms.max_reward, -(-most // max(rate, 1)))
