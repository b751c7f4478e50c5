"""A project's step-by-step brief, which the portal serves as Markdown and as a page."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from aiohttp import web
from markupsafe import Markup
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Question
from services.portal.client_wheel import WHEEL_PATH
from services.portal.pages.formatting import describe_promise, invite
from services.portal.pages.goal import find_goal
from services.portal.pages.markdown import render_document
from services.portal.pages.metric import find_metric
from services.portal.pages.server import PageServer
from services.portal.projection.prizes import build_prize
from services.portal.projection.reads import queries
from services.portal.projection.reads.clock import ChainClock, read_clock
from services.portal.relayers import Relayers
from services.portal.schemas import Competition, DataSource, ParametersForm, Project
from services.portal.tokens import COIN, format_token_amount
from zarathustra.chain.port import Deployment
from zarathustra.core.competition import Periods
from zarathustra.core.project import RewardRule
from zarathustra.core.types import ProjectId
from zarathustra.formats.entry_traits import PREDICTIONS
from zarathustra.kinds.predictions import description as predictions
from zarathustra.kinds.registry import find_guide
from zarathustra.starter_kit.brief import Brief, write_brief


@dataclass(frozen=True)
class Briefs:
    """Writes the briefs of one network's projects. `periods` is None if the portal has no deployment record."""

    deployment: Deployment
    periods: Periods | None
    software_url: str
    has_network_file: bool
    relayers: Relayers
    is_private: bool = False

    def build_routes(self, server: PageServer) -> list[web.RouteDef]:
        return [web.get("/projects/{project}/brief", server.show("brief.html", self._load_page))]

    async def prepare(self, connection: AsyncConnection, project: Project) -> Callable[[str], bytes]:
        """Return a function from the portal's URL to a project's brief, as Markdown."""
        form, clock = await queries.read_parameters_form(connection, project.project_id), await read_clock(connection)
        return partial(self._write, project, form=form, clock=clock)

    def _write(self, project: Project, portal_url: str, *, form: ParametersForm | None, clock: ChainClock) -> bytes:
        terms, about, metric = project.terms, project.about, find_metric(project)
        brief = Brief(
            project_id=ProjectId(project.project_id),
            invitation=invite(project),
            title=about.title if about else f"Project {project.project_id}",
            description=about.description if about else "",
            measure=project.measure,
            champion_score=metric.score(project.champion_score),
            min_gain=metric.gain(terms.min_gain),
            worse_tolerance=metric.shortfall(terms.worse_tolerance),
            rounds=terms.rounds,
            is_fixed_reward=terms.reward_rule == RewardRule.FIXED.name,
            cap=goal.cap if (goal := find_goal(project)) else "",
            bond=format_token_amount(terms.bond, project.token, project.unit),
            fee=format_token_amount(terms.fee, project.token, project.unit),
            owner_pays_misses=terms.owner_pays_misses,
            open_until=project.open_until,
            dispute_blocks=terms.dispute_blocks,
            portal_url=portal_url if self.has_network_file else "",
            is_gated=project.test_data is DataSource.GATE,
            is_sealed=project.is_sealed(self.deployment.get_release(ProjectId(project.project_id))),
            has_winner=bool(project.champion_index),
            ceilings=project.ceilings,
            licence=about.licence if about else "",
            token_address="" if project.token == COIN else project.token,
            wheel_url=portal_url + WHEEL_PATH,
            is_private=self.is_private,
            chain_id=self.deployment.chain_id,
            has_own_module=form is not None and form.is_state_dict,
            base_model=form.base_model if form else "",
            max_rank=form.max_rank if form else 0,
            inputs=form.inputs if form else {},
            outputs=form.outputs if form else {},
            block_seconds=clock.block_seconds,
            closes_at=clock.estimate(project.open_until),
        )
        return write_brief(self._add_competition(brief, project, project.competition) if project.competition else brief)

    def _add_competition(self, brief: Brief, project: Project, competition: Competition) -> Brief:
        return replace(
            brief,
            deadline=int(competition.deadline.timestamp()) if competition.deadline else 0,
            periods=self.periods if competition.deadline else None,
            prize=build_prize(project, competition),
            promise=describe_promise(project, self.deployment.get_release(brief.project_id)),
            has_check=competition.has_check,
            has_relayer=bool(self.relayers.find_free_entry(project)),
            has_release_key=bool(project.about and project.about.release_key),
            counts_best=bool(project.about and project.about.counts_best),
            released_by=project.about.released_by if project.about else "",
            host_grades=project.is_graded_by_host,
            deadline_margin=self.relayers.get_deadline_margin(project),
            dataset=project.about.dataset if project.about else brief.dataset,
            slots=competition.slots,
            predictions=_describe_predictions(project),
            guide=find_guide(project.data_files.attachments if project.data_files else ()),
        )

    async def _load_page(self, connection: AsyncConnection, asked: Question) -> dict[str, Any]:
        project = await queries.find_project(connection, asked.get_number("project"))
        write = await self.prepare(connection, project)

        def render(portal_url: str) -> Markup:
            return render_document(write(portal_url).decode())

        return {"project": project, "render_brief": render}


def _describe_predictions(project: Project) -> str:
    """Say how to make an entry in a competition on predictions; empty for any other project."""
    if project.data_files is None or project.entry is not PREDICTIONS:
        return ""
    elsewhere = "\nThe host keeps more data elsewhere. The folder's `brief.md` has the links and their hashes.\n"
    return predictions.FOLDER.format(
        data=predictions.DATA_FOLDER,
        predictions=PREDICTIONS.file,
        columns="the ids and columns of sample_submission.csv",
        links=elsewhere if project.data_files.links else "",
    )
