"""One assignment of a simulated term: what its students have handed in, and the invariant of its grade sheet."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from tests.kit.chain.competition import PRIZE_ARTEFACTS
from tests.kit.free_entry.chain import now
from tests.kit.free_entry.contest import Contest
from zarathustra.core.types import Address
from zarathustra.sdk.competitions.host.grades import Grade
from zarathustra.sdk.competitions.score_values import to_value


@dataclass(frozen=True)
class Work:
    """A file that a student has tried to submit. Its author is the person at the keyboard, whatever the account."""

    author: str
    account: Address
    commitment: bytes
    score: int


@dataclass
class Assignment:
    """A class, with the truth against which its sheet is checked.

    Attributes:
        codes: The join code that each student has received.
        promised: The lowest score that each student can have, given the submissions that succeeded.
        are_files_lost: Whether a relayer has lost its disk, which excuses a missing score if the row says so.
    """

    contest: Contest
    deadline: int
    codes: dict[str, str] = field(default_factory=dict)
    works: list[Work] = field(default_factory=list)
    promised: dict[str, int] = field(default_factory=dict)
    are_files_lost: bool = False

    async def check(self, sheet: Sequence[Grade], students: Sequence[str], *, is_relayer_down: bool) -> None:
        """Assert that each row has the score of that student's entry that counts, or says truthfully why not."""
        counting = await self._fetch_counting()
        for student, lowest in self.promised.items():
            assert counting.get(student, lowest - 1) >= lowest, f"the entry of {student} was displaced"
        assert len([row for row in sheet if row.name]) == len(students), "the sheet has not one row for each student"
        values = {student: to_value(PRIZE_ARTEFACTS.spec.measure, score) for student, score in counting.items()}
        excuses = {
            "deadline": now() < self.deadline,
            "Run this again later": is_relayer_down,
            "could not be fetched": self.are_files_lost,
        }
        rows = dict(zip(students, sheet, strict=False))
        for student in counting.keys() - rows.keys():
            found = [row for row in sheet[len(students) :] if student in row.note]
            assert found, f"the entry of {student}, who has dropped out, is not on the sheet"
            rows[student] = found[0]
        for student, row in rows.items():
            right = values.get(student)
            says_so = row.status in ("no entry", "not counted")
            assert says_so == (right is None), f"{student} should have {right}, but is {row.status!r}"
            is_right = row.final_score == right or any(holds and text in row.note for text, holds in excuses.items())
            assert is_right, f"{student} should have {right}, but has {row}"
            own = {to_value(PRIZE_ARTEFACTS.spec.measure, one.score) for one in self.works if one.author == student}
            assert row.final_score in {None, *own}, f"{student} has somebody else's score"
        if all(row.final_score == values.get(student) for student, row in rows.items()):
            places = {name: 1 + sum(one > score for one in counting.values()) for name, score in counting.items()}
            assert {name: rows[name].place for name in counting} == places, "the places do not follow the scores"

    async def _fetch_counting(self) -> dict[str, int]:
        """Return each student's best score among the files that the chain names."""
        contest, best = self.contest, {}
        for work in sorted(self.works, key=lambda one: one.score):
            if work.commitment in (await contest.reader.fetch_choice(contest.project_id, work.account)).commitments:
                best[work.author] = work.score
        return best
