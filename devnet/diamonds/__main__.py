"""`python -m devnet.diamonds FOLDER`: the offline part of the demo's competition.

The owner runs `project init --holdout 0.3 --baseline linear`, and the entrants train on the public rows.
"""

import sys
import time
from pathlib import Path

from safetensors.numpy import load

from devnet.diamonds import (
    CHEAT,
    COLUMN,
    EPOCHS,
    MEMORIZER,
    NEW_ROWS,
    NEW_ROWS_FILE,
    PROJECT_FOLDER,
    TABLE,
    locate_model,
)
from zarathustra.sdk.tables.competition import Options, init_competition
from zarathustra.sdk.tables.start import INPUT, TARGET
from zarathustra.sdk.tables.training import Training, train_mlp


def prepare(work: Path) -> None:
    header, *rows = TABLE.read_text(encoding="utf-8").splitlines(keepends=True)
    (work / TABLE.name).write_text("".join([header, *rows[:-NEW_ROWS]]), encoding="utf-8")
    (work / NEW_ROWS_FILE).write_text("".join([header, *rows[-NEW_ROWS:]]), encoding="utf-8")
    options = Options(deadline=int(time.time()), holdout=0.3, target=COLUMN, baseline="linear")
    artefacts = init_competition(work / PROJECT_FOLDER, work / TABLE.name, options).artefacts
    public = load(artefacts.data)
    for entrant, epochs in EPOCHS.items():
        training = Training(epochs, l2=0, early_stopping=False) if entrant == MEMORIZER else Training(epochs)
        model = train_mlp(artefacts.architecture, public[INPUT], public[TARGET], training)
        locate_model(work, entrant).write_bytes(model)
    locate_model(work, CHEAT).write_bytes(artefacts.parameters)


if __name__ == "__main__":
    prepare(Path(sys.argv[1]))
