"""Tickets: what reveals a commitment, kept in files before anything is paid.

```
<folder>/<chain id>-<project id>-<commitment>.json            open: may still have to be committed or revealed
<folder>/<chain id>-<project id>-<commitment>.safetensors     its parameters, until they are revealed
<folder>/<chain id>-<project id>-<commitment>.payer           empty: its author let another account pay the bond
<folder>/<chain id>-<project id>-<commitment>.payment         what a wallet was asked to pay, as in `payment_folder`
<folder>/finished/<chain id>-<project id>-<commitment>.json   its submission is final
```
A ticket is written once and never changed. The index of its submission is not in it: the chain knows it. Whoever has
the file can see the parameters' CID before the reveal, so only its owner can read it.
"""

import fnmatch
import json
import os
import re
import secrets
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.port import Deployment
from zarathustra.core.digests import commitment
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.texts.config_files import parse_json
from zarathustra.core.types import Address, BlockNumber, Cid, ProjectId
from zarathustra.durable import PRIVATE, create_file, lock_folder, sync_folder
from zarathustra.sdk.payment_folder import Payment
from zarathustra.store.cid import canonical_cid

FORMAT: Final = "ticket/1"
MAX_TICKET_BYTES: Final = 4096
SALT_LENGTH: Final = 32
FINISHED: Final = "finished"
_HEX: Final = re.compile(r"([0-9a-fA-F]{2})*")
# Of drafts, tickets and parameters: people may keep other files in the folder.
_OWN_NAME: Final = re.compile(r"\.?\d+-\d+-[0-9a-f]{64}\.(json|safetensors)(\.[0-9a-f]{16})?")


@dataclass(frozen=True)
class Ticket:
    """The values that reveal one commitment of one account."""

    chain_id: int
    market: Address
    contributor: Address
    project_id: ProjectId
    parameters_cid: Cid
    salt: bytes
    drawn_at: BlockNumber  # the head then; the commit is in this block or later

    @property
    def commitment(self) -> bytes:
        """The 32 bytes that are committed on chain."""
        return bytes(
            commitment(self.chain_id, self.market, self.project_id, self.contributor, self.parameters_cid, self.salt)
        )

    @property
    def name(self) -> str:
        """The name of its file."""
        return f"{self.chain_id}-{self.project_id}-{self.commitment.hex()}.json"


@dataclass(frozen=True)
class OpenTickets:
    """The open tickets of an account with their files, and why other files cannot be read.

    A damaged file does not keep the others from being revealed in time.
    """

    tickets: list[tuple[Path, Ticket]]
    failures: list[Invalid]


def encode_ticket(ticket: Ticket) -> str:
    """Return the ticket as JSON."""
    document = {
        "format": FORMAT,
        "chain_id": ticket.chain_id,
        "market": "0x" + ticket.market.hex(),
        "contributor": "0x" + ticket.contributor.hex(),
        "project_id": ticket.project_id,
        "parameters_cid": ticket.parameters_cid,
        "salt": "0x" + ticket.salt.hex(),
        "drawn_at": ticket.drawn_at,
    }
    return json.dumps(document, indent=2) + "\n"


def parse_ticket(text: str) -> Ticket:
    """Parse a ticket. Raises Invalid(BAD_TICKET) with what was found and what was wanted."""
    document = parse_document(text, FORMAT)
    try:
        cid = canonical_cid(_take_text(document, "parameters_cid"))
    except Invalid as error:
        raise Invalid(Reason.BAD_TICKET, "parameters_cid is not a CID") from error
    return Ticket(
        chain_id=take_number(document, "chain_id"),
        market=Address(take_bytes(document, "market", 20)),
        contributor=Address(take_bytes(document, "contributor", 20)),
        project_id=ProjectId(take_number(document, "project_id")),
        parameters_cid=cid,
        salt=take_bytes(document, "salt", SALT_LENGTH),
        drawn_at=BlockNumber(take_number(document, "drawn_at")),
    )


