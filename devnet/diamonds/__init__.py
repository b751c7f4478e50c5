"""The table of the demo's competition, and where its files are in a run's folder."""

from pathlib import Path
from typing import Final

TABLE: Final = Path(__file__).with_name("diamonds.csv")
CREDIT: Final = "diamonds from ggplot2 (Wickham 2016, MIT License)"
COLUMN: Final = "cut"  # five imbalanced classes, so `project init` chooses log loss
NEW_ROWS: Final = 500  # the project never sees the table's last rows; the owner predicts them at the end

PROJECT_FOLDER: Final = "diamonds"
NEW_ROWS_FILE: Final = "new-diamonds.csv"
# What each entrant does, and for how many epochs it trains. The cheat enters a copy of the baseline.
MEMORIZER, CHEAT = "memorizes the training rows", "claims a gain it does not have"
EPOCHS: Final = {"trains for 1 epoch": 1, "trains for 5 epochs": 5, "trains for 20 epochs": 20, MEMORIZER: 100}
ENTRANTS: Final = (*EPOCHS, CHEAT)


def locate_model(work: Path, entrant: str) -> Path:
    """Return the file of an entrant's model."""
    return work / f"entrant-{ENTRANTS.index(entrant) + 1}.safetensors"
