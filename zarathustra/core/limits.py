"""Size limits that stores, messages and readers of artefacts share."""

MAX_ARTEFACT_BYTES = 288 * 1024 * 1024  # the largest artefact of any engine: 150 million parameters in 16 bits
MAX_DATA_BYTES = 64 * 1024 * 1024  # a data set or a base, which a worker holds beside the largest model
