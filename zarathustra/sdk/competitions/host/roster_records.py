"""A private file of the people whom a host has invited, against which a later export of the roster is checked.

Join codes do not depend on this file, so the host can also invite and grade on a machine without it.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.preprocessing import fold_text
from zarathustra.sdk.accounts.profiles import find_folder
from zarathustra.sdk.competitions.host.roster_rows import Person
from zarathustra.sdk.competitions.host.roster_tables import EMAIL
from zarathustra.system.atomic_files import PRIVATE, replace_file

FORMAT: Final = "roster-record/1"


@dataclass(frozen=True)
class RosterRecord:
    """The name under which each key was invited, and the keys of the latest roster. All keys are case-folded."""

    path: Path
    names: Mapping[str, str] = field(default_factory=dict)
    last_keys: Sequence[str] = ()

    def list_absent(self, people: Sequence[Person]) -> list[Person]:
        """Return those who were invited with a key that this roster lacks."""
        keys = {fold_text(one.key) for one in people}
        return [Person(name, key=key) for key, name in self.names.items() if key not in keys]

    def check(self, people: Sequence[Person]) -> list[str]:
        """Return a warning for each changed name or key. Raises Invalid if a key has moved to another student."""
        recorded = {identify_name(name) for name in self.names.values()}
        listed = {identify_name(one.name) for one in people}
        absent = {identify_name(one.name): one.key for one in self.list_absent(people)}
        warnings = []
        for person in people:
            key, name = fold_text(person.key), identify_name(person.name)
            earlier = self.names.get(key)
            if earlier is None and name in absent:
                change = f"{person.name} was invited as {absent[name]!r}, and is now listed as {person.key!r}"
                warnings.append(f"{change}, which has another link. Entries under the earlier link do not move.")
            if earlier is None or identify_name(earlier) == name or key in map(fold_text, (earlier, person.name)):
                continue
            change = f"{person.key!r} was {earlier} when you invited, and is now {person.name}"
            has_moved = identify_name(earlier) in listed or name in recorded
            if has_moved and not EMAIL.fullmatch(key):  # a link belongs to the address that it was sent to
                remedy = f"Restore the earlier values. If you have sent no links yet, delete {self.path} instead"
                raise Invalid(Reason.BAD_ARGUMENT, f"{change}, who would get the wrong link and grade. {remedy}")
            warnings.append(f"{change}. Both have the same link and grade, so check that they are one person.")
        return warnings

    def save(self, people: Sequence[Person]) -> None:
        """Add a roster's people to the file. Raises OSError."""
        names = {fold_text(one.key): one.name for one in people}
        document = {"format": FORMAT, "names": {**self.names, **names}, "lastKeys": list(names)}
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_file(self.path, json.dumps(document, indent=2).encode(), mode=PRIVATE)


def identify_name(name: str) -> frozenset[str]:
    """Return a name's words, which are the same for "Lee, Zoë" and "Zoë Lee"."""
    return frozenset(fold_text(name).replace(",", " ").split())


def load_record(chain_id: int, project_id: ProjectId, seal: bytes) -> RosterRecord:
    """Return a competition's record, which is empty before its first invitation. Raises Invalid(UNREADABLE)."""
    path = find_folder() / "rosters" / f"{chain_id}-{project_id}-{seal.hex()[:16]}.json"
    try:
        document = json.loads(path.read_bytes())
        return RosterRecord(path, dict(document["names"]), list(document["lastKeys"]))
    except FileNotFoundError:
        return RosterRecord(path)
    except (OSError, ValueError, LookupError, TypeError) as error:
        why = "the record of whom you invited is unreadable: restore it, or delete it and check the roster yourself"
        raise Invalid(Reason.UNREADABLE, why, path=path) from error
