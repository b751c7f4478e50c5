"""Tickets: local files with the salt and CID needed to reveal a commitment. They are saved before anything is paid.

    <folder>/<chain id>-<project id>-<commitment>.json            open ticket: may still need its commit or reveal
    <folder>/<chain id>-<project id>-<commitment>.safetensors     the file to upload, sealed or plain
    <folder>/<chain id>-<project id>-<commitment>.payer           empty marker: another account pays the bond
    <folder>/<chain id>-<project id>-<commitment>.accepted        `waivers/1`: the ids of the accepted rules
    <folder>/<chain id>-<project id>-<commitment>.note            the contributor's note, until a relayer has it
    <folder>/<chain id>-<project id>-<commitment>.payment         payment journal, as in `payment_folder.py`
    <folder>/finished/<chain id>-<project id>-<commitment>.json   archived ticket: the submission is final

A plain model has a `ticket/1`. A sealed one has a `ticket/2`, which adds its key and its offer's terms. Only those
terms ever change. A ticket does not store the submission's index, which is read from the chain. The file is enough to
find and decrypt the model, so only its owner can read it.
"""

import fnmatch
import json
import os
import re
import secrets
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.port import Deployment
from zarathustra.core.config_files import parse_json
from zarathustra.core.decoding import NotUnicodeError, decode_unicode
from zarathustra.core.digests import commitment
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import RULES, Accepted, Rule, parse_accept
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import KEY_BYTES, Recipients, Seller
from zarathustra.core.types import MAX_OPERATORS, Address, BlockNumber, Cid, ProjectId, SetVersion, Wei
from zarathustra.formats.sealed_model import hash_key
from zarathustra.sdk.accounts.payment_journal import Payment
from zarathustra.store.cid import canonical_cid
from zarathustra.system.atomic_files import PRIVATE, create_file, lock_folder, replace_file, sync_folder

FORMAT: Final = "ticket/1"
SEALED_FORMAT: Final = "ticket/2"
ACCEPTED_FORMAT: Final = "waivers/1"
MAX_TICKET_BYTES: Final = 32 * 1024  # room for the keys of the largest operator set
SALT_LENGTH: Final = 32
MAX_PRICE: Final = 2**96 - 1
FINISHED: Final = "finished"
_HEX: Final = re.compile(r"([0-9a-fA-F]{2})*")
# Matches temporary files, tickets and models. Users may keep other files in the folder.
_OWN_NAME: Final = re.compile(r"\.?\d+-\d+-[0-9a-f]{64}\.(json|safetensors)(\.[0-9a-f]{16})?")


@dataclass(frozen=True)
class Seal:
    """The private facts about a sealed file: the plain model's CID, and what it takes to open or rebuild the file."""

    model_cid: Cid
    key: bytes = field(repr=False)
    recipients: Recipients
    is_price_stated: bool = False  # by the contributor, so that no later dry run changes it


@dataclass(frozen=True)
class OfferTerms:
    """The terms that an offer publishes beside a sealed file's CID."""

    price: Wei
    key_hash: bytes
    paid_limit: Wei | None = None  # see `core.returned_offers`; None on a market whose offers have none

    def describe_amounts(self) -> dict[str, str]:
        """Return the JSON fields that `parse_offer_amounts` reads."""
        limit = {} if self.paid_limit is None else {"paid_limit": str(self.paid_limit)}
        return {"price": str(self.price), **limit}


@dataclass(frozen=True)
class Ticket:
    """The private record of one submission: the file's CID and the salt that are needed to reveal its commitment.

    A sealed model's ticket also has an `offer` and a `seal`. Whoever sends the offer for its author gets no `seal`.
    """

    chain_id: int
    market: Address
    contributor: Address
    project_id: ProjectId
    parameters_cid: Cid
    salt: bytes = field(repr=False)
    drawn_at: BlockNumber  # the latest block when the ticket was created; the commit is no earlier
    offer: OfferTerms | None = None
    seal: Seal | None = None

    @property
    def model_cid(self) -> Cid:
        """The CID of the plain model."""
        return self.seal.model_cid if self.seal else self.parameters_cid

    @property
    def key(self) -> bytes | None:
        """The key of a sealed model."""
        return self.seal.key if self.seal else None

    @property
    def seller(self) -> Seller:
        return Seller(self.market, self.project_id, self.contributor)

    def with_price(self, price: Wei, paid_limit: Wei | None = None) -> "Ticket":
        """Return a sealed model's ticket with an offer at this price."""
        if self.seal is None:
            raise ValueError("only a sealed model has a price")
        return replace(self, offer=OfferTerms(price, hash_key(self.seal.key), paid_limit))

    @property
    def commitment(self) -> bytes:
        """The 32 bytes that are committed on chain."""
        return bytes(
            commitment(self.chain_id, self.market, self.project_id, self.contributor, self.parameters_cid, self.salt)
        )

    @property
    def name(self) -> str:
        """The ticket's file name."""
        return _name_ticket(self.chain_id, self.project_id, self.commitment)


