"""Tells whether a continuous project takes submissions, why not, and how its owner can continue it."""

from dataclasses import dataclass

from zarathustra.chain import abi
from zarathustra.chain.calls import ViewCall, fetch_view
from zarathustra.chain.deposits import fetch_is_stopped
from zarathustra.core.offers import Offer, build_successor_command
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import ProjectId
from zarathustra.formats.measures import OWN_CODE, Measure
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.lineage import find_newest_successor
from zarathustra.sdk.projects.quotes import fetch_best_offer


@dataclass(frozen=True)
class Availability:
    """A continuous project's state for display. `obstacle` and the owner's `command` are empty if they do not apply."""

    offer: Offer
    state: str
    obstacle: str
    has_reached_goal: bool
    command: str
    successor: ProjectId | None = None  # the newest one, if `command` starts from it

    @property
    def note(self) -> str:
        """The obstacle and a reached goal, in words."""
        goal = "the goal is reached" if self.obstacle else "the goal is reached, and further gains are still paid"
        return "; ".join(filter(None, (self.obstacle, goal if self.has_reached_goal else "")))

    def to_dict(self) -> dict[str, object]:
        return {
            "state": self.state,
            "obstacle": self.obstacle,
            "has_reached_goal": self.has_reached_goal,
            "continue_with": self.command,
        }


async def fetch_availability(
    reader: Reader, project_id: ProjectId, measure: Measure, *, newest: ProjectId | None = None
) -> Availability:
    """Read a project's state. Passing the result of `find_newest_successor` as `newest` saves that search."""
    project = await reader.market.fetch_stored_project(project_id)
    offer = await fetch_best_offer(reader, project_id, measure)
    has_champion = project.status not in (ProjectStatus.BASELINE, ProjectStatus.CANCELLED)
    has_reached_goal = has_champion and measure.has_reached_goal(project.champion_score)
    if offer.is_open and (pause := await _explain_pause(reader, project_id)):
        return Availability(offer, "PAUSED", pause, has_reached_goal, "")
    command, successor = "", None
    if offer.lacks_funds:
        command = offer.build_top_up_command(project_id, await reader.tokens.fetch(project.token))
    elif has_champion and measure.kind == OWN_CODE and (offer.obstacle or has_reached_goal):
        newest = newest or await find_newest_successor(reader, project_id)
        command, successor = build_successor_command(newest), None if newest == project_id else newest
    return Availability(offer, offer.state, offer.obstacle, has_reached_goal, command, successor)


async def _explain_pause(reader: Reader, project_id: ProjectId) -> str:
    is_paused = ViewCall(reader.deployment.get_contract(abi.ADMINISTRATION), "isPaused")
    if is_paused.parse(await fetch_view(reader.rpc, is_paused))[0]:
        return "the network's guardian has paused new submissions"
    is_stopped = await fetch_is_stopped(reader.rpc, reader.deployment.get_market(project_id))
    return "the network's guardian has stopped deposits" if is_stopped else ""
