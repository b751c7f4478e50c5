"""Artefact size limits shared by stores, messages and parsers."""

MAX_MODEL_BYTES = 288 * 1024 * 1024  # the largest model of any engine: 150 million parameters in 16 bits
MAX_ARTEFACT_BYTES = MAX_MODEL_BYTES + 16 * 1024  # any stored file: such a model, sealed for the most operators
MAX_DATA_BYTES = 64 * 1024 * 1024  # a data set or base model, which a worker holds in addition to the model
MAX_TEST_SET_BYTES = 256 * 1024 * 1024  # a hidden test set whose size an `evaluator/9` declares
MAX_TASK_BYTES = 2 * MAX_ARTEFACT_BYTES + 2 * MAX_DATA_BYTES  # two models, a base model and a data set