@dataclass(frozen=True)
class OpenTickets:
    """The records of an account's unfinished submissions with their paths, and an error for each unreadable file.

    A damaged file must not prevent the other tickets from being revealed in time.
    """

    tickets: list[tuple[Path, Ticket]]
    failures: list[Invalid]


def encode_ticket(ticket: Ticket) -> str:
    """Return the ticket as JSON. That of a sealed model contains its key."""
    document = describe_commitment(ticket)
    if seal := ticket.seal:
        if ticket.offer is None:
            raise ValueError("a sealed model's ticket needs a price")
        document |= {
            "format": SEALED_FORMAT,
            "model_cid": seal.model_cid,
            "key": "0x" + seal.key.hex(),
            "operator_set": seal.recipients.set_id,
            "recipients": ["0x" + key.hex() for key in seal.recipients.keys],
            **ticket.offer.describe_amounts(),
            "is_price_stated": seal.is_price_stated,
        }
    return json.dumps(document, indent=2) + "\n"


def describe_commitment(ticket: Ticket) -> dict[str, object]:
    """Return the fields of `ticket/1`. They open the commitment, but not a sealed model."""
    return {
        "format": FORMAT,
        "chain_id": ticket.chain_id,
        "market": "0x" + ticket.market.hex(),
        "contributor": "0x" + ticket.contributor.hex(),
        "project_id": ticket.project_id,
        "parameters_cid": ticket.parameters_cid,
        "salt": "0x" + ticket.salt.hex(),
        "drawn_at": ticket.drawn_at,
    }


def parse_ticket(text: str) -> Ticket:
    """Parse a ticket's JSON. Raises Invalid(BAD_TICKET) with the cause."""
    document = parse_document(text, FORMAT, SEALED_FORMAT)
    ticket = Ticket(
        parameters_cid=_parse_cid_field(document, "parameters_cid"),
        chain_id=parse_uint_field(document, "chain_id"),
        market=Address(parse_hex_field(document, "market", 20)),
        contributor=Address(parse_hex_field(document, "contributor", 20)),
        project_id=ProjectId(parse_uint_field(document, "project_id")),
        salt=parse_hex_field(document, "salt", SALT_LENGTH),
        drawn_at=BlockNumber(parse_uint_field(document, "drawn_at")),
    )
    if document["format"] == FORMAT:
        return ticket
    return replace(ticket, seal=_parse_seal(document)).with_price(*parse_offer_amounts(document))


def _parse_seal(document: dict[str, Any]) -> Seal:
    listed, is_price_stated = document.get("recipients"), document.get("is_price_stated")
    if not isinstance(listed, list) or not 1 <= len(listed) <= MAX_OPERATORS:
        raise Invalid(Reason.BAD_TICKET, f"recipients is not a list of 1 to {MAX_OPERATORS} keys")
    if not isinstance(is_price_stated, bool):
        raise Invalid(Reason.BAD_TICKET, "is_price_stated is not true or false")
    keys = tuple(parse_hex_field({"a recipient": key}, "a recipient", KEY_BYTES) for key in listed)
    recipients = Recipients(SetVersion(parse_uint_field(document, "operator_set")), keys)
    key = parse_hex_field(document, "key", KEY_BYTES)
    return Seal(_parse_cid_field(document, "model_cid"), key, recipients, is_price_stated)


def parse_document(text: str, *forms: str) -> dict[str, Any]:
    """Parse a JSON object whose `format` field must be one of `forms`. Raises Invalid(BAD_TICKET)."""
    try:
        document = parse_json(text)
    except ValueError as error:
        raise Invalid(Reason.BAD_TICKET, f"the file is not the JSON of {' or '.join(forms)}", cause=error) from error
    if not isinstance(document, dict) or document.get("format") not in forms:
        names = " or ".join(map(repr, forms))
        raise Invalid(Reason.BAD_TICKET, f"the file is not a JSON object with the format {names}")
    return document


def generate_salt() -> bytes:
    """Return a new random salt."""
    return secrets.token_bytes(SALT_LENGTH)


