"""The models that entrants leave with the relayer: checks and stores them, and reports their progress."""

import asyncio
from dataclasses import dataclass
from typing import Final

from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota, Receive
from services.relayer.policy import Standing, decline
from zarathustra.core.competition import ClaimStatus, Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, EcdsaSignature, Micro, ProjectId
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.evaluators.holdout import BLOCKS, find_holdout
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.open_architecture import AnyArchitecture, parse_any_architecture
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.relaying.messages import ClaimRequest, require_signer
from zarathustra.relaying.responses import Entry, EntryState
from zarathustra.runtime.rate_limits.per_client import name_site
from zarathustra.store.unixfs import compute_cid

ACCEPTING: Final = (Phase.REGISTRATION, Phase.AWAITING_TEST_SET, Phase.CHECKING, Phase.CLAIMS)
ALL_MODEL_FILES: Final = "models/*"
SENDER_BYTES: Final = 3  # too few to recover an IP address from


@dataclass(frozen=True)
class Model:
    """A row of the table `models`.

    `is_early` means that it arrived before the release, so `min_gain` says nothing about its quality. `score` and
    `gain` are None until it is scored. A `problem` says why it will never be claimed, and an `obstacle` why the
    relayer cannot pay its bond for now. `sender` is a hash of the IP address that uploaded it, and `attempts` counts
    its turns at the evaluator.
    """

    project: ProjectId
    commitment: bytes
    account: Address
    cid: Cid
    salt: bytes
    min_gain: Micro
    signature: EcdsaSignature
    is_early: bool
    registered_at: int | None
    score: Micro | None
    gain: Micro | None
    problem: str
    obstacle: str
    sender: bytes
    attempts: int

    @property
    def standing(self) -> Standing:
        return Standing(self.gain or Micro(0), self.registered_at or 0)

    @property
    def file_name(self) -> str:
        return name_model_file(self.commitment)


