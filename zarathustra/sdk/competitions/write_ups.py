"""Attaches and reads the write-up of a competition's winner. In a continuous project, that is a win's note."""

from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, SubmissionIndex
from zarathustra.formats.posts import encode_write_up, normalize_post
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.write_ups import WRITE_UP_PATH, SignedWriteUp, put_write_up, require_winner
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.relayers import ask_relayers, choose_error, list_relayers, sign_in
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.projects.win_notes import fetch_notes
from zarathustra.sdk.submissions.notes import attach_note
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.account_secret import require_no_secret


async def publish_write_up(
    client: Client, tickets: TicketFolder, project_id: ProjectId, text: str, submission: int | None
) -> tuple[SubmissionIndex | None, list[str]]:
    """Attach a text in either kind of project. Return a continuous project's submission, and the relayers' URLs."""
    if not await is_in_competition(client.reader, project_id):
        return await attach_note(client, tickets, project_id, text, submission)
    _require_no_submission(submission)
    return None, await attach_write_up(client, project_id, text)


async def attach_write_up(client: Client, project_id: ProjectId, text: str) -> list[str]:
    """Give the winner's write-up to every relayer, and return the URLs of those that keep it. "" removes it."""
    require_no_secret(text, "write-up")
    text = encode_write_up(normalize_post(text)).decode()
    require_winner(client.address, await _fetch_winner(client.reader, project_id))

    async def put(relayer: RelayerClient) -> str:
        await put_write_up(await sign_in(client, relayer), project_id, text)
        return relayer.url

    urls, errors = await ask_relayers(list_relayers(client.reader.network), put)
    if not urls:
        raise choose_error(errors.values())
    return urls


async def fetch_winners_text(reader: Reader, project_id: ProjectId, submission: int | None) -> str:
    """Return a competition's write-up, or the note of a win, by default the champion's. It is "" if there is none."""
    if await is_in_competition(reader, project_id):
        _require_no_submission(submission)
        return await fetch_write_up(reader, project_id)
    project = await reader.market.fetch_stored_project(project_id)
    index = project.champion_index if submission is None else SubmissionIndex(submission)
    notes = await fetch_notes(reader, project_id, index)
    return notes[0].text if notes else ""


async def fetch_write_up(reader: Reader, project_id: ProjectId) -> str:
    """Return the winner's latest signed write-up, or "". Raises Retry if a relayer that is down may have it."""
    if (winner := await _fetch_winner(reader, project_id)) is None:
        return ""

    async def fetch(relayer: RelayerClient) -> SignedWriteUp:
        found = await relayer.call(SignedWriteUp, "GET", WRITE_UP_PATH.format(project_id))
        found.validate(await relayer.fetch_digests(), project_id, winner)
        return found

    write_ups, errors = await ask_relayers(list_relayers(reader.network), fetch)
    if write_ups:
        return max(write_ups, key=lambda one: one.time).text
    if isinstance(error := choose_error(errors.values()), Invalid):
        return ""
    raise error


async def _fetch_winner(reader: Reader, project_id: ProjectId) -> Address | None:
    await reader.market.fetch_stored_project(project_id)  # an unknown number is an error
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is not Phase.WON:
        return None
    return (await reader.holdout.fetch_claim(project_id, competition.best)).author


def _require_no_submission(submission: int | None) -> None:
    if submission is not None:
        raise Invalid(Reason.BAD_ARGUMENT, "a competition has only one write-up, so leave out the submission")