class TicketFolder:
    """On-disk store of tickets (the secrets for revealing submissions), for all of a user's networks and accounts."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @property
    def path(self) -> Path:
        return self._folder

    def create(self, ticket: Ticket, parameters: bytes | None = None) -> Path:
        """Durably save a new ticket and its model, and return the ticket's path.

        The ticket is written atomically, after the model, and never replaces another one. Raises Invalid(BAD_TICKET) if
        it already exists or the folder cannot be written.
        """
        path = self._folder / ticket.name
        with self._lock_for_writing(path):
            self._create(path, ticket, parameters)
        return path

    def create_once(self, ticket: Ticket, parameters: bytes | None, *, known: Collection[Path]) -> tuple[Path, Ticket]:
        """Save a new submission record (ticket), unless a concurrent process has just saved one for the same model.

        `known` lists the tickets that existed when the caller started. Returns the ticket to use, with its path.
        """
        path = self._folder / ticket.name
        with self._lock_for_writing(path):
            duplicate = self._find_duplicate(ticket, known)
            if duplicate is not None:
                return duplicate
            if path not in known:  # a derived salt repeats the name of a damaged ticket, or of a model without one
                path.unlink(missing_ok=True)
                self._remove_incomplete()
            self._create(path, ticket, parameters)
        return path, ticket

    def save_price(self, path: Path, ticket: Ticket) -> None:
        """Replace a ticket with one that differs only in its offer's terms. Raises Invalid(BAD_TICKET)."""
        with self._lock_for_writing(path):
            replace_file(path, encode_ticket(ticket).encode(), mode=PRIVATE)

    def keep_parameters(self, ticket: Ticket, parameters: bytes) -> None:
        """Save a copy of a submission's model unless one exists.

        Raises Invalid(BAD_TICKET) if the folder is unwritable.
        """
        path = _get_model_path(self._folder / ticket.name)
        with self._lock_for_writing(path):
            if not path.exists():
                create_file(path, parameters, mode=PRIVATE)

    def leave_to_payer(self, ticket: Ticket) -> None:
        """Record that another account pays the bond, so `submission resume` will not. Raises Invalid(BAD_TICKET)."""
        self._create_marker(_get_payer_marker_path(self._folder / ticket.name))

    def add_accepted(self, ticket: Ticket, accepted: Accepted) -> None:
        """Record accepted rules, so that they still apply in `submission resume`. Raises Invalid(BAD_TICKET)."""
        if accepted <= self.read_accepted(ticket):
            return
        path = _get_accepted_path(self._folder / ticket.name)
        with self._lock_for_writing(path):
            document = {"format": ACCEPTED_FORMAT, "rules": sorted(accepted | self.read_accepted(ticket))}
            replace_file(path, json.dumps(document).encode(), mode=PRIVATE)

    def read_accepted(self, ticket: Ticket) -> Accepted:
        """Return the rules that were accepted for a ticket. A damaged file accepts none, which is the safe side."""
        path, accepted = self._folder / ticket.name, set[Rule]()
        if _get_force_marker_path(path).exists():
            accepted = {*parse_accept(force=True), Rule.CAPPED_REWARD}
        with suppress(OSError, Invalid, ValueError, KeyError, TypeError):
            names = parse_document(_get_accepted_path(path).read_text(encoding="utf-8"), ACCEPTED_FORMAT)["rules"]
            accepted |= {RULES[name] for name in names if name in RULES}  # a later release may know more rules
        return frozenset(accepted)

    def save_note(self, ticket: Ticket, text: str) -> None:
        """Save or replace a submission's note. Raises Invalid(BAD_TICKET)."""
        path = _get_note_path(self._folder / ticket.name)
        with self._lock_for_writing(path):
            path.unlink(missing_ok=True)
            create_file(path, text.encode(), mode=PRIVATE)

    def read_note(self, ticket: Ticket) -> str:
        """Return a submission's unsent note, or "". Raises Invalid(BAD_TICKET)."""
        try:
            return _get_note_path(self._folder / ticket.name).read_text(encoding="utf-8")
        except FileNotFoundError:
            return ""
        except (OSError, UnicodeDecodeError) as error:
            raise Invalid(Reason.BAD_TICKET, "cannot read the saved note", error=error) from error

    def forget_note(self, ticket: Ticket) -> None:
        with suppress(OSError):  # `finish` tries again
            _get_note_path(self._folder / ticket.name).unlink()

    def _create_marker(self, path: Path) -> None:
        with self._lock_for_writing(path):
            if not path.exists():
                create_file(path, b"", mode=PRIVATE)

    def is_left_to_payer(self, ticket: Ticket) -> bool:
        """Return whether another account was asked to pay the bond."""
        return _get_payer_marker_path(self._folder / ticket.name).exists()

    def open_payment(self, ticket: Ticket) -> Payment:
        """Open the journal that stops an external wallet from being asked twice to pay this submission's bond."""
        return Payment((self._folder / ticket.name).with_suffix(".payment"), "commit")

    def _find_duplicate(self, ticket: Ticket, known: Collection[Path]) -> tuple[Path, Ticket] | None:
        for path in self._list_files(f"{ticket.chain_id}-{ticket.project_id}-*.json"):
            with suppress(Invalid):  # `list_open` reports damaged files
                other = load_ticket(path)
                if path not in known and (other.seller, other.model_cid) == (ticket.seller, ticket.model_cid):
                    return path, other
        return None

    @contextmanager
    def _lock_for_writing(self, path: Path) -> Iterator[None]:
        """Lock the folder for writing, and remove incomplete files afterwards."""
        try:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            with lock_folder(self._folder):
                try:
                    yield
                finally:
                    self._remove_incomplete()
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "cannot save the ticket", path=path, error=error.strerror) from error

    def _create(self, path: Path, ticket: Ticket, parameters: bytes | None) -> None:
        if parameters is not None:
            create_file(_get_model_path(path), parameters, mode=PRIVATE)
        create_file(path, encode_ticket(ticket).encode(), mode=PRIVATE)

    def _remove_incomplete(self) -> None:
        """Remove the temporary files and ticketless models that a killed process left behind."""
        names = set(os.listdir(self._folder))
        for name in filter(_OWN_NAME.fullmatch, names):
            if name.startswith(".") or Path(name).with_suffix(".json").name not in names:
                (self._folder / name).unlink(missing_ok=True)

    def list_open(self, deployment: Deployment, contributor: Address) -> "OpenTickets":
        """Return an account's open tickets on a network, sorted by file name.

        Raises Invalid(BAD_TICKET) if the folder cannot be read, because a bond may depend on its contents.
        """
        found = OpenTickets([], [])
        for path in self._list_files(f"{deployment.chain_id}-*.json"):
            try:
                ticket = load_ticket(path)
            except Invalid as error:
                found.failures.append(error)
                continue
            is_here = deployment.has_project(ticket.chain_id, ticket.market, ticket.project_id)
            if is_here and ticket.contributor == contributor:
                found.tickets.append((path, ticket))
                if ticket.seal:
                    _make_private(path)
        return found

    def list_all(self, chain_id: int, project_id: ProjectId) -> list[Ticket]:
        """Return a project's readable tickets of all accounts, open or archived."""
        pattern, found = f"{chain_id}-{project_id}-*.json", []
        for path in (*self._list_files(pattern), *(self._folder / FINISHED).glob(pattern)):
            with suppress(Invalid):  # `list_open` reports damaged files
                found.append(load_ticket(path))
        return found

    def is_archived(self, ticket: Ticket) -> bool:
        """Return whether a ticket was finished, and has not been put back since."""
        return not (self._folder / ticket.name).exists() and (self._folder / FINISHED / ticket.name).exists()

    def has_ticket(self, chain_id: int, project_id: ProjectId, commitment: bytes) -> bool:
        """Return whether the folder has a readable ticket for a commitment, open or archived."""
        for folder in (self._folder, self._folder / FINISHED):
            with suppress(Invalid):
                return load_ticket(folder / _name_ticket(chain_id, project_id, commitment)).commitment == commitment
        return False

    def _list_files(self, pattern: str) -> list[Path]:
        """Return the files that match a pattern. Unlike `Path.glob`, this raises if the folder is unreadable."""
        try:
            return [self._folder / name for name in sorted(fnmatch.filter(os.listdir(self._folder), pattern))]
        except FileNotFoundError:
            return []
        except OSError as error:
            raise Invalid(
                Reason.BAD_TICKET, "cannot list the tickets", path=self._folder, error=error.strerror
            ) from error

    def find_parameters(self, ticket: Ticket) -> Path | None:
        """Return the path of the model that was saved with a ticket, or None if there is none."""
        path = _get_model_path(self._folder / ticket.name)
        return path if path.exists() else None

    def forget_parameters(self, ticket: Ticket) -> None:
        """Delete the model that was saved with a ticket. Idempotent."""
        with suppress(OSError):  # it only wastes disk space, and `finish` tries again
            _get_model_path(self._folder / ticket.name).unlink(missing_ok=True)

    def finish(self, path: Path) -> None:
        """Archive the ticket of a final submission, and delete its model. Idempotent.

        Raises Invalid(BAD_TICKET) if the folder cannot be written.
        """
        finished = path.parent / FINISHED
        try:
            _get_model_path(path).unlink(missing_ok=True)
            _get_payer_marker_path(path).unlink(missing_ok=True)
            _get_accepted_path(path).unlink(missing_ok=True)
            _get_force_marker_path(path).unlink(missing_ok=True)
            _get_note_path(path).unlink(missing_ok=True)
            path.with_suffix(".payment").unlink(missing_ok=True)
            finished.mkdir(mode=0o700, exist_ok=True)
            path.replace(finished / path.name)
            sync_folder(finished)
            sync_folder(path.parent)
        except FileNotFoundError:
            return
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "cannot archive the ticket", path=path, error=error.strerror) from error


