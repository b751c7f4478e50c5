"""Checks and accepts the models that entrants leave with the relayer, plain or encrypted."""

import asyncio
from dataclasses import replace
from functools import partial
from hashlib import sha256
from math import ceil
from typing import Final

from services.relayer.bonds import Bonds
from services.relayer.bookings import Bookings
from services.relayer.competitions import Snapshot
from services.relayer.context import Context, DailyQuota, ReceiveModel
from services.relayer.counting import Counting
from services.relayer.joins import fetch_is_invited
from services.relayer.model import ACCEPTING, Model, describe_model
from services.relayer.policy import decline
from services.relayer.registrations import Registrations
from services.relayer.reservations import Reservation
from services.relayer.revocations import require_not_revoked
from services.relayer.signatures import verify_encrypted, verify_plain
from services.relayer.tables.models import Models
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.core.types import EcdsaSignature
from zarathustra.formats.model_file import validate_submission
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.formats.release_key import OVERHEAD_BYTES
from zarathustra.formats.spec import ProjectSpec
from zarathustra.relaying.codes import Problem, Refusal
from zarathustra.relaying.messages import ClaimRequest, EncryptedRequest, require_signer
from zarathustra.relaying.responses import Entry
from zarathustra.runtime.rate_limits.per_client import name_site
from zarathustra.runtime.uploads.manifest import Manifest
from zarathustra.runtime.uploads.spool import Lease
from zarathustra.store.unixfs import compute_cid

SENDER_BYTES: Final = 3  # too few to recover an IP address from
QUOTA_BYTES: Final = 8 << 20  # a larger early model counts as several, so that one IP address cannot fill the disk
QUOTA_SECONDS: Final = 60  # so does a slower one
TERMS: Final = ("min_gain", "signature", "is_private", "work", "seconds", "sequence", "public_score")
WRONG_FILE: Final = "the file is not the entry that was registered"


