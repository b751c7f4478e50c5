"""An entrant with two devices, who uses the SDK as the commands do and remembers what it was told."""

from dataclasses import dataclass
from random import Random

from tests.kit.free_entry.contest import HOST_KEY, Contest
from tests.kit.people.world import Terms, World
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.digests import Domain
from zarathustra.core.types import Address, ProjectId
from zarathustra.formats.tensor_file import add_metadata
from zarathustra.sdk.competitions.entrant.choosing import choose_entries
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.entry_lists import fetch_entry_list
from zarathustra.sdk.competitions.entrant.positions import list_tickets
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, enter_competition
from zarathustra.sdk.competitions.host.invitations import derive_join_code
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.contributor import create_entry_ticket
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid


@dataclass(frozen=True)
class File:
    """A model. Its predictions are real, but it states its own gain on the test set."""

    content: bytes
    gain: int


class Person:
    """One account in one competition.

    Attributes:
        told: Whether the last command said that an entry counts, by commitment.
        picked: The entries that must count until the next attempt to choose.
        best: The best public score that must count, as long as the person picks nothing.
        wallets: The last wallet that a command has confirmed, and those of later commands that failed.
    """

    def __init__(self, world: World, contest: Contest, terms: Terms, number: int, random: Random) -> None:
        self.name = f"person {number} in project {contest.project_id}"
        self.contest, self.terms = contest, terms
        self.client = world.open_client(EcdsaSecretKey.from_int(0xF000 + number))
        self.files: dict[bytes, File] = {}
        self.told: dict[bytes, bool] = {}
        self.picked = set[bytes]()
        self.best: int | None = None
        self.has_chosen = self.has_finished = False
        self.wallets = set[Address]()
        self._world, self._number, self._random = world, number, random
        self._wallet = Address(random.randbytes(20))
        self._code: str | None = None

    async def submit(self, device: int) -> None:
        random = self._random
        gain, model = random.randrange(1, 6) * 1_000, square_parameters(noise=random.randrange(6) / 6)
        await self._enter(device, File(add_metadata(model, {"gain": str(gain), "name": str(random.random())}), gain))

    async def resubmit(self, device: int) -> None:
        await (self._enter(device, self._random.choice([*self.files.values()])) if self.files else self.submit(device))

    async def change_wallet(self, device: int) -> None:
        self._wallet = Address(self._random.randbytes(20))
        await self.resubmit(device)

    async def choose(self, device: int) -> None:
        tickets = {one.parameters_cid: one.commitment for one in list_tickets(*self._locate(device))}
        names = self._random.sample(sorted(tickets), self._random.randint(0, min(len(tickets), self.terms.slots or 3)))
        self.picked, self.has_chosen, notices = set(), True, list[Notice]()
        counts = await choose_entries(*self._locate(device), names, notices.append)
        if not any("lacks your picks" in one.text for one in notices):
            self.told = {tickets[cid]: value for cid, value in counts.items()}
            self.picked = {tickets[cid] for cid in names}

    async def resume(self, device: int) -> None:
        await Entrant(*self._locate(device), notify=id).resume(seconds=0)

    async def fetch_counting(self) -> dict[bytes, int | None]:
        """Return the public scores of the entries that the person's list shows as counting."""
        listed = await fetch_entry_list(self.client.reader, self.contest.project_id, self.client.address)
        # While the leaderboard is down, an unfinished entry is listed as one that its author must come back with.
        shown = [one for one in listed if one.public_score is not None or one.is_stored]
        return {bytes.fromhex(one.commitment[2:]): one.public_score for one in shown if one.status == "registered"}

    async def _enter(self, device: int, file: File) -> None:
        project_id, notices = self.contest.project_id, list[Notice]()
        if self.terms.slots and not self._code:
            deployment = self.client.reader.deployment
            domain = Domain(deployment.chain_id, deployment.find_holdout(project_id).address)
            sign = self._world.open_client(HOST_KEY).sign
            self._code = derive_join_code(domain, project_id, str(self._number + 1), sign).encode()
        commitment = (await create_entry_ticket(self.client, project_id, compute_cid(file.content))).commitment
        self.files[commitment] = file
        self.wallets.add(self._wallet)
        options = EntryOptions(join_code=self._code).encrypt_for(self._wallet if self.terms.has_prize else None)
        entry = await enter_competition(*self._locate(device), file.content, options, notices.append)
        self.wallets, self.told = {self._wallet}, {commitment: not any("does not count" in one.text for one in notices)}
        self.has_finished = True
        if entry.placement and self.terms.counts_best:
            self.best = entry.placement.score if self.best is None else max(self.best, entry.placement.score)

    def _locate(self, device: int) -> tuple[Client, TicketFolder, ProjectId]:
        return (
            self.client,
            TicketFolder(self._world.folder / f"device-{self._number}-{device}"),
            self.contest.project_id,
        )