def _make_private(path: Path) -> None:
    """Hide a ticket from the machine's other users. A browser's download, or a copy, is usually readable by all."""
    with suppress(OSError):  # a read-only folder must not prevent the offer
        if path.stat().st_mode & 0o077:
            path.chmod(PRIVATE)


def _name_ticket(chain_id: int, project_id: ProjectId, commitment: bytes) -> str:
    return f"{chain_id}-{project_id}-{commitment.hex()}.json"


def _get_model_path(path: Path) -> Path:
    return path.with_suffix(".safetensors")


def _get_payer_marker_path(path: Path) -> Path:
    return path.with_suffix(".payer")


def _get_accepted_path(path: Path) -> Path:
    return path.with_suffix(".accepted")


def _get_force_marker_path(path: Path) -> Path:
    """Return the path of the empty file with which releases 0.9.0 to 0.12.0 recorded `--force`."""
    return path.with_suffix(".forced")


def _get_note_path(path: Path) -> Path:
    return path.with_suffix(".note")


def load_ticket(path: Path) -> Ticket:
    """Read a ticket's file. Raises Invalid(BAD_TICKET) with the path."""
    try:
        if path.stat().st_size > MAX_TICKET_BYTES:
            raise Invalid(Reason.BAD_TICKET, "the file is too long for a ticket", path=path)
        return parse_ticket(decode_unicode(path.read_bytes()))
    except (OSError, NotUnicodeError) as error:
        raise Invalid(Reason.BAD_TICKET, "cannot read the ticket", path=path, error=error) from error
    except Invalid as error:
        raise Invalid(Reason.BAD_TICKET, error.message, path=path) from error


