"""Applies `select_counting` to the entries that an account has left here, and keeps its picks."""

from collections.abc import Collection
from sqlite3 import Row

from services.relayer.competitions import Snapshot
from services.relayer.context import Context
from services.relayer.model import REPLACED, Model
from services.relayer.models import Models
from services.relayer.signatures import validate_sequence
from zarathustra.core.competition import Phase
from zarathustra.core.competition.counting import RELAYED_SLOTS, Candidate, select_counting
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import NoteRequest, PicksRequest, require_signer


class Counting:
    """The facts that decide which entries count: the published rule, public scores, picks and stored models."""

    def __init__(self, context: Context, models: Models) -> None:
        self._context = context
        self._database = context.database
        self._models = models

    async def save_rule(self, snapshot: Snapshot) -> None:
        """Keep a competition's rule, so that it does not depend on the metadata staying available."""
        if not self._database.read("SELECT 1 FROM rules WHERE project = ?", snapshot.project_id):
            published = await self._context.chain.fetch_published_metadata(snapshot)
            self._database.write(
                "INSERT OR IGNORE INTO rules VALUES (?, ?)", snapshot.project_id, published.counts_best
            )

    def counts_best(self, project_id: ProjectId) -> bool:
        return bool(self._database.read_value("SELECT counts_best FROM rules WHERE project = ?", project_id))

    def accept_picks(self, snapshot: Snapshot, request: PicksRequest) -> None:
        """Record an entrant's picks. This deletes nothing: they apply when the next upload needs a slot."""
        key, slots = (snapshot.project_id, request.account), snapshot.competition.slots or RELAYED_SLOTS
        validate_sequence(request.picks.sequence)
        require_signer(request.account, self._context.digests.picks(key[0], request.picks), request.signature)
        if (known := self.find_picks(*key)) and known.picks == request.picks:
            return
        if known and known.picks.sequence >= request.picks.sequence:
            raise Invalid(Reason.BAD_ARGUMENT, "the account has signed later picks")
        if len(request.picks.commitments) > slots:
            raise Invalid(Reason.BAD_ARGUMENT, f"at most {slots} of your entries can count")
        if snapshot.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "too late to choose: registration is closed")
        if not (self._select("entrants", *key) or self._select("notes", *key)):  # anybody else could fill the table
            raise Invalid(Reason.NOT_FOUND, "the account has no entry with this relayer")
        self._database.write("INSERT OR REPLACE INTO picks VALUES (?, ?, ?)", *key, encode(request))

    def find_picks(self, project_id: ProjectId, account: Address) -> PicksRequest | None:
        return next((decode(PicksRequest, row["request"]) for row in self._select("picks", project_id, account)), None)

    def list_picked(self, project_id: ProjectId, account: Address) -> tuple[bytes, ...]:
        return known.picks.commitments if (known := self.find_picks(project_id, account)) else ()

    def list_dropped(self, snapshot: Snapshot, model: Model, chosen: Collection[bytes]) -> list[Model]:
        """Return the account's encrypted models that lose their slots if this one arrives, which may include itself.

        By invitation, the chain says what counts. The `chosen` models stay, and so do those that may be chosen next.
        """
        if not (model.is_encrypted and model.is_early):
            return []
        key, condition = model.key[:2], "account = ? AND commitment != ? AND is_encrypted AND file != '' AND cid = ''"
        models = [*self._models.select(model.project, condition, model.account, model.commitment), model]
        scores, picked = self.list_scores(*key), self.list_picked(*key)
        candidates = [
            Candidate(one.commitment, one.sequence, scores.get(one.commitment, one.public_score)) for one in models
        ]
        first = () if snapshot.competition.slots else picked
        kept = select_counting(candidates, first, slots=RELAYED_SLOTS, counts_best=self.counts_best(model.project))
        return [one for one in models if one.commitment not in (*kept, *picked, *chosen)]

    def list_links(self, project_id: ProjectId, account: Address) -> dict[bytes, bytes]:
        """Return the hash of each entry's predictions. Clients of 0.5.0 name it only in the entry's note."""
        rows = [*self._select("notes", project_id, account), *self._select("links", project_id, account)]
        return {row["commitment"]: row["file_hash"] for row in rows if any(row["file_hash"])}

    def list_scores(self, project_id: ProjectId, account: Address) -> dict[bytes, Micro]:
        """Return the public scores that this relayer has computed for an account's entries."""
        scores = {row["file_hash"]: row["score"] for row in self._select("uploads", project_id, account)}
        return {one: scores[file] for one, file in self.list_links(project_id, account).items() if file in scores}

    def list_stored(self, project_id: ProjectId, account: Address) -> dict[bytes, bool]:
        """Return whether the relayer has each entry that was meant for relayers, and could use it.

        A note is a submission's last message. An entry with a note but no model is therefore left out: its author or
        other relayers have it.
        """
        key = project_id, account
        models = {row["commitment"]: not row["problem"] for row in self._select("models", *key)}
        stored = {row["commitment"]: False for row in self._select("links", *key) if row["is_left"]}
        for row in self._select("notes", *key):
            stored.pop(row["commitment"], None)
            copies = () if row["commitment"] in models else decode(NoteRequest, row["request"]).commitments
            for copy in models.keys() & copies:
                stored[row["commitment"]] = models[copy]
        return stored | models

    def is_dropped(self, snapshot: Snapshot, model: Model) -> bool:
        """Return whether an entry has lost its slot for good. Before 0.6.0, its author could hand it in again."""
        known, is_final = self._models.find(*model.key), not model.is_early and not snapshot.competition.slots
        return is_final and known is not None and known.problem == REPLACED and self.counts_best(model.project)

    def _select(self, table: str, project_id: ProjectId, account: Address) -> list[Row]:
        query = f"SELECT * FROM {table} WHERE project = ? AND account = ?"  # noqa: S608
        return self._database.read(query, project_id, account)