def parse_document(text: str, form: str) -> dict[str, Any]:
    """Return the JSON object of a ticket, or of what was signed with one. `form`: what it says its format is.

    Raises Invalid(BAD_TICKET).
    """
    try:
        document = parse_json(text)
    except ValueError as error:
        raise Invalid(Reason.BAD_TICKET, f"the file is not the JSON of {form}", cause=error) from error
    if not isinstance(document, dict) or document.get("format") != form:
        raise Invalid(Reason.BAD_TICKET, f"the file is not a JSON object with the format {form!r}")
    return document


def draw_salt() -> bytes:
    """Return a new random salt."""
    return secrets.token_bytes(SALT_LENGTH)


class TicketFolder:
    """The tickets of one profile, for all its networks and accounts."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @property
    def path(self) -> Path:
        return self._folder

    def create(self, ticket: Ticket, parameters: bytes | None = None) -> Path:
        """Keep a new ticket, with the `parameters` that are to be handed in; return its file.

        Both would then survive a power failure. The ticket appears complete or not at all, after its parameters, and
        never replaces another one. Raises Invalid(BAD_TICKET) when it is kept already or the folder cannot be written.
        """
        path = self._folder / ticket.name
        with self._write(path):
            self._create(path, ticket, parameters)
        return path

    def create_once(self, ticket: Ticket, parameters: bytes | None, *, known: Collection[Path]) -> tuple[Path, Ticket]:
        """Keep a new ticket as `create` does, unless another process has just kept one of the same parameters.

        `known` are the tickets that were there when this one was asked for. Returns the ticket that counts.
        """
        path = self._folder / ticket.name
        with self._write(path):
            twin = self._find_twin(ticket, known)
            if twin is not None:
                return twin
            self._create(path, ticket, parameters)
        return path, ticket

    def keep_parameters(self, ticket: Ticket, parameters: bytes) -> None:
        """Keep the parameters of a ticket that has none. Raises Invalid(BAD_TICKET) when the folder takes no file."""
        path = _name_parameters(self._folder / ticket.name)
        with self._write(path):
            if not path.exists():
                create_file(path, parameters, mode=PRIVATE)

    def leave_to_payer(self, ticket: Ticket) -> None:
        """Note that another account was asked to pay: `submission resume` must not. Raises Invalid(BAD_TICKET)."""
        path = _name_payer(self._folder / ticket.name)
        with self._write(path):
            if not path.exists():
                create_file(path, b"", mode=PRIVATE)

    def is_left_to_payer(self, ticket: Ticket) -> bool:
        """Return whether another account was asked to pay the bond."""
        return _name_payer(self._folder / ticket.name).exists()

    def open_payment(self, ticket: Ticket) -> Payment:
        """Return what a wallet was asked to pay with this ticket."""
        return Payment((self._folder / ticket.name).with_suffix(".payment"), "commit")

    def _find_twin(self, ticket: Ticket, known: Collection[Path]) -> tuple[Path, Ticket] | None:
        for path in self._list_files(f"{ticket.chain_id}-{ticket.project_id}-*.json"):
            with suppress(Invalid):  # damaged: `list_open` tells
                other = load_ticket(path)
                if path not in known and replace(other, salt=ticket.salt, drawn_at=ticket.drawn_at) == ticket:
                    return path, other
        return None

    @contextmanager
    def _write(self, path: Path) -> Iterator[None]:
        """Let no other process write to the folder, and leave no part of anything behind."""
        try:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            with lock_folder(self._folder):
                try:
                    yield
                finally:
                    self._remove_parts()
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "keep the ticket", path=path, error=error.strerror) from error

    def _create(self, path: Path, ticket: Ticket, parameters: bytes | None) -> None:
        if parameters is not None:
            create_file(_name_parameters(path), parameters, mode=PRIVATE)
        create_file(path, encode_ticket(ticket).encode(), mode=PRIVATE)

    def _remove_parts(self) -> None:
        """Remove drafts, and parameters whose ticket was never written: a process that was killed leaves them."""
        names = set(os.listdir(self._folder))
        for name in filter(_OWN_NAME.fullmatch, names):
            if name.startswith(".") or Path(name).with_suffix(".json").name not in names:
                (self._folder / name).unlink(missing_ok=True)

    def list_open(self, deployment: Deployment, contributor: Address) -> "OpenTickets":
        """Return the open tickets of an account on a network, in the order of their names.

        Raises Invalid(BAD_TICKET) when the folder cannot be read: a bond may depend on what is in it.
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
        return found

    def _list_files(self, pattern: str) -> list[Path]:
        """Return the files whose names match; unlike `Path.glob`, do not take a folder that is closed for empty."""
        try:
            return [self._folder / name for name in sorted(fnmatch.filter(os.listdir(self._folder), pattern))]
        except FileNotFoundError:
            return []
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "look for tickets", path=self._folder, error=error.strerror) from error

    def find_parameters(self, ticket: Ticket) -> Path | None:
        """Return the file of a ticket's parameters; None if they were not kept."""
        path = _name_parameters(self._folder / ticket.name)
        return path if path.exists() else None

    def forget_parameters(self, ticket: Ticket) -> None:
        """Remove the parameters that are kept with a ticket, once they are revealed. Idempotent."""
        with suppress(OSError):  # they only take room; `finish` tries again
            _name_parameters(self._folder / ticket.name).unlink(missing_ok=True)

    def finish(self, path: Path) -> None:
        """Move the ticket of a final submission out of the way, and forget its parameters. Idempotent.

        Raises Invalid(BAD_TICKET) when the folder cannot be written.
        """
        finished = path.parent / FINISHED
        try:
            _name_parameters(path).unlink(missing_ok=True)
            _name_payer(path).unlink(missing_ok=True)
            path.with_suffix(".payment").unlink(missing_ok=True)
            finished.mkdir(mode=0o700, exist_ok=True)
            path.replace(finished / path.name)
            sync_folder(finished)
            sync_folder(path.parent)
        except FileNotFoundError:
            return
        except OSError as error:
            raise Invalid(Reason.BAD_TICKET, "put the ticket away", path=path, error=error.strerror) from error