class Models:
    """The store of entrants' models and signed claims."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._database = context.database
        self._settings = context.settings
        self._quota = DailyQuota(context.settings.entries_per_client, "models")

    def select(self, project_id: ProjectId, condition: str, *values: object) -> list[Model]:
        """Return a competition's models that match an SQL condition, which may end with an order and a limit."""
        query = f"SELECT * FROM models WHERE project = ? AND {condition}"  # noqa: S608  (conditions are literals)
        return [Model(**row) for row in self._database.read(query, project_id, *values)]

    def set_problem(self, model: Model, problem: str) -> None:
        statement = "UPDATE models SET problem = ? WHERE project = ? AND commitment = ?"
        self._database.write(statement, problem, model.project, model.commitment)

    def set_obstacle(self, model: Model, obstacle: str) -> None:
        if obstacle != model.obstacle:
            statement = "UPDATE models SET obstacle = ? WHERE project = ? AND commitment = ?"
            self._database.write(statement, obstacle, model.project, model.commitment)

    def find_objection(self, snapshot: Snapshot) -> str:
        """Return why the relayer lends no bond in a competition, or an empty string if it may."""
        terms = self._context.chain.terms
        if objection := terms.find_objection(snapshot.project, snapshot.competition):
            return objection
        return "" if terms.count_bonds(snapshot.params) else "this competition's bond is too large for the relayer"

    async def accept(self, snapshot: Snapshot, request: ClaimRequest, receive: Receive, client: str) -> Entry:
        """Store a registered model with its salt and signed claim. For a known model, keep the lower `min_gain`."""
        digests, project_id = self._context.digests, snapshot.project_id
        commitment = digests.commitment(project_id, request.account, request.parameters_cid, request.salt)
        require_signer(request.account, digests.claim(project_id, commitment, request.min_gain), request.signature)
        if self.select(project_id, "commitment = ?", commitment):
            self._database.write(
                "UPDATE models SET min_gain = ?1, signature = ?2"
                " WHERE (project, commitment) = (?3, ?4) AND min_gain > ?1",
                *(request.min_gain, request.signature, project_id, commitment),
            )
        else:
            await self._require_claimable(snapshot, request.account, commitment)
            await self._store(snapshot, request, commitment, receive, client)
        return await self.describe(snapshot, self.select(project_id, "commitment = ?", commitment)[0])

    async def _require_claimable(self, snapshot: Snapshot, account: Address, commitment: bytes) -> None:
        if snapshot.phase not in ACCEPTING:
            raise Invalid(Reason.WRONG_PHASE, "too late: claims are closed")
        if objection := self.find_objection(snapshot):
            raise decline(objection)
        self._validate_limits(snapshot, account, 0)
        is_queued = self._database.read_row(
            "SELECT 1 FROM entries WHERE (project, account, commitment, state) = (?, ?, ?, 'queued')",
            *(snapshot.project_id, account, commitment),
        )
        holdout = self._context.chain.holdout
        if not is_queued and not (await holdout.fetch_entry(snapshot.project_id, account, commitment)).registered_at:
            raise Invalid(Reason.NOT_FOUND, "the account has not registered an entry with this CID and salt")

    async def _store(
        self, snapshot: Snapshot, request: ClaimRequest, commitment: bytes, receive: Receive, client: str
    ) -> None:
        project_id = snapshot.project_id
        architecture = require_exact(*await self._context.chain.fetch_definition(snapshot))
        async with receive(compute_max_parameters_bytes(architecture)) as content:
            # The reveal names this CID, so any other file, or another spelling of the CID, would lose the bond.
            if await asyncio.to_thread(compute_cid, content) != request.parameters_cid:
                raise Invalid(Reason.CID_MISMATCH, "the file is not the entry that was registered")
            await asyncio.to_thread(validate_submission, architecture, content)
            self._validate_limits(snapshot, request.account, len(content))
            self._quota.take(client)
            with self._database.transaction():
                self._database.track(project_id)
                self._database.write_file(project_id, name_model_file(commitment), content)
                self._database.write(
                    "INSERT OR IGNORE INTO models VALUES (?, ?, ?, ?, ?, ?, ?, ?, NULL, NULL, NULL, '', '', ?, 0)",
                    *(project_id, commitment, request.account, request.parameters_cid, request.salt),
                    *(request.min_gain, request.signature, not snapshot.competition.is_released),
                    keccak(f"{project_id} {name_site(client)}".encode())[:SENDER_BYTES],
                )

    def _validate_limits(self, snapshot: Snapshot, account: Address, size: int) -> None:
        """Raise Invalid(RELAYER_DECLINED) at a limit. Models that were left early cannot use up later ones' share."""
        project_id, is_released = snapshot.project_id, snapshot.competition.is_released
        ((total, own),) = self._database.read(
            "SELECT total(is_early != ?), total(account = ?) FROM models WHERE project = ?",
            *(is_released, account, project_id),
        )
        if own >= self._settings.entries_per_account:
            raise decline(f"the relayer takes {self._settings.entries_per_account} entries per account")
        if total >= self._settings.entries_per_competition:
            raise decline("the relayer takes no more entries in this competition")
        self._database.validate_room(project_id, size, is_claim=is_released)

    async def list_entries(self, snapshot: Snapshot, account: Address) -> tuple[Entry, ...]:
        """Return the state of each of an account's registrations and models."""
        query = "SELECT commitment, state FROM entries WHERE project = ? AND account = ? ORDER BY rowid"
        entries = {
            one: Entry(one, EntryState(state))
            for one, state in self._database.read(query, snapshot.project_id, account)
        }
        for model in self.select(snapshot.project_id, "account = ? ORDER BY rowid", account):
            entries[model.commitment] = await self.describe(snapshot, model)
        return tuple(entries.values())

    async def describe(self, snapshot: Snapshot, model: Model) -> Entry:
        query = "SELECT state FROM bonds WHERE project = ? AND commitment = ?"
        if self._database.read_value(query, model.project, model.commitment) in ("paid", "returned", "lost"):
            state, detail = await self._describe_claim(snapshot, model)
        else:
            state, detail = describe_unclaimed(snapshot, model)
        return Entry(model.commitment, state, detail, model.score, model.gain)

    async def _describe_claim(self, snapshot: Snapshot, model: Model) -> tuple[EntryState, str]:
        holdout = self._context.chain.holdout
        number = (await holdout.fetch_entry(model.project, model.account, model.commitment)).number
        if not number:  # a reorg has removed the claim
            return describe_unclaimed(snapshot, model)
        status = (await holdout.fetch_claim(model.project, number)).status
        if status is ClaimStatus.WON:
            return EntryState.WON, ""
        if status is ClaimStatus.FAILED:
            return EntryState.LOST, "the operators did not confirm the claim"
        return (EntryState.LOST, "another claim won") if snapshot.phase.is_over else (EntryState.CLAIMED, "")


def describe_unclaimed(snapshot: Snapshot, model: Model) -> tuple[EntryState, str]:
    """Return the state of a model for which the relayer has paid no bond, with an explanation."""
    if model.problem:
        return EntryState.DECLINED, model.problem
    if model.gain is not None and model.gain < snapshot.params.min_gain:
        return EntryState.LOST, "the entry does not beat the baseline"
    if model.gain is not None and model.gain < model.min_gain:
        return EntryState.DECLINED, f"the entry gains {model.gain} millionths, less than the {model.min_gain} claimed"
    if snapshot.phase not in ACCEPTING:
        return EntryState.LOST, "claims closed without a claim for this entry"
    if model.obstacle:
        return EntryState.DECLINED, model.obstacle
    return (EntryState.HELD if model.gain is None else EntryState.SCORED), ""


def require_exact(architecture: bytes, evaluator: bytes) -> AnyArchitecture:
    """Parse a project's architecture. Raises Invalid(RELAYER_DECLINED) unless all machines compute the same scores.

    The contract cannot check this. With an owner's code or a floating-point engine, a true claim could lose its bond.
    """
    try:
        parsed = parse_any_architecture(architecture)
        if find_holdout(evaluator) is not None:
            parse_evaluator(evaluator, parsed.engine, rounds=BLOCKS)  # rejects engines that are not bit-exact
            return parsed
    except Invalid as error:
        raise decline(f"the relayer cannot score this competition exactly: {error.message}") from error
    raise decline("the relayer cannot score this competition exactly: its evaluator has no hidden test set")


def name_model_file(commitment: bytes) -> str:
    return f"models/{commitment.hex()}"