class Intake:
    """The uploads of models. Every limit is checked here, while the entrant can still go elsewhere."""

    def __init__(
        self,
        context: Context,
        models: Models,
        bonds: Bonds,
        bookings: Bookings,
        registrations: Registrations,
        counting: Counting,
    ) -> None:
        self._context = context
        self._chain = context.chain
        self._database = context.database
        self._tables = context.tables
        self._settings = context.settings
        self._models = models
        self._bonds = bonds
        self._bookings = bookings
        self._registrations = registrations
        self._counting = counting
        self._quota = DailyQuota(
            context.settings.entries_per_client, f"entries of {QUOTA_BYTES >> 20} MiB and {QUOTA_SECONDS} seconds"
        )

    async def accept(self, snapshot: Snapshot, request: ClaimRequest, receive: ReceiveModel, client: str) -> Entry:
        """Store a registered model with its salt and signed claim."""
        cid, salt = request.parameters_cid, request.salt
        commitment = self._context.digests.commitment(snapshot.project_id, request.account, cid, salt)
        verify_plain(self._context, snapshot.project_id, request, commitment)
        model = replace(self._build(snapshot, request, commitment, request.signature, client), cid=cid, salt=salt)
        await self._apply_class_rule(snapshot, model)
        if self._update_known(model):
            return self._describe(snapshot, model)
        architecture = await self._admit(snapshot, model)
        reserve = partial(self._reserve, snapshot, model, set(), client)
        async with receive(compute_max_parameters_bytes(architecture), reserve) as content:
            # The reveal names this CID, so any other file, or another spelling of the CID, would lose the bond.
            if await asyncio.to_thread(compute_cid, content) != cid:
                raise Invalid(Reason.CID_MISMATCH, WRONG_FILE)
            await asyncio.to_thread(validate_submission, architecture, content)
            return await self._store(snapshot, model, content, client)

    async def accept_encrypted(
        self, snapshot: Snapshot, request: EncryptedRequest, receive: ReceiveModel, client: str
    ) -> Entry:
        """Store a registered model that is encrypted to the release key. Only its size can be checked for now."""
        account, commitment, file_hash = request.account, request.commitment, request.file_hash
        verify_encrypted(self._context, snapshot.project_id, request)
        model = replace(self._build(snapshot, request, commitment, request.claim_signature, client), work=request.work)
        model = replace(model, is_encrypted=True, file=f"models/{keccak(account + commitment + file_hash).hex()}")
        model = replace(model, public_score=request.public_score)
        await self._apply_class_rule(snapshot, model)
        if self._update_known(model):
            return self._describe(snapshot, model)
        architecture = await self._admit(snapshot, model)
        await self._save_public_key(snapshot)
        await self._counting.save_rule(snapshot)
        if await self._renew(snapshot, model):
            return self._describe(snapshot, model)
        chosen = await self._registrations.choices.fetch_chosen(snapshot, account)
        reserve = partial(self._reserve, snapshot, model, chosen, client)
        async with receive(compute_max_parameters_bytes(architecture) + OVERHEAD_BYTES, reserve) as content:
            if (await asyncio.to_thread(sha256, content)).digest() != file_hash:
                raise Invalid(Reason.BAD_SIGNATURE, "the file's SHA-256 is not the signed file_hash")
            if len(content) <= OVERHEAD_BYTES:
                raise Invalid(Reason.BAD_DATA, "the file is too short to be an encrypted entry")
            return await self._store(snapshot, model, content, client)

    def _build(
        self,
        snapshot: Snapshot,
        request: ClaimRequest | EncryptedRequest,
        commitment: bytes,
        consent: EcdsaSignature,
        client: str,
    ) -> Model:
        """Build a request's row. Raises Invalid(BAD_SIGNATURE) unless `consent` is the signed claim."""
        project_id = snapshot.project_id
        require_signer(request.account, self._context.digests.claim(project_id, commitment, request.min_gain), consent)
        return Model(
            project=project_id,
            account=request.account,
            commitment=commitment,
            min_gain=request.min_gain,
            signature=consent,
            is_early=not snapshot.competition.is_released,
            is_private=request.is_private,
            sender=keccak(f"{project_id} {name_site(client)}".encode())[:SENDER_BYTES],
            file=f"models/{commitment.hex()}",
            sequence=request.sequence,
            stored_at=self._context.now,
        )

    async def _apply_class_rule(self, snapshot: Snapshot, model: Model) -> None:
        """Refuse a private entry in a class that its host grades, and save the key with which she gets plain ones."""
        if not await self._context.fetch_host_grades(snapshot):
            return
        can_submit_again = snapshot.phase is Phase.REGISTRATION  # later, a refusal would cost the student's grade
        if model.is_private and can_submit_again:
            raise Refusal.PRIVATE_ENTRY.build_error()
        await self._save_public_key(snapshot)

    def _update_known(self, model: Model) -> bool:
        """Apply a repeated upload's terms, and return True, if the relayer does not need the file again."""
        if (known := self._models.find(*model.key)) is None:
            return False
        if _is_replay(model, known):
            return True
        if known.problem:
            return False
        # After the release, any other relayer can send the decrypted model. That must not cancel the booked copy.
        is_unchecked = known.is_encrypted and known.gain is None
        if is_unchecked and known.is_early == model.is_early:
            return False
        self._apply_terms(model, known)
        return True

    def _apply_terms(self, model: Model, known: Model) -> None:
        """Give a stored model a repeated upload's lower minimum gain, and its newer wish for privacy."""
        if model.min_gain < known.min_gain:
            self._models.update(known, min_gain=model.min_gain, signature=model.signature)
        if model.sequence > known.sequence:
            self._models.update(known, is_private=model.is_private, sequence=model.sequence)

    async def _renew(self, snapshot: Snapshot, model: Model) -> bool:
        """Apply an upload's terms if its very file is already stored, and return whether it is."""
        known = self._models.find(*model.key)
        if known is None or known.problem or known.file != model.file:
            return False
        model = replace(model, seconds=known.seconds)
        if model.work != known.work:
            content = self._database.read_file(known.project, known.file)
            model = replace(model, seconds=await self._bookings.estimate_seconds(snapshot, model, content))
            self._bookings.validate(snapshot, model, None)
        if not self._update_known(model):
            values = vars(self._complete(model))
            self._models.update(known, **{name: values[name] for name in TERMS})
        return True

    def _complete(self, model: Model) -> Model:
        """Keep an earlier upload's time, and its public score unless this upload states one."""
        if (known := self._models.find(*model.key)) is None:
            return model
        score = known.public_score if model.public_score is None else model.public_score
        return replace(model, public_score=score, stored_at=known.stored_at)

    async def _admit(self, snapshot: Snapshot, model: Model) -> AnyArchitecture:
        """Return the project's architecture. Raises Invalid unless the relayer can see this entry through."""
        spec = await self._chain.fetch_spec(snapshot)
        architecture = require_exact(spec)
        if any(claim.bond and model.is_entry_of(claim) for claim in self._context.list_own_claims(snapshot).values()):
            return architecture  # the relayer has lost its disk, and needs the model for the reveal
        if snapshot.phase not in ACCEPTING:
            raise Invalid(Reason.WRONG_PHASE, "too late: claims are closed")
        if objection := self._bonds.find_objection(snapshot):
            raise decline(objection)
        if snapshot.has_prize:  # the host of a class can grade without our evaluator
            await self._bookings.require_engine(architecture.engine)
            await self._bookings.require_base(spec.pinned_base.name if spec.pinned_base else "")
        self._validate_limits(model)
        await self._require_entry(snapshot, model)
        # After the release, the entry's status shows either obstacle at once, and the relayer keeps trying.
        if model.is_early and snapshot.has_prize:
            digest = self._context.digests.claim(model.project, model.commitment, model.min_gain)
            await self._context.require_consent(snapshot, model.account, digest, model.signature)
            if shortage := await self._bonds.reserve(snapshot):
                raise decline(shortage)
        if snapshot.has_prize and isinstance(architecture, OpenArchitecture):
            await self._bookings.load_baseline(snapshot, architecture)
        return architecture

    async def _require_entry(self, snapshot: Snapshot, model: Model) -> None:
        """Raise Invalid unless an entry could count. An invited account uploads one before it chooses it."""
        await require_not_revoked(self._context, snapshot, model.account)
        if self._counting.is_dropped(snapshot, model):
            raise decline("this entry is not one of those that count, so only its author can claim with it")
        may_be_chosen = snapshot.competition.is_by_invitation and snapshot.phase is Phase.REGISTRATION
        if not (may_be_chosen and await fetch_is_invited(self._context, snapshot, model.account)):
            await self._registrations.require_entry(snapshot, model.account, model.commitment)

    async def _save_public_key(self, snapshot: Snapshot) -> None:
        """Keep the published release key, so that decrypting does not depend on the metadata staying available."""
        if not self._tables.competitions.get_public_key(snapshot.project_id):
            if (key := (await self._chain.fetch_published_metadata(snapshot)).release_key) is None:
                raise Invalid(Reason.BAD_TERMS, "the competition was published without a release key")
            self._tables.competitions.save_public_key(snapshot.project_id, key)

    def _reserve(self, snapshot: Snapshot, model: Model, chosen: set[bytes], client: str, manifest: Manifest) -> Lease:
        """Reserve storage for an announced model, or raise Invalid before its first block is sent."""
        if model.cid and manifest.root.cid != model.cid:
            raise Invalid(Reason.CID_MISMATCH, WRONG_FILE)
        reservations, quota = self._database.reservations, snapshot.name_quota(model.account, client)
        if known := reservations.find(model.key):
            if known.manifest == manifest:
                return known.lease
            known.lease.end()
        others, sender = reservations.list_active(), name_site(quota)
        # A manifest is cheap to send, so it must not hold more storage than its sender could fill today.
        pending = sum(ceil(one.manifest.size / QUOTA_BYTES) for one in others if one.sender == sender)
        self._quota.validate(quota, pending + (ceil(manifest.size / QUOTA_BYTES) if model.is_early else 1))
        is_only = all((one.project, one.account) != model.key[:2] for one in others)  # two cannot replace one file
        dropped = self._counting.list_dropped(snapshot, self._complete(model), chosen) if is_only else []
        self._validate_room(model, manifest.size, next(iter(dropped), None))
        lease = Lease(str(model.key))
        reservations.add(Reservation(*model.key, sender, manifest, lease))
        return lease

    def _validate_room(self, model: Model, size: int, replaced: Model | None) -> None:
        files = [one.file for one in (replaced, self._models.find(*model.key)) if one]
        growth = size - sum(self._database.measure_file(model.project, name) for name in files)
        self._database.validate_room(model.project, growth, is_claim=not model.is_early)

    async def _store(self, snapshot: Snapshot, model: Model, content: bytes, client: str) -> Entry:
        model = replace(model, seconds=await self._bookings.estimate_seconds(snapshot, model, content))
        chosen = await self._registrations.choices.fetch_chosen(snapshot, model.account)
        if self._update_known(model):  # it was scored during the upload
            return self._describe(snapshot, model)
        self._validate_limits(model)
        dropped = self._counting.list_dropped(snapshot, row := self._complete(model), chosen)
        replaced = next(iter(dropped), None)
        if reservation := self._database.reservations.find(model.key):
            reservation.lease.end()
        if reservation is None or reservation.manifest.size < len(content):
            self._validate_room(model, len(content), replaced)
        self._bookings.validate(snapshot, model, replaced)
        units = ceil(max(len(content) / QUOTA_BYTES, model.seconds / QUOTA_SECONDS)) if model.is_early else 1
        self._quota.take(snapshot.name_quota(model.account, client), units)
        with self._database.transaction():
            self._tables.competitions.track(model.project)
            self._models.add(row, content)
            for one in dropped:
                self._database.delete_file(one.project, one.file)
                self._models.update(one, file="", problem=Problem.REPLACED)
        return replace(self._describe(snapshot, model), replaced=replaced.commitment if replaced else None)

    def _validate_limits(self, model: Model) -> None:
        """Raise Invalid(RELAYER_DECLINED) at a limit. Models that were left early cannot use up later ones' share."""
        others, own = self._models.count_others(model)
        if own >= self._settings.entries_per_account:
            raise decline(f"the relayer takes {self._settings.entries_per_account} entries per account")
        if others >= self._settings.entries_per_competition:
            raise decline("the relayer takes no more entries in this competition")

    def _describe(self, snapshot: Snapshot, model: Model) -> Entry:
        return describe_model(snapshot, self._models.find(*model.key) or model, self._context.wallet.address)


def _is_replay(model: Model, known: Model) -> bool:
    """Return whether an encrypted upload was signed before the stored one, so that it must change nothing."""
    if not model.is_encrypted:
        return False
    # Only a newer message brings a replaced entry back, because that can replace another entry in turn.
    min_sequence = known.sequence + 1 if known.is_replaced else known.sequence
    return model.sequence < min_sequence


def require_exact(spec: ProjectSpec) -> AnyArchitecture:
    """Return a project's architecture. Raises Invalid(RELAYER_DECLINED) unless all machines compute the same scores.

    The contract cannot check this. With an owner's code or a floating-point engine, a true claim could lose its bond.
    """
    try:
        architecture = spec.architecture
        if spec.is_competition and spec.evaluator.holdout:  # parsing it rejects engines that are not bit-exact
            return architecture
    except Invalid as error:
        raise decline(f"the relayer cannot score this competition exactly: {error.message}") from error
    raise decline("the relayer cannot score this competition exactly: its evaluator has no hidden test set")
