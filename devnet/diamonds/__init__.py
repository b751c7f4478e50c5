"""The data set and entrants of the demo's competition, and the names of their files."""

from pathlib import Path
from typing import Final

TABLE: Final = Path(__file__).with_name("diamonds.csv")
CREDIT: Final = "diamonds from ggplot2 (Wickham 2016, MIT License)"
COLUMN: Final = "cut"  # five classes, so `project init` chooses log loss
HOLDOUT: Final = 0.45
PRIZE: Final = "2 ETH"
NEW_ROWS: Final = 500  # the project never sees the table's last rows; the owner predicts them at the end

PROJECT_FOLDER: Final = "diamonds"
NEW_ROWS_FILE: Final = "new-diamonds.csv"
# The entrants, named after their models. The cheat enters a copy of the baseline.
NETWORK, XGBOOST, LIGHTGBM = "scikit-learn neural network", "XGBoost", "LightGBM"
MEMORIZER, CHEAT = "memorizes the training rows", "claims a gain it does not have"
ENTRANTS: Final = (NETWORK, XGBOOST, LIGHTGBM, MEMORIZER, CHEAT)


def locate_model(work: Path, entrant: str) -> Path:
    """Return the file of an entrant's model."""
    return work / f"entrant-{ENTRANTS.index(entrant) + 1}.safetensors"
