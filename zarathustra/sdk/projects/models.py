"""Downloads a submission's model, and decrypts it if it is sealed. Every reader of a champion goes through here."""

import asyncio
from typing import Final

from zarathustra.chain.block_time import describe_block
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Seal
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.sealed_model import open_model, validate_header
from zarathustra.sdk.network import polling
from zarathustra.sdk.network.client import Reader
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.loop_clock import get_time
from zarathustra.telemetry.user_warnings import warn_user

KEY_WAIT_MINUTES: Final = 5  # keepers publish a key a few blocks after the win


async def fetch_model(
    reader: Reader,
    project_id: ProjectId,
    index: SubmissionIndex,
    *,
    key: bytes | None = None,
    checks_header: bool = False,
) -> bytes:
    """Return the plain model of a revealed submission. `key` is a contributor's key to its own sealed model.

    Waits for a new winner's key, and raises Retry(NO_KEY) if that takes too long. Raises Invalid(SECRET_MODEL) for a
    sealed model that has not won, Invalid(BAD_SEAL) for a damaged one, and Retry(UNAVAILABLE) if nobody serves the
    file. `checks_header` also applies the operators' rules for a challenger's seller and recipients.
    """
    cid = await reader.market.fetch_parameters_cid(project_id, index)
    if (seal := await reader.market.fetch_seal(project_id, index, cid)) is None:
        return await reader.artefacts.fetch(cid, max_bytes=MAX_PARAMETERS_BYTES)
    return await _open_sealed(reader, index, cid, seal, key=key, checks_header=checks_header)


async def fetch_model_cid(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> Cid:
    """Return the CID of a submission's plain model. A sealed one must be downloaded for that, as by `fetch_model`."""
    cid = await reader.market.fetch_parameters_cid(project_id, index)
    if (seal := await reader.market.fetch_seal(project_id, index, cid)) is None:
        return cid
    return await asyncio.to_thread(compute_cid, await _open_sealed(reader, index, cid, seal))


async def _open_sealed(
    reader: Reader,
    index: SubmissionIndex,
    cid: Cid,
    seal: Seal,
    *,
    key: bytes | None = None,
    checks_header: bool = False,
) -> bytes:
    project_id = seal.seller.project_id
    key = seal.offer.key or key or await _wait_for_key(reader, project_id, index)
    file = await reader.artefacts.fetch(cid, max_bytes=MAX_ARTEFACT_BYTES)
    if checks_header:
        quorum_bps = (await reader.market.fetch_stored_project(project_id)).quorum_bps
        await validate_header(file, seal, quorum_bps, reader.tasks.fetch_were_recipients)
    return await asyncio.to_thread(open_model, file, key)


async def _wait_for_key(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> bytes:
    name = f"submission {index} of project {project_id}"
    if (await reader.market.fetch_stored_submission(project_id, index)).outcome is not Outcome.IMPROVED:
        why = f"{name} has not won, so its model stays secret: only its contributor and the operators can read it"
        raise Invalid(Reason.SECRET_MODEL, why).with_own_remedy()
    deadline, has_warned = get_time() + 60 * KEY_WAIT_MINUTES, False
    while (key := await _find_key(reader, project_id, index)) is None:
        if get_time() >= deadline:
            undo_from = await describe_block(reader.rpc, (await reader.market.fetch_withheld(project_id, index)).until)
            raise Retry(
                Reason.NO_KEY,
                f"{name} has won, but nobody has published the key to its model yet. Its reward is not paid until "
                f"then, and from block {undo_from} on the win can be undone. Try again later, or use an earlier "
                "champion with `champion` (--champion)",
            )
        if not has_warned:
            warn_user(f"Waiting up to {KEY_WAIT_MINUTES} minutes for operators to publish the key to {name}.")
            has_warned = True
        await asyncio.sleep(polling.POLL_SECONDS)
    return key


async def _find_key(reader: Reader, project_id: ProjectId, index: SubmissionIndex) -> bytes | None:
    """Return a winner's key, or None while it is due. Raises Invalid(SECRET_MODEL) if the win was taken back."""
    reward = await reader.market.fetch_withheld(project_id, index)  # first, because the key can release it
    offer = await reader.market.fetch_offer(project_id, index)
    if offer is not None and offer.key is not None:
        return offer.key
    if reward.status is RewardStatus.NONE:
        why = (
            f"the win of submission {index} of project {project_id} was undone before its key was published, so the "
            "model stays secret and was not paid for. Use an earlier champion with `champion` (--champion)"
        )
        raise Invalid(Reason.SECRET_MODEL, why).with_own_remedy()
    return None
