"""The public leaderboard: takes the owner's labels, scores entrants' predictions, and publishes both after the release.

`BoardRows` decides which of an account's predictions it shows.
"""

import asyncio
from typing import Final

from services.relayer.board_rows import BoardRows, name_predictions
from services.relayer.choices import NOT_INVITED
from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota, Receive
from services.relayer.joins import fetch_is_invited
from services.relayer.policy import decline
from services.relayer.revocations import require_not_revoked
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

LABELS: Final = "labels"
MAX_LOADED: Final = 8  # splits in memory
LINKS_PER_FILE: Final = 20  # entries with the same predictions; a repeated file is free, so it could fill the table
UPLOADS_PER_ROW: Final = 50  # on average; bounds the table of uploads


class Leaderboards:
    """The public leaderboards of all competitions."""

    def __init__(self, context: Context, rows: BoardRows) -> None:
        self.rows = rows
        self._context = context
        self._database = context.database
        self._settings = context.settings
        self._splits = BoundedDict[ProjectId, PublicSplit](MAX_LOADED)
        self._quota = DailyQuota(context.settings.entries_per_client, "uploads of predictions")
        self._seconds = context.runtime.metrics.histogram("prediction_seconds", "Time to score a file of predictions")

    def count_rows(self, project_id: ProjectId) -> int:
        """Return the number of rows in a competition's public split, or 0 if the relayer does not have its labels."""
        return self._database.read_value("SELECT split_rows FROM competitions WHERE project = ?", project_id) or 0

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
                values = project_id, baseline.score, baseline.step
                self._database.write("INSERT OR IGNORE INTO baselines VALUES (?, ?, ?)", *values)
            if self.count_rows(project_id):
                return
            await asyncio.to_thread(build_public_split, spec, labels, declared.rows)
            self._database.validate_room(project_id, len(labels), is_claim=False)
            with self._database.transaction():
                self._database.track(project_id)
                self._database.write_file(project_id, LABELS, labels)
                # It is fixed before the first upload, so that all scores follow one rule.
                threshold = baseline.threshold if baseline else None
                self._database.write("INSERT OR IGNORE INTO thresholds VALUES (?, ?)", project_id, threshold)
                self._database.write(
                    "UPDATE competitions SET split_rows = ? WHERE project = ?", declared.rows, project_id
                )

    async def accept(self, snapshot: Snapshot, request: PredictionsRequest, receive: Receive, client: str) -> Placement:
        """Score signed predictions, and return the account's place if they count. A repeated file is free."""
        project_id, key = snapshot.project_id, (snapshot.project_id, request.account, request.file_hash)
        await self._admit(snapshot, request)
        split, is_shuffled = await self._load_split(snapshot), False
        async with receive(split.max_file_bytes) as file:
            if keccak(file) != request.file_hash:
                raise Invalid(Reason.BAD_SIGNATURE, "the file's keccak is not the signed file_hash")
            query = "SELECT score FROM uploads WHERE (project, account, file_hash) = (?, ?, ?)"
            if (score := self._database.read_value(query, *key)) is None:
                self._validate_limits(project_id, request.account, len(file))
                self._quota.take(snapshot.name_quota(request.account, client))
                with self._seconds.time():
                    score = await asyncio.to_thread(split.score, file, self.get_baseline(project_id, whole=True))
                is_shuffled = await asyncio.to_thread(looks_shuffled, split, file)
                self._validate_limits(project_id, request.account, len(file))  # concurrent uploads passed the first
            self._save(project_id, request, file, score)
        await self.rows.update(snapshot, request.account)
        known, baseline = self.find_place(project_id, request.account), self.get_baseline(project_id)
        place = self._place(project_id, request.account, max(score, known.best_score) if known else score)
        left, step = self._count_uploads_left(project_id, request.account), estimate_step(score, baseline)
        return Placement(score, place.best_score, place.place, place.entrants, left, is_shuffled, baseline, step)

    async def _admit(self, snapshot: Snapshot, request: PredictionsRequest) -> None:
        project_id, digests = snapshot.project_id, self._context.digests
        require_signer(request.account, digests.predictions(project_id, request.file_hash), request.signature)
        if link := request.entry:
            digest = digests.link(project_id, link.commitment, request.file_hash, is_left=link.is_left)
            require_signer(request.account, digest, link.signature)
        if snapshot.phase is not Phase.REGISTRATION:
            raise Invalid(Reason.WRONG_PHASE, "the public leaderboard closed at the deadline")
        await require_not_revoked(self._context, snapshot, request.account)
        if snapshot.competition.slots and not await fetch_is_invited(self._context, snapshot, request.account):
            raise decline(NOT_INVITED)

    async def fetch_board(self, snapshot: Snapshot) -> Board:
        """Return a competition's leaderboard. Raises Invalid(NOT_FOUND) if the relayer does not keep it."""
        await self.rows.update_all(snapshot)
        rows = self._require_rows(snapshot.project_id)
        baseline = self.get_baseline(snapshot.project_id, whole=snapshot.competition.is_released)
        return Board(rows, snapshot.competition.is_released, self.list_rows(snapshot), baseline)

    def get_baseline(self, project_id: ProjectId, *, whole: bool = False) -> Baseline | None:
        """Return the baseline's score and step. Only the `whole` one has the secret threshold."""
        row = self._database.read_row("SELECT score, step FROM baselines WHERE project = ?", project_id)
        threshold = self._database.read_value("SELECT score FROM thresholds WHERE project = ?", project_id)
        return None if row is None else Baseline(row["score"], row["step"], threshold if whole else None)

    def list_rows(self, snapshot: Snapshot) -> tuple[BoardRow, ...]:
        rows = self._database.read(
            "SELECT account, coalesce(name, ''), score,"
            " (SELECT count(*) FROM uploads WHERE uploads.project = board.project AND uploads.account = board.account),"
            " board.time, file_hash, board.signature FROM board LEFT JOIN names USING (account) WHERE project = ?",
            snapshot.project_id,
        )
        return rank_board(BoardRow(0, *row) for row in rows)

    def read_published(self, snapshot: Snapshot, account: Address | None) -> bytes:
        """Return an account's predictions, or the labels. Raises Invalid(WRONG_PHASE) while they are secret."""
        if not snapshot.competition.is_released:
            raise Invalid(Reason.WRONG_PHASE, "labels and predictions are published when the test set is released")
        name = name_predictions(account, self.rows.find_file_hash(snapshot.project_id, account)) if account else LABELS
        return self._database.read_file(snapshot.project_id, name)

    def delete_files(self, project_id: ProjectId) -> None:
        """Delete a competition's labels and predictions. The scores stay, because they order the models' scoring."""
        with self._database.transaction():
            statement = "DELETE FROM files WHERE project = ? AND (name = ? OR name LIKE 'predictions/%')"
            self._database.write(statement, project_id, LABELS)
            self._database.write("UPDATE competitions SET split_rows = 0 WHERE project = ?", project_id)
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
        rows = self._database.read_value(
            "SELECT count(DISTINCT account) FROM uploads WHERE project = ? AND account != ?", project_id, account
        )
        uploads = self._database.read_value("SELECT count(*) FROM uploads WHERE project = ?", project_id)
        if max(rows, uploads // UPLOADS_PER_ROW) >= self._settings.entries_per_competition:
            raise decline("the leaderboard is full, which does not affect the result")
        self._database.validate_room(project_id, size, is_claim=False)

    def _count_uploads_left(self, project_id: ProjectId, account: Address) -> int:
        used: int = self._database.read_value(
            "SELECT count(*) FROM uploads WHERE project = ? AND account = ? AND time > ?",
            *(project_id, account, self._context.now - DAY),
        )
        return max(0, self._settings.predictions_per_day - used)

    def _save(self, project_id: ProjectId, request: PredictionsRequest, file: bytes, score: Micro) -> None:
        """Store predictions as the account's latest, unless their file is still there, and link them to their entry."""
        key, now, database = (project_id, request.account, request.file_hash), self._context.now, self._database
        same = "(project, account, file_hash) = (?, ?, ?)"
        known = database.read_row(f"SELECT * FROM uploads WHERE {same}", *key)  # noqa: S608
        links = database.read_value(f"SELECT count(*) FROM links WHERE {same}", *key)  # noqa: S608
        with database.transaction():
            if not (known and known["signature"]):
                values = score, known["time"] if known else now, request.signature
                database.write("INSERT OR REPLACE INTO uploads VALUES (?, ?, ?, ?, ?, ?)", *key, *values)
                database.write_file(project_id, name_predictions(*key[1:]), file)
            if (link := request.entry) and links < LINKS_PER_FILE:
                entry = request.account, link.commitment, request.file_hash, link.is_left, now
                database.write("INSERT OR IGNORE INTO links VALUES (?, ?, ?, ?, ?, ?)", project_id, *entry)

    def find_place(self, project_id: ProjectId, account: Address) -> BoardPlace | None:
        query = "SELECT score FROM board WHERE project = ? AND account = ?"
        score = self._database.read_value(query, project_id, account)
        return None if score is None else self._place(project_id, account, score)

    def _place(self, project_id: ProjectId, account: Address, score: Micro) -> BoardPlace:
        query = "SELECT count(*), total(score > ?) FROM board WHERE project = ? AND account != ?"
        ((others, better),) = self._database.read(query, score, project_id, account)
        return BoardPlace(score, int(better) + 1, others + 1)