def _name_parameters(path: Path) -> Path:
    return path.with_suffix(".safetensors")


def _name_payer(path: Path) -> Path:
    return path.with_suffix(".payer")


def load_ticket(path: Path) -> Ticket:
    """Read a ticket's file. Raises Invalid(BAD_TICKET) with the path."""
    try:
        if path.stat().st_size > MAX_TICKET_BYTES:
            raise Invalid(Reason.BAD_TICKET, "the file is too long for a ticket", path=path)
        return parse_ticket(path.read_text(encoding="utf-8"))
    except (OSError, UnicodeDecodeError) as error:
        raise Invalid(Reason.BAD_TICKET, "read the ticket", path=path, error=error) from error
    except Invalid as error:
        raise Invalid(Reason.BAD_TICKET, error.message, path=path) from error


def take_number(document: dict[str, Any], name: str) -> int:
    """Return a number that the contracts can hold. Raises Invalid(BAD_TICKET)."""
    value = document.get(name)
    if type(value) is not int or not 0 <= value < 2**256:
        raise Invalid(Reason.BAD_TICKET, f"{name} is not a whole number, zero or more")
    return value


def _take_text(document: dict[str, Any], name: str) -> str:
    value = document.get(name)
    if not isinstance(value, str):
        raise Invalid(Reason.BAD_TICKET, f"{name} is not a text")
    return value


def take_bytes(document: dict[str, Any], name: str, length: int | None = None) -> bytes:
    """Return what is written as 0x and hex digits. Raises Invalid(BAD_TICKET), also for another length than wanted."""
    digits = _take_text(document, name).removeprefix("0x")
    if _HEX.fullmatch(digits) is None:
        raise Invalid(Reason.BAD_TICKET, f"{name} is not 0x and hex digits")
    value = bytes.fromhex(digits)
    if length is not None and len(value) != length:
        raise Invalid(Reason.BAD_TICKET, f"{name} has {len(value)} bytes in place of {length}")
    return value
