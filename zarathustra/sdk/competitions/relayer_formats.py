"""Keeps entrants away from relayers whose release is too old for a competition's formats.

Such a relayer still offers its services, and declines each model only when it arrives.
"""

from contextlib import suppress

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.responses import RelayerInfo
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import ask_relayers, list_relayers, list_relayers_of
from zarathustra.sdk.projects.download import fetch_spec


async def fetch_format_objection(reader: Reader, project_id: ProjectId, info: RelayerInfo) -> str:
    """Return why a relayer cannot score a competition, or "" if it can or the project's files are unavailable."""
    if info.find_format_objection(OPT_IN_FORMATS):  # a current relayer costs no download
        with suppress(ZarathustraError):
            spec = await fetch_spec(reader, project_id, "architecture", "evaluator")
            return info.find_format_objection(spec.opt_in_formats)
    return ""


async def fetch_objection_of_all(reader: Reader, project_id: ProjectId) -> str:
    """Return why no relayer of the network can score a competition, or "" if one can, or might once it responds."""

    async def fetch_objection(relayer: RelayerClient) -> str:
        return await fetch_format_objection(reader, project_id, await relayer.fetch_info())

    objections, errors = await ask_relayers(list_relayers(reader.network), fetch_objection)
    return objections[0] if objections and all(objections) and not errors else ""


async def require_capable_relayer(reader: Reader, project_id: ProjectId) -> None:
    """Raise Invalid(RELAYER_DECLINED) if every relayer is too old to keep a competition's leaderboard."""
    if objection := await fetch_objection_of_all(reader, project_id):
        why = f"{objection}, so there can be no leaderboard until its operator upgrades it"
        raise Invalid(Reason.RELAYER_DECLINED, why).with_own_remedy()


async def rank_relayers(reader: Reader, project_id: ProjectId, *, first: str = "") -> list[RelayerClient]:
    """As `list_relayers_of`, but those that cannot score the competition come last. They can still register entries."""
    relayers = await list_relayers_of(reader.network, project_id, first=first)
    if len(relayers) < 2:
        return relayers

    async def fetch_objection(relayer: RelayerClient) -> tuple[str, str]:
        return relayer.url, await fetch_format_objection(reader, project_id, await relayer.fetch_info())

    objections, _errors = await ask_relayers(relayers, fetch_objection)
    outdated = {url for url, objection in objections if objection}
    return sorted(relayers, key=lambda relayer: relayer.url in outdated)
