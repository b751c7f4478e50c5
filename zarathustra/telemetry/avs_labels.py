"""What the metrics call this network that EigenLayer defines for all AVSs: its dashboards tell them apart by it."""

from typing import Final

AVS_NAME: Final = "zarathustra"
QUORUM_NUMBER: Final = "0"  # there is one: the stake of AvsGovernance
QUORUM_NAME: Final = "stake"
