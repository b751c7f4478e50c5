"""A private file of the people whom a host has invited, against which a later export of the roster is checked.

Join codes do not depend on this file, so the host can also invite and grade on a machine without it.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.spreadsheets import unescape_cell
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.preprocessing import fold_text
from zarathustra.sdk.competitions.host.roster_rows import Person
from zarathustra.sdk.competitions.host.roster_tables import EMAIL
from zarathustra.system.atomic_files import PRIVATE, replace_file
from zarathustra.system.config_folder import find_folder

FORMAT: Final = "roster-record/1"
PARTIAL_FORMAT: Final = "roster-record/2"  # the same fields, for a record that lacks the first invitations


@dataclass(frozen=True)
class RosterRecord:
    """The name under which each case-folded key was last invited, and the heading of the latest key column.

    A record `is_partial` if it was started after students had entered, so their links came from another roster.
    """

    path: Path
    names: Mapping[str, str] = field(default_factory=dict)
    column: str = ""
    is_partial: bool = False

    def list_absent(self, people: Sequence[Person]) -> list[Person]:
        """Return those who were invited with a key that this roster lacks."""
        keys = {fold_text(one.key) for one in people}
        return [Person(name, key=key) for key, name in self.names.items() if key not in keys]

    def has_all(self, people: Sequence[Person]) -> bool:
        """Return whether everybody's link has been issued before."""
        return all(fold_text(one.key) in self.names for one in people)

    def check_newcomers(self, people: Sequence[Person]) -> list[Finding]:
        """Return an objection for each student who would get a second link, or share one with a namesake."""
        return [*self._check_keys(people), *self._check_namesakes(people)]

    def check_absent(self, people: Sequence[Person]) -> list[str]:
        """Return a warning if a roster's file lacks somebody who was invited, because their key may have changed."""
        if not (absent := self.list_absent(people)) or not any(one.line for one in people):
            return []
        examples = ", ".join(repr(one.name) for one in absent[:3])
        return [
            f"This roster lacks {len(absent):,} of the people whom you have invited, such as {examples}. Their links "
            "still work. Anybody who is now listed differently has a second link."
        ]

    def check_without_record(self, people: Sequence[Person]) -> list[str]:
        """Return a warning if this machine has no record, and the keys are IDs, which can pass to other students."""
        is_complete = bool(self.names) and not self.is_partial
        if is_complete or all(one.key in (one.name, one.email) for one in people):
            return []
        return [
            "This machine has no record of whom you invited at first. If a student's ID has gone to another since, "
            f"so has the grade. To have that checked, copy rosters/{self.path.name} from the configuration folder of "
            f"the machine on which you first ran `invite` to {self.path.parent}."
        ]

    def check_names(self, people: Sequence[Person]) -> Iterator[Finding]:
        """Yield an objection for each key that may have passed to another student."""
        recorded, listed = set(map(identify_name, self.names.values())), {identify_name(one.name) for one in people}
        for person in people:
            earlier = self.names.get(fold_text(person.key), person.name)
            before, now = identify_name(earlier), identify_name(person.name)
            stand_ins = set(map(identify_name, (person.key, person.id, person.email)))  # shown for a row without a name
            if before == now or stand_ins & {before, now}:
                continue
            has_moved = before in listed or now in recorded
            is_renamed = EMAIL.fullmatch(person.key) and not before.isdisjoint(now)  # as after a marriage
            if has_moved or not is_renamed:
                yield Finding(
                    Rule.CHANGED_NAME,
                    f"{person.key!r} was {earlier} when you invited, and is now {person.name}, who would get that link "
                    "and grade. If these are two people, restore the earlier values.",
                )

    def _check_keys(self, people: Sequence[Person]) -> Iterator[Finding]:
        absent = {identify_name(one.name): one.key for one in self.list_absent(people)}
        for person in people:
            if fold_text(person.key) not in self.names and (earlier := absent.get(identify_name(person.name))):
                change = f"{person.name} was invited as {earlier!r}, and is now listed as {person.key!r}"
                remedy = "Restore the earlier value, as entries do not move."
                yield Finding(Rule.CHANGED_KEY, f"{change}, which has another link.", remedy)

    def _check_namesakes(self, people: Sequence[Person]) -> Iterator[Finding]:
        """Object if names are the keys, and the roster of what looks like another section repeats one."""
        known = [one for one in people if fold_text(one.key) in self.names]
        is_another_section = 2 * len(known) <= min(len(people), len(self.names))
        for person in known if is_another_section else ():
            if person.key == person.name and not (person.email or person.key == person.id):
                yield Finding(
                    Rule.NAMESAKE,
                    f"You have invited {person.name} before. A namesake would share that link and grade, so list one "
                    "differently, such as with a middle name.",
                )

    def save(self, people: Sequence[Person], column: str) -> None:
        """Add a roster's people to the file, under the names that the host has accepted. Raises OSError."""
        named = {fold_text(one.key): one.name for one in people if one.name not in (one.key, one.id, one.email)}
        names = {fold_text(one.key): one.name for one in people} | dict(self.names) | named
        document = {"format": PARTIAL_FORMAT if self.is_partial else FORMAT, "column": column, "names": names}
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_file(self.path, json.dumps(document, indent=2).encode(), mode=PRIVATE)


def identify_name(name: str) -> frozenset[str]:
    """Return a name's words, which are the same for "Lee, Zoë" and "Zoë Lee"."""
    return frozenset(fold_text(unescape_cell(name)).replace(",", " ").split())


def load_record(chain_id: int, project_id: ProjectId, seal: bytes) -> RosterRecord:
    """Return a competition's record, which is empty before its first invitation. Raises Invalid(UNREADABLE)."""
    path = find_folder() / "rosters" / f"{chain_id}-{project_id}-{seal.hex()[:16]}.json"
    try:
        document = json.loads(path.read_bytes())
        if document["format"] not in (FORMAT, PARTIAL_FORMAT):
            raise Invalid(Reason.UNREADABLE, "a later release has recorded whom you invited: upgrade", path=path)
        is_partial = document["format"] == PARTIAL_FORMAT
        return RosterRecord(path, dict(document["names"]), str(document["column"]), is_partial)
    except FileNotFoundError:
        return RosterRecord(path)
    except (OSError, ValueError, LookupError, TypeError) as error:
        why = "the record of whom you invited is unreadable: restore it, or delete it and check the roster yourself"
        raise Invalid(Reason.UNREADABLE, why, path=path) from error
