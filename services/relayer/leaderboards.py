"""The public leaderboard: takes the owner's labels, scores entrants' predictions, and publishes both after the release.

`BoardRows` decides which of an account's predictions it shows.
"""

import asyncio
from dataclasses import replace
from typing import Final

from services.relayer.board_rows import BoardRows, name_predictions
from services.relayer.choices import NOT_INVITED
from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota, Receive
from services.relayer.database import LABELS
from services.relayer.joins import fetch_is_invited
from services.relayer.policy import decline
from services.relayer.revocations import require_not_revoked
from services.relayer.tables.leaderboards import Link, Upload
from services.relayer.wallet import DAY
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro, ProjectId
from zarathustra.relaying.messages import PredictionsRequest, require_signer
from zarathustra.relaying.precision import estimate_step, is_plausible
from zarathustra.relaying.public_split import PublicSplit, build_public_split
from zarathustra.relaying.ranking import rank_board
from zarathustra.relaying.responses import Baseline, Board, BoardPlace, BoardRow, Placement
from zarathustra.relaying.shuffled import looks_shuffled
from zarathustra.store.unixfs import compute_cid

MAX_LOADED: Final = 8  # splits in memory
LINKS_PER_FILE: Final = 20  # entries with the same predictions; a repeated file is free, so it could fill the table
UPLOADS_PER_ROW: Final = 50  # on average; bounds the table of uploads


