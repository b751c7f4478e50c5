"""On-disk journals that make payments idempotent, even if a command is interrupted or run twice at once.

    <folder>/<digest>.json    {"format": "payment/1", "about": "…", "nonce": 7, "hashes": ["0x…"], "is_done": false}

The digest covers everything that the user asked for. Each transaction is recorded before it is broadcast, so a repeated
command finds the pending or mined transaction instead of sending another. Once a command has reported success and
called `finish`, the next one pays again.
"""

import hashlib
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from zarathustra.chain.port import Deployment
from zarathustra.chain.sending.flights import Intent, Sent, SentElsewhere
from zarathustra.chain.sending.wallet import ASKED
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.system.atomic_files import PRIVATE, lock_folder, replace_file

FORMAT: Final = "payment/1"


class Payment:
    """On-disk journal that makes a payment idempotent across processes. Implements `chain.sending.flights.Journal`."""

    def __init__(self, path: Path, about: str) -> None:
        self._path = path
        self._about = about
        document = self._load()
        self._paid_before = document if document is not None and document["is_done"] else None

    @property
    def is_begun(self) -> bool:
        """Whether an earlier or concurrent command has already sent this payment."""
        return self.read() is not None

    def read(self) -> Sent | None:
        """Return the transactions recorded since the last `finish`.

        Raises Invalid if an external wallet was asked to pay and its response is unknown.
        """
        sent = self._find_sent()
        if sent is not None and sent.hashes == (ASKED,):
            message = (
                "a wallet was asked for this payment, and may have made it: check it; to pay again, remove the file"
            )
            raise Invalid(Reason.RPC_TIMEOUT, message, first_nonce=sent.nonce, path=self._path)
        return sent

    def _find_sent(self) -> Sent | None:
        document = self._load()
        if document is None or document == self._paid_before or not document["hashes"]:
            return None
        return Sent(document["nonce"], tuple(bytes.fromhex(text) for text in document["hashes"]))

    async def record(self, intent: Intent) -> None:
        """Record a transaction before it is broadcast. Raises Invalid(UNREADABLE), in which case it is not sent."""
        with self._lock_for_writing():
            sent = self._find_sent()
            if sent is not None and (sent.nonce != intent.nonce or intent.transaction_hash == ASKED):
                raise SentElsewhere(Reason.RPC_ERROR, "another process sends this payment", payment=self._path)
            hashes = dict.fromkeys((*(sent.hashes if sent else ()), intent.transaction_hash))
            self._save(intent.nonce, [one for one in hashes if one != ASKED] or [ASKED])

    def forget(self, sent: Sent) -> None:
        """Forget transactions that can never be mined, unless another process has recorded more in the meantime."""
        with self._lock_for_writing():
            if self._find_sent() == sent:
                self._save(sent.nonce, [])

    def finish(self) -> None:
        """Mark the payment as done, so that the next command pays again. Call this only after reporting success."""
        with self._lock_for_writing():
            sent = self.read()
            if sent is not None:
                self._save(sent.nonce, list(sent.hashes), is_done=True)

    def _load(self) -> dict[str, Any] | None:
        try:
            document = json.loads(self._path.read_text(encoding="utf-8"))
            if document["format"] != FORMAT:
                raise ValueError(f"its format is not {FORMAT!r}")
            return {"is_done": document["is_done"], "nonce": int(document["nonce"]), "hashes": document["hashes"]}
        except FileNotFoundError:
            return None
        except (OSError, ValueError, LookupError, TypeError) as error:
            raise Invalid(Reason.UNREADABLE, "cannot read the journal", path=self._path, cause=error) from error

    def _save(self, nonce: int, hashes: list[bytes], *, is_done: bool = False) -> None:
        texts = [one.hex() for one in hashes]
        document = {"format": FORMAT, "about": self._about, "nonce": nonce, "hashes": texts, "is_done": is_done}
        replace_file(self._path, json.dumps(document, indent=1).encode() + b"\n", mode=PRIVATE)

    @contextmanager
    def _lock_for_writing(self) -> Iterator[None]:
        try:
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with lock_folder(self._path.parent):
                yield
        except OSError as error:
            raise Invalid(
                Reason.UNREADABLE, "cannot save the journal", path=self._path, cause=error.strerror
            ) from error


class PaymentFolder:
    """The folder with a user's payment journals, for all networks and accounts."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def open(self, deployment: Deployment, account: Address, about: str, *terms: object) -> Payment:
        """Open the journal of the payment that `about` and `terms` identify.

        Call this before sending anything: transactions that are recorded later count as this payment.
        """
        place = (deployment.chain_id, deployment.model_submission.hex(), account.hex())
        digest = hashlib.sha256(repr((*place, about, *terms)).encode()).hexdigest()
        return Payment(self._path / f"{deployment.chain_id}-{digest}.json", about)
