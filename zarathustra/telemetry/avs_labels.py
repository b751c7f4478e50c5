"""Label values that identify this network in EigenLayer's standard AVS metrics and dashboards."""

from typing import Final

AVS_NAME: Final = "zarathustra"
QUORUM_NUMBER: Final = "0"  # the only quorum: the stake in AvsGovernance
QUORUM_NAME: Final = "stake"