class Leaderboards:
    """The public leaderboards of all competitions."""

    def __init__(self, context: Context, rows: BoardRows) -> None:
        self.rows = rows
        self._context = context
        self._database = context.database
        self._tables = context.tables
        self._boards = context.tables.leaderboards
        self._settings = context.settings
        self._splits = BoundedDict[ProjectId, PublicSplit](MAX_LOADED)
        self._quota = DailyQuota(context.settings.entries_per_client, "uploads of predictions")
        self._seconds = context.runtime.metrics.histogram("prediction_seconds", "Time to score a file of predictions")

    def count_rows(self, project_id: ProjectId) -> int:
        """Return the number of rows in a competition's public split, or 0 if the relayer does not have its labels."""
        return self._tables.competitions.count_split_rows(project_id)

    async def put_labels(self, snapshot: Snapshot, receive: Receive, baseline: Baseline | None) -> None:
        """Store the labels that the project was published with, and the first score that comes for its baseline.

        Later metadata cannot replace the labels. Having them identifies the owner, but only until the release.
        """
        if baseline is not None and not is_plausible(baseline):
            raise Invalid(Reason.OUT_OF_RANGE, "the baseline's score or step is out of range")
        chain, project_id = self._context.chain, snapshot.project_id
        self._context.require_served(snapshot)
        declared = (await chain.fetch_published_metadata(snapshot)).leaderboard
        if declared is None:
            raise Invalid(Reason.NOT_FOUND, "the project was published without a public leaderboard")
        spec = await chain.fetch_spec(snapshot)
        async with receive(MAX_DATA_BYTES) as labels:
            if await asyncio.to_thread(compute_cid, labels) != declared.labels:
                raise Invalid(Reason.CID_MISMATCH, f"the file is not the project's labels, {declared.labels}")
            if baseline is not None and snapshot.phase is Phase.REGISTRATION:
                self._boards.add_baseline(project_id, baseline)
            if self.count_rows(project_id):
                return
            await asyncio.to_thread(build_public_split, spec, labels, declared.rows)
            self._database.validate_room(project_id, len(labels), is_claim=False)
            with self._database.transaction():
                self._tables.competitions.track(project_id)
                self._database.write_file(project_id, LABELS, labels)
                # It is fixed before the first upload, so that all scores follow one rule.
                self._boards.add_threshold(project_id, baseline.threshold if baseline else None)
                self._tables.competitions.set_split_rows(project_id, declared.rows)

    async def accept(self, snapshot: Snapshot, request: PredictionsRequest, receive: Receive, client: str) -> Placement:
        """Score signed predictions, and return the account's place if they count. A repeated file is free."""
        project_id, key = snapshot.project_id, (snapshot.project_id, request.account, request.file_hash)
        await self._admit(snapshot, request)
        split, is_shuffled = await self._load_split(snapshot), False
        async with receive(split.max_file_bytes) as file:
            if keccak(file) != request.file_hash:
                raise Invalid(Reason.BAD_SIGNATURE, "the file's keccak is not the signed file_hash")
            if repeated := self._boards.find_upload(*key):
                score, rescaling_gain = repeated.score, self._boards.get_rescaling_gain(project_id, request.file_hash)
            else:
                self._validate_limits(project_id, request.account, len(file))
                self._quota.take(snapshot.name_quota(request.account, client))
                with_threshold = self._boards.get_baseline(project_id, whole=True)
                with self._seconds.time():
                    score = await asyncio.to_thread(split.score, file, with_threshold)
                    rescaling_gain = await asyncio.to_thread(split.measure_rescaling, file, score, with_threshold)
                is_shuffled = await asyncio.to_thread(looks_shuffled, split, file)
                self._validate_limits(project_id, request.account, len(file))  # concurrent uploads passed the first
            self._save(project_id, request, file, score, rescaling_gain)
        await self.rows.update(snapshot, request.account)
        known, baseline = self.find_place(project_id, request.account), self._boards.get_baseline(project_id)
        best_score = max(score, known.best_score) if known else score
        place = self._boards.compute_place(project_id, request.account, best_score)
        left = self._count_uploads_left(project_id, request.account)
        steps = estimate_step(score, baseline), estimate_step(place.best_score, baseline)
        standing = place.best_score, place.place, place.entrants
        return Placement(score, *standing, left, is_shuffled, baseline, *steps, rescaling_gain)

    async def _admit(self, snapshot: Snapshot, request: PredictionsRequest) -> None:
        project_id, digests = snapshot.project_id, self._context.digests
        require_signer(request.account, digests.predictions(project_id, request.file_hash), request.signature)
        if link := request.entry:
            digest = digests.link(project_id, link.commitment, request.file_hash, is_left=link.is_left)
            require_signer(request.account, digest, link.signature)
        if snapshot.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "the public leaderboard closed at the deadline")
        await require_not_revoked(self._context, snapshot, request.account)
        needs_code = snapshot.competition.is_by_invitation
        if needs_code and not await fetch_is_invited(self._context, snapshot, request.account):
            raise decline(NOT_INVITED)

    async def fetch_board(self, snapshot: Snapshot) -> Board:
        """Return a competition's leaderboard. Raises Invalid(NOT_FOUND) if the relayer does not keep it."""
        await self.rows.update_all(snapshot)
        rows = self._require_rows(snapshot.project_id)
        baseline = self._boards.get_baseline(snapshot.project_id, whole=snapshot.competition.is_released)
        return Board(rows, snapshot.competition.is_released, self.list_rows(snapshot), baseline)

    def list_rows(self, snapshot: Snapshot) -> tuple[BoardRow, ...]:
        rows = self._boards.list_rows(snapshot.project_id)
        names = self._tables.names.list_shown_names((row.account for row in rows), is_class=snapshot.is_class)
        return rank_board(replace(row, name=names[row.account]) for row in rows)

    def read_published(self, snapshot: Snapshot, account: Address | None) -> bytes:
        """Return an account's predictions, or the labels. Raises Invalid(WRONG_PHASE) while they are secret."""
        if not snapshot.competition.is_released:
            raise Invalid(Reason.WRONG_PHASE, "labels and predictions are published when the test set is released")
        if account is None:
            return self._database.read_file(snapshot.project_id, LABELS)
        file_hash = self._boards.find_file_hash(snapshot.project_id, account)
        return self._database.read_file(snapshot.project_id, name_predictions(account, file_hash))

    def delete_files(self, project_id: ProjectId) -> None:
        """Delete a competition's labels and predictions. The scores stay, because they order the models' scoring."""
        with self._database.transaction():
            self._database.delete_leaderboard_files(project_id)
            self._tables.competitions.set_split_rows(project_id, 0)
        self._splits.pop(project_id, None)

    def _require_rows(self, project_id: ProjectId) -> int:
        if not (rows := self.count_rows(project_id)):
            raise Invalid(Reason.NOT_FOUND, "this relayer does not have the labels of the competition's leaderboard")
        return rows

    async def _load_split(self, snapshot: Snapshot) -> PublicSplit:
        project_id = snapshot.project_id
        split = self._splits.get(project_id)
        if split is None:
            rows, spec = self._require_rows(project_id), await self._context.chain.fetch_spec(snapshot)
            labels = self._database.read_file(project_id, LABELS)
            split = self._splits[project_id] = await asyncio.to_thread(build_public_split, spec, labels, rows)
        return split

    def _validate_limits(self, project_id: ProjectId, account: Address, size: int) -> None:
        if not self._count_uploads_left(project_id, account):
            raise decline(f"the leaderboard takes {self._settings.predictions_per_day} uploads a day from an account")
        counts = self._boards.count_uploads(project_id)
        rows, uploads = len(counts.keys() - {account}), sum(counts.values())
        if max(rows, uploads // UPLOADS_PER_ROW) >= self._settings.entries_per_competition:
            raise decline("the leaderboard is full, which does not affect the result")
        self._database.validate_room(project_id, size, is_claim=False)

    def _count_uploads_left(self, project_id: ProjectId, account: Address) -> int:
        since = self._context.now - DAY
        used = sum(one.time > since for one in self._boards.list_uploads(project_id, account))
        return max(0, self._settings.predictions_per_day - used)

    def _save(
        self, project_id: ProjectId, request: PredictionsRequest, file: bytes, score: Micro, rescaling_gain: int
    ) -> None:
        """Store predictions as the account's latest, unless their file is still there, and link them to their entry."""
        account, file_hash, now = request.account, request.file_hash, self._context.now
        known = self._boards.find_upload(project_id, account, file_hash)
        links = sum(one.file_hash == file_hash for one in self._boards.list_links(project_id, account))
        with self._database.transaction():
            if not (known and known.signature):
                upload = Upload(file_hash, score, known.time if known else now, request.signature)
                self._boards.save_upload(project_id, account, upload)
                self._boards.add_rescaling_gain(project_id, file_hash, rescaling_gain)
                self._database.write_file(project_id, name_predictions(account, file_hash), file)
            if (entry := request.entry) and links < LINKS_PER_FILE:
                self._boards.add_link(project_id, account, Link(entry.commitment, file_hash, entry.is_left), now)

    def find_place(self, project_id: ProjectId, account: Address) -> BoardPlace | None:
        score = self._boards.find_best_score(project_id, account)
        return None if score is None else self._boards.compute_place(project_id, account, score)
