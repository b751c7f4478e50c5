"""The storage that is reserved for the models that are being uploaded."""

from dataclasses import dataclass

from zarathustra.core.types import Address, ProjectId
from zarathustra.runtime.uploads.manifest import Manifest
from zarathustra.runtime.uploads.spool import Lease


@dataclass(frozen=True)
class Reservation:
    """Storage for one announced file. It counts against the daily quota of `sender`."""

    project: ProjectId
    account: Address
    commitment: bytes
    sender: str
    manifest: Manifest
    lease: Lease


class Reservations:
    """At most one reservation for each registered entry. Like the uploads' blocks, they are lost in a restart."""

    def __init__(self) -> None:
        self._entries: dict[tuple[ProjectId, Address, bytes], Reservation] = {}

    def list_active(self) -> list[Reservation]:
        self._entries = {key: one for key, one in self._entries.items() if one.lease.is_active}
        return list(self._entries.values())

    def find(self, key: tuple[ProjectId, Address, bytes]) -> Reservation | None:
        return found if (found := self._entries.get(key)) and found.lease.is_active else None

    def add(self, reservation: Reservation) -> None:
        self._entries[reservation.project, reservation.account, reservation.commitment] = reservation
