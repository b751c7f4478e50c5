"""Winners' notes in a continuous project: write-ups that are signed for one submission each."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, ProjectId, SubmissionIndex
from zarathustra.formats.posts import encode_write_up
from zarathustra.relaying.client import RelayedAccount
from zarathustra.relaying.messages import Digests, require_signer
from zarathustra.relaying.write_ups import SignedWriteUp

WIN_NOTES_PATH: Final = "projects/{}/win-notes"
MAX_LISTED_NOTES: Final = 100  # the latest; with JSON escapes, they have up to 6 MB
WON_OR_PENDING: Final = (Outcome.IMPROVED, Outcome.NONE)


@dataclass(frozen=True)
class WinNote:
    """The request that sets the note of submission `index`."""

    index: SubmissionIndex
    write_up: SignedWriteUp

    def validate(self, digests: Digests, project_id: ProjectId) -> None:
        """Raise Invalid unless the text is well-formed and signed. Only the chain can tell whether its signer won."""
        signed = self.write_up
        digest = digests.win_note(project_id, self.index, encode_write_up(signed.text), signed.time)
        require_signer(signed.account, digest, signed.signature)


@dataclass(frozen=True)
class WinNotes:
    """A relayer's list of one project's notes, the latest submission first."""

    notes: tuple[WinNote, ...]

    def list_genuine(self, digests: Digests, project_id: ProjectId) -> list[WinNote]:
        genuine = []
        for note in self.notes[:MAX_LISTED_NOTES]:
            with suppress(Invalid):
                note.validate(digests, project_id)
                genuine.append(note)
        return genuine


def select_current(copies: Iterable[WinNote], winners: Mapping[int, Address]) -> dict[int, SignedWriteUp]:
    """Return each winner's latest text among all relayers' copies, by submission. An empty text removes the note."""
    by_winners = [note for note in copies if winners.get(note.index) == note.write_up.account]
    latest = {note.index: note.write_up for note in sorted(by_winners, key=lambda note: note.write_up.time)}
    return {index: write_up for index, write_up in latest.items() if write_up.text}


def build_refusal(index: int) -> Invalid:
    why = f"submission {index} is neither a win nor a pending submission of yours, so you cannot attach a note to it"
    return Invalid(Reason.BAD_ARGUMENT, why)


async def put_win_note(author: RelayedAccount, project_id: ProjectId, index: SubmissionIndex, text: str) -> None:
    """Sign a note, and give it to the relayer."""
    await author.post_dated(
        WIN_NOTES_PATH.format(project_id),
        lambda time, signature: WinNote(index, SignedWriteUp(author.account, text, time, signature)),
        partial(author.digests.win_note, project_id, index, encode_write_up(text)),
    )
