"""A school's students, and the rosters that its system exports, which change from one day to the next."""

import csv
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Final

NAMES: Final = ("Ada Okafor", "Ben Tran", "Cleo Marsh", "Zoë Lee")
# A layout's headings, each with the field that fills its column. "row" is the row's number in this export.
LAYOUTS: Final = (
    {"ID": "row", "Name": "name", "University email": "email"},
    {"ID": "row", "Name": "name"},
    {"Nr.": "row", "Opiskelija": "name", "Sähköposti": "email"},
    {"Student": "name", "ID": "row", "SIS User ID": "number"},
)


@dataclass
class School:
    """The students who are `enrolled` now. The first in the alphabet enrols late."""

    random: Random
    path: Path

    def __post_init__(self) -> None:
        self.enrolled = list(NAMES[1:])
        self.layout = dict(self.random.choice(LAYOUTS))

    def change(self) -> None:
        """Let a student enrol or drop out, or add a column to the export."""
        if NAMES[0] not in self.enrolled:
            self.enrolled.append(NAMES[0])
        elif "email" not in self.layout.values():
            self.layout["Email"] = "email"
        elif len(self.enrolled) == len(NAMES):
            self.enrolled.remove(self.random.choice(NAMES[1:]))

    def export(self) -> Path:
        """Write the roster in a new order, which `enrolled` then has too."""
        self.random.shuffle(self.enrolled)
        with self.path.open("w", newline="", encoding=self.random.choice(("utf-8-sig", "utf-16"))) as file:
            table = csv.writer(file, delimiter=self.random.choice(",;"))
            table.writerow(self.layout)
            for row, name in enumerate(self.enrolled, start=1):
                number = 4_000 + 37 * NAMES.index(name)
                padded = self.random.choice(("", "00")) + str(number)  # a spreadsheet drops the zeros
                fields = {"row": row, "name": name, "email": f"s{number}@uni.example", "number": padded}
                table.writerow(fields[one] for one in self.layout.values())
        return self.path