def parse_uint_field(document: dict[str, Any], name: str) -> int:
    """Return a JSON field that must be a uint256. Raises Invalid(BAD_TICKET)."""
    value = document.get(name)
    if type(value) is not int or not 0 <= value < 2**256:
        raise Invalid(Reason.BAD_TICKET, f"{name} is not a whole number, zero or more")
    return value


def parse_offer_amounts(document: dict[str, Any]) -> tuple[Wei, Wei | None]:
    """Return the field `price`, and the optional field `paid_limit`. Raises Invalid(BAD_TICKET)."""
    paid_limit = _parse_amount_field(document, "paid_limit") if "paid_limit" in document else None
    return _parse_amount_field(document, "price"), paid_limit


def _parse_amount_field(document: dict[str, Any], name: str) -> Wei:
    """Return an amount, which is a string of digits because JavaScript rounds large numbers."""
    digits = _take_text(document, name)
    if re.fullmatch("[0-9]{1,29}", digits) is None or int(digits) > MAX_PRICE:
        raise Invalid(Reason.BAD_TICKET, f"{name} is not a whole number of wei")
    return Wei(int(digits))


def _parse_cid_field(document: dict[str, Any], name: str) -> Cid:
    try:
        return canonical_cid(_take_text(document, name))
    except Invalid as error:
        raise Invalid(Reason.BAD_TICKET, f"{name} is not a CID") from error


def _take_text(document: dict[str, Any], name: str) -> str:
    value = document.get(name)
    if not isinstance(value, str):
        raise Invalid(Reason.BAD_TICKET, f"{name} is not a string")
    return value


def parse_hex_field(document: dict[str, Any], name: str, length: int | None = None) -> bytes:
    """Decode a JSON field of 0x-prefixed hex. Raises Invalid(BAD_TICKET) if it is malformed or not `length` bytes."""
    digits = _take_text(document, name).removeprefix("0x")
    if _HEX.fullmatch(digits) is None:
        raise Invalid(Reason.BAD_TICKET, f"{name} is not 0x and hex digits")
    value = bytes.fromhex(digits)
    if length is not None and len(value) != length:
        raise Invalid(Reason.BAD_TICKET, f"{name} has {len(value)} bytes instead of {length}")
    return value
