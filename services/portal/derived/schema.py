"""The messages between the portal and its worker process."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from zarathustra.formats.metadata import DatasetInfo

REJECTED: Final = 3  # the worker's exit status for invalid files; its output is then the reason


class Output(StrEnum):
    """The kinds of result that the portal's worker process can compute, such as a data preview or an ONNX file."""

    PREVIEW = "preview"
    TABLE = "table"
    CSV = "csv"
    TEST_CSV = "test-csv"
    ONNX = "onnx"


@dataclass(frozen=True)
class Job:
    """The input files for one run of the portal's worker process. A file that the project lacks is empty.

    `content` is the data set, the test set or the model. `is_approximate` means that the preprocessing was
    reconstructed from the project's description, where numbers have only six significant digits.
    """

    output: Output
    architecture: bytes = b""
    evaluator: bytes = b""
    preprocessing: bytes = b""
    content: bytes = b""
    base: bytes = b""
    is_approximate: bool = False
    attachment: bytes = b""  # the raw sentences, or the owner's files in a competition on predictions
    sample: bytes = b""  # the sample submission
    dataset: DatasetInfo = field(default_factory=DatasetInfo)
