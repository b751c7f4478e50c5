"""Stores an owner's public files: with operators' gateways, and on the owner's own IPFS node if there is one."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.gateways.replication import Replicas
from zarathustra.gateways.uploads import GatewayUploader, build_named_upload
from zarathustra.runtime.uploads.sender import PROXY_LIMIT
from zarathustra.sdk.network.client import Client, describe_missing_ipfs_client
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.user_warnings import warn_user

NO_ROOM: Final = frozenset({Reason.STORE_FULL.code, Reason.OVERSIZE.code})


@asynccontextmanager
async def storing_files(
    client: Client, files: Sequence[bytes], *, is_competition: bool = False, later_bytes: int = 0
) -> AsyncIterator[None]:
    """Context manager that stores files before its block sends the transaction that names them.

    Afterwards it waits until the gateways serve the files, and uploads those that they have dropped meanwhile.
    The gateways must also be able to receive a file of `later_bytes`, such as the test set.

    Raises Retry(DROP_BOX_FAILED) before the block if too few gateways accept the files, and Invalid(BAD_SETTING) if
    there is neither a gateway nor an own node. An own node makes up for unreachable gateways, but not for full ones,
    which would not keep the project either.
    """
    gateways = await _store_on_own_node(client, files)
    if gateways is None:
        yield
        return
    replicas = await gateways.put_project(files, is_competition=is_competition, later_bytes=later_bytes)
    if later_bytes and replicas.failures[PROXY_LIMIT] and not client.reader.network.upload_url:
        replicas.require_enough("a file as large as the test set")  # an own node is no way around that upload
    _require_enough(client, replicas)
    yield
    if replicas.is_enough:
        try:
            serving = await gateways.restore([build_named_upload(file) for file in files], first=replicas.holders)
            serving.require_enough("the project's files")
        except Retry as error:  # not raised, because the caller must learn that its transaction succeeded
            warn_user(f"The project is published, but few gateways serve its files yet: {error.explain()}.")


async def store_named_files(client: Client, files: Sequence[bytes]) -> None:
    """Store files that the chain already names, directly or through a project's files. Raises like `storing_files`."""
    if gateways := await _store_on_own_node(client, files):
        _require_enough(client, await gateways.restore([build_named_upload(file) for file in files]))


async def _store_on_own_node(client: Client, files: Sequence[bytes]) -> GatewayUploader | None:
    """Add the files to the own node, if there is one, and return an uploader if there are gateways."""
    pool = await client.reader.find_gateways()
    if client.writer is not None:
        for file in files:
            await client.writer.add(file)
    elif pool is None:
        why = "no operator has published a gateway, and the network file has no ipfs_api_url"
        raise Invalid(Reason.BAD_SETTING, f"{why}: one of them is needed to upload a project")
    return None if pool is None else GatewayUploader(pool)


def _require_enough(client: Client, replicas: Replicas) -> None:
    try:
        replicas.require_enough("the project's files")
    except Retry as error:
        if client.writer is None and client.reader.network.ipfs_api_url:
            error.add_note(describe_missing_ipfs_client())
        if client.writer is None or error.details["answer"] in NO_ROOM:
            raise
        report_unreachable_gateways(client, error)


def report_unreachable_gateways(client: Client, error: Retry) -> None:
    """Warn that only the user's IPFS node has a file.

    That is normal on a local test network: its gateways have container names, and the node is its operators' store.
    """
    if client.reader.network.allows_local_gateways:
        get_logger(component="upload").info("Keep your IPFS node online for the operators", error=str(error))
    else:
        warn_user(f"Keep your IPFS node online for the operators: {error.explain()}.")
