"""Size limits of artefacts. They bound what a stranger's file makes an operator fetch and hold in memory.

They are not in the readers' modules, because services that only fetch must not import numpy.
"""

from zarathustra.core.limits import MAX_ARTEFACT_BYTES

MAX_ARCHITECTURE_BYTES = 256 * 1024
MAX_EVALUATOR_BYTES = 64 * 1024
MAX_PARAMETERS_BYTES = MAX_ARTEFACT_BYTES  # with any engine; `parameters` has the limit for an architecture
STANDARD_MODEL_BYTES = 256 * 1024 * 1024  # parameters or a base, with every engine but `float32-large`
MAX_REPORT_BYTES = 4096
