"""The API's endpoints for contributors and owners."""

from typing import Annotated

from msgspec import Meta
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.api.endpoints import Endpoint, Question
from services.portal.projection.actions import Action
from services.portal.projection.reads import queries
from services.portal.projection.reads.accounts import list_entries, read_account
from services.portal.projection.reads.actions import find_entered_models, list_actions
from services.portal.schemas import Entry, Page
from zarathustra.chain.port import Deployment


def build_account_endpoints(deployment: Deployment) -> list[Endpoint]:
    """Build the API endpoints for an account's submissions and to-do list, and for a project's submitted models.

    Deadlines and possible actions depend on the contract release of each market in `deployment`.
    """

    async def find_actions(connection: AsyncConnection, asked: Question) -> list[Action]:
        return await list_actions(
            connection, await read_account(connection, asked.get_bytes("account", 20)), deployment
        )

    return [
        Endpoint(
            "accounts/{account}/submissions",
            "An account's submissions, each with its next step",
            Page[Entry],
            lambda db, asked: list_entries(db, asked.get_bytes("account", 20), asked.part, deployment),
        ),
        Endpoint("accounts/{account}/actions", "An account's to-do list, by urgency", list[Action], find_actions),
        Endpoint(
            "projects/{project}/models",
            "The entries that a project has already scored, or is scoring",
            Annotated[dict[str, int], Meta(description="The index of the first submission, by the entry's CID.")],
            find_models,
            options=("prefix",),
        ),
    ]


async def find_models(connection: AsyncConnection, asked: Question) -> dict[str, int]:
    project = await queries.find_project(connection, asked.get_number("project"))
    return await find_entered_models(connection, project.project_id, asked.options.get("prefix", ""))
