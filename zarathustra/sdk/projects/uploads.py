"""Finds where a project's models and test set are uploaded: operators' gateways, or a shared upload service."""

from typing import Final

from zarathustra.chain.block_time import ETHEREUM_BLOCK_SECONDS
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.gateways.directory import exceeds_a_third
from zarathustra.gateways.pool import GatewayPool
from zarathustra.gateways.project_uploads import ProjectUploads
from zarathustra.gateways.replication import has_enough
from zarathustra.gateways.upload_service import UploadService
from zarathustra.gateways.uploads import BYTES_PER_SECOND, GatewayUploader
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import fetch_metadata_cid, load_metadata

BLOCK_SECONDS: Final = ETHEREUM_BLOCK_SECONDS


async def find_competition_uploads(reader: Reader, project_id: ProjectId) -> ProjectUploads:
    """Return the destination of a competition's files. Raises Invalid(NO_DROP_BOX) if the network has none."""
    await require_operator_uploads(reader)
    service = find_upload_service(reader, project_id) if reader.network.upload_url else None
    return ProjectUploads(reader.gateways, project_id, service)


async def require_operator_uploads(reader: Reader) -> None:
    """Raise Invalid(NO_DROP_BOX) if there is no way to upload a winning model or a test set to the operators."""
    if not reader.network.upload_url and not await _has_enough_gateways(reader):
        why = "too few operators have published a gateway, and the network file has no upload_url"
        raise Invalid(Reason.NO_DROP_BOX, f"{why}: competitions need one of them")


async def require_upload_format(reader: Reader, name: str) -> None:
    """Raise Invalid(BAD_TERMS) if the servers that would get a test set are too old for its evaluator's format.

    They would refuse it only after the deadline, which costs the host its guarantee.
    """
    is_service_needed = reader.gateways is None or not await _validate_gateway_format(reader.gateways, name)
    url = reader.network.upload_url
    if is_service_needed and url and name not in await find_upload_service(reader, ProjectId(0)).fetch_formats():
        raise _build_format_error("the network's upload service is", name, [url])


async def _validate_gateway_format(pool: GatewayPool, name: str) -> bool:
    """Return whether the gateways that know a format can do without an upload service.

    Raises Invalid if over a third of the stake is too old, because the others could not certify the test set's check.
    """
    directory, listed = await pool.fetch_directory(), await GatewayUploader(pool).fetch_formats()
    outdated = [peer for peer, formats in listed if name not in formats]
    if exceeds_a_third(sum(peer.stake for peer in outdated), directory.total_stake):
        urls = sorted(peer.url for peer in outdated)
        raise _build_format_error("the gateways of over a third of the operators' stake are", name, urls)
    current = [peer for peer, formats in listed if name in formats]
    return has_enough(current, directory.total_stake) and not directory.needs_upload_service


def _build_format_error(subject: str, name: str, urls: list[str]) -> Invalid:
    why = f"{subject} too old for {name}, and would refuse the project's files: ask the operators to upgrade"
    return Invalid(Reason.BAD_TERMS, why, servers=", ".join(urls))


async def find_project_uploads(reader: Reader, project_id: ProjectId) -> ProjectUploads:
    """Return the destination of a continuous project's models. Raises like `find_project_upload_service`."""
    try:
        service = await find_project_upload_service(reader, project_id)
    except (Invalid, Retry):
        if not await _has_enough_gateways(reader):
            raise
        service = None
    return ProjectUploads(reader.gateways, project_id, service)


async def _has_enough_gateways(reader: Reader) -> bool:
    if reader.gateways is None:
        return False
    directory = await reader.gateways.fetch_directory()
    return has_enough(directory.peers, directory.total_stake)


def find_upload_service(reader: Reader, project_id: ProjectId) -> UploadService:
    """Return the operators' upload service, from the network file. Raises Invalid(NO_DROP_BOX) if that names none.

    Competitions never use an upload service of the project's owner, because the owner could then read the winning model
    and withhold it from the operators.
    """
    if not reader.network.upload_url:
        raise Invalid(Reason.NO_DROP_BOX, "the network file has no upload_url, which competitions need")
    return UploadService(reader.network.upload_url, project_id, may_be_local=reader.network.is_local)


async def find_project_upload_service(reader: Reader, project_id: ProjectId) -> UploadService:
    """Return the upload service that a project's metadata names, or else the network's.

    Raises Invalid(NO_DROP_BOX) if there is neither, and Retry if the metadata is unavailable, because it might name
    one.
    """
    project = await reader.market.fetch_project(project_id)
    metadata = await load_metadata(reader, await fetch_metadata_cid(reader, project_id, project))
    address = metadata.drop_box or reader.network.upload_url
    if not address:
        raise Invalid(Reason.NO_DROP_BOX, "neither project nor network has an upload service", project_id=project_id)
    return UploadService(address, project_id, may_be_local=reader.network.is_local)


def validate_upload(length: int, reveal_blocks: int, block_seconds: float = BLOCK_SECONDS) -> None:
    """Raise Invalid(DROP_BOX_FAILED) if uploading `length` bytes could take longer than the reveal period."""
    needed, given = length / BYTES_PER_SECOND, reveal_blocks * block_seconds
    if needed > given:
        raise Invalid(
            Reason.DROP_BOX_FAILED,
            f"the upload may take {needed:.0f} s, the project gives {given:.0f} s to reveal: use an IPFS node of yours",
        )
