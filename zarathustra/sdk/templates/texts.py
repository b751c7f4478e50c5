"""Builds a continuous language-modelling project, whose test text is public."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from safetensors.numpy import load, save

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.datasets.data_file import DataFile
from zarathustra.datasets.tokens import load_tokens
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.exact.functions import LOG_2_E
from zarathustra.formats.evaluators.evaluator import FORMAT as EVALUATOR_FORMAT
from zarathustra.formats.metadata import link_preprocessing
from zarathustra.formats.preprocessing import encode_preprocessing
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.text.baseline import fit_frequencies
from zarathustra.kinds.text.model import (
    INPUT,
    build_metric_fields,
    choose_sequence_length,
    describe_model,
    describe_project,
    describe_text,
    encode_text,
)
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.templates.public_rows import Start
from zarathustra.store.unixfs import compute_cid

SAMPLES: Final = (16, 64)  # minimum and maximum number of sequences per evaluation round
DIFFERENCE: Final = 0.5  # bound on the difference between two models' losses on a sequence, in nats
HEADROOM: Final = Micro(4_000_000)  # letter frequencies give some 5 bits per byte, and the best models about 1


def build_text_start(corpus: Path, tokenizer: Path | None) -> Start:
    """Build a project whose test text is public. `tokenizer` is a Hugging Face `tokenizer.json`.

    Raises Invalid(BAD_DATA) if the text is too short or too long, or cannot be tokenized.
    """
    text = load_tokens(corpus, tokenizer)
    fitted = choose_sequence_length(text, 1, sequences=MIN_ROUNDS * SAMPLES[0])
    data = encode_text(fitted, text.tokens, text.tokenizer)
    if data.rows < (text.tokens.size - 1) // fitted.length:
        raise Invalid(Reason.BAD_DATA, "the text is too long", tokens=text.tokens.size, limit=data.rows * fitted.length)
    architecture = encode_document(describe_model(fitted.vocabulary, fitted.length))
    evaluator = encode_document(_build_evaluator(data, build_metric_fields(text)))
    preprocessing = encode_preprocessing(fitted)
    metadata = link_preprocessing(describe_project(corpus), compute_cid(preprocessing))
    parameters = save(
        load(build_random_parameters(architecture, seed=0)) | fit_frequencies(text.tokens, text.vocabulary)
    )
    notes = {
        **describe_text(text),
        "sequences": f"{data.rows:,} of {fitted.length} tokens, all public",
        "score": "negative bits per byte, which is comparable across tokenizers; 0 is perfect",
        "careful": "the test text is public, so a large model can memorize it",
    }
    artefacts = Artefacts(architecture, parameters, evaluator, metadata, data.content, preprocessing=preprocessing)
    return Start(artefacts, MIN_ROUNDS, notes, HEADROOM)


def _build_evaluator(data: DataFile, goal: Mapping[str, Any]) -> Mapping[str, Any]:
    return {
        "format": EVALUATOR_FORMAT,
        "data": {"cid": compute_cid(data.content), "rows": data.rows, "stream": True},
        "inputs": {INPUT: {"generator": "data"}},
        **goal,
        "loss_range": 20,
        "difference_range": round(DIFFERENCE * LOG_2_E / goal["bytes_per_token"], 3),
        "samples": min(SAMPLES[1], data.rows // MIN_ROUNDS),
    }
