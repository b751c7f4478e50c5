"""The further files of a project, which its preprocessing file names by CID."""

from typing import Final

from zarathustra.core.types import Cid
from zarathustra.formats.preprocessing.schema import (
    ImagePreprocessing,
    PredictionFiles,
    Preprocessing,
    SentencePreprocessing,
)

SAMPLE_SUBMISSION: Final = "sample_submission.csv"
DATA_ARCHIVE: Final = "data.zip"
IMAGE_ARCHIVE: Final = "train.zip"
SENTENCE_TABLE: Final = "train.parquet"


def list_attachments(preprocessing: Preprocessing) -> dict[str, Cid]:
    """Return the CID of each attachment, by its file name in a project's folder."""
    named: dict[str, str] = {}
    if isinstance(preprocessing, PredictionFiles):
        named = {SAMPLE_SUBMISSION: preprocessing.sample, DATA_ARCHIVE: preprocessing.files}
    elif isinstance(preprocessing, ImagePreprocessing):
        named = {IMAGE_ARCHIVE: preprocessing.rows}
    elif isinstance(preprocessing, SentencePreprocessing):
        named = {SENTENCE_TABLE: preprocessing.rows}
    return {name: Cid(cid) for name, cid in named.items() if cid}
