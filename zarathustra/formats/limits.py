"""Size limits for artefacts, which bound what an untrusted file can make an operator download and hold in memory.

They are kept apart from the parsers because services that only download files must not import NumPy.
"""

from zarathustra.core.limits import MAX_MODEL_BYTES

MAX_ARCHITECTURE_BYTES = 256 * 1024
MAX_EVALUATOR_BYTES = 64 * 1024
MAX_PARAMETERS_BYTES = MAX_MODEL_BYTES  # for any engine; `parameters` computes the limit per architecture
STANDARD_MODEL_BYTES = 256 * 1024 * 1024  # weights or a base model, for every engine except `float32-large`
MAX_REPORT_BYTES = 4096
