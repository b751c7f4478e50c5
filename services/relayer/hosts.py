"""Finds a subscriber's own competitions, so that the relayer can remind it to release their test sets."""

from contextlib import suppress
from typing import Final

from services.relayer.context import Context
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Address, ProjectId

MAX_PROJECTS: Final = 1_000  # the latest unfinished ones; anybody can subscribe, which must not cost unlimited reads


class Hosts:
    """The owners of unfinished projects. Each is read once."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._owners = BoundedDict[ProjectId, Address](2 * MAX_PROJECTS)

    async def track(self, account: Address) -> bool:
        """Follow an account's running competitions that the relayer serves, and return whether there are any."""
        context, is_host = self._context, False
        for project_id in (await context.chain.market.fetch_unfinished_ids())[-MAX_PROJECTS:]:
            if await self._fetch_owner(project_id) != account:
                continue
            with suppress(Invalid):  # it is no competition
                snapshot = await context.chain.fetch(project_id)
                if not snapshot.phase.is_over and context.will_finish(snapshot):
                    context.tables.competitions.track(project_id)
                    is_host = True
        return is_host

    async def _fetch_owner(self, project_id: ProjectId) -> Address:
        if (owner := self._owners.get(project_id)) is None:
            project = await self._context.chain.market.fetch_stored_project(project_id)
            owner = self._owners[project_id] = project.owner
        return owner
