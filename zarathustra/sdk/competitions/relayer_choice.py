"""Remembers how an account takes part in one competition: for free through a relayer, or paying its own way.

    <ticket folder>/<chain id>-<project id>-<market>-<account>.relayer

The file exists only on networks that have a relayer.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.codec import decode, encode
from zarathustra.sdk.files.user_files import read_file
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.system.atomic_files import PRIVATE, replace_file

FORMAT: Final = "relayer-choice/1"
MAX_BYTES: Final = 1 << 20


@dataclass(frozen=True)
class RelayerChoice:
    """An account's use of relayers in one competition.

    Attributes:
        is_free: Whether a relayer pays the gas and lends the bond.
        is_ranked: Whether the account's scores go to the leaderboards.
        url: The relayer that has registered a model or holds one, if any has.
        left: The commitments of the models that the relayer got before the deadline.
    """

    is_free: bool = False
    is_ranked: bool = False
    url: str = ""
    left: tuple[bytes, ...] = ()
    format: str = FORMAT


class ChoiceFile:
    """The file that holds one account's `RelayerChoice` for one competition."""

    def __init__(self, client: Client, tickets: TicketFolder, project_id: ProjectId) -> None:
        deployment = client.reader.deployment
        market = deployment.get_market(project_id).address
        self._path = tickets.path / f"{deployment.chain_id}-{project_id}-{market.hex()}-{client.address.hex()}.relayer"

    def exists(self) -> bool:
        return self._path.exists()

    def load(self) -> RelayerChoice:
        """Return the saved choice. A missing or damaged file must not stop a reveal, so it counts as paying."""
        with suppress(Invalid):
            choice = decode(RelayerChoice, read_file(self._path, max_bytes=MAX_BYTES))
            if choice.format == FORMAT:
                return choice
        return RelayerChoice()

    def save(self, choice: RelayerChoice) -> None:
        """Write the choice durably if it has changed. Raises Invalid(BAD_TICKET)."""
        if self.exists() and choice == self.load():
            return
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            replace_file(self._path, encode(choice).encode(), mode=PRIVATE)
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "cannot save the ticket", path=self._path, error=error.strerror) from error
