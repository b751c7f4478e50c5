"""`architecture/6`: a pretrained decoder that the project names instead of publishing it. A model is a LoRA adapter.

    {"format": "architecture/6", "engine": "float32", "base": {"repository": …, "commit": …, "files": {…}, …},
     "config": "{\\"model_type\\": \\"llama\\", …}", "rank": 16, "max_work": 12000000000000}

`base` is a `PinnedBase`, and `config` the text of its `config.json`, so that an adapter can be checked without the
base. `rank` is the highest that an adapter may have. `max_work` bounds the work of scoring one model.
A competition also has `max_length`, the most tokens in a chat: see `chat_rows`.
"""

import hashlib
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.config import MAX_SIZE, DecoderConfig, parse_config
from zarathustra.formats.engines import FLOAT32
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, STANDARD_MODEL_BYTES
from zarathustra.formats.nodes import parse_count
from zarathustra.formats.pinned_base import CONFIG, PinnedBase, parse_pinned_base
from zarathustra.formats.strict_json import encode_document, parse_object, validate_keys

ARCHITECTURE_6: Final = "architecture/6"
MAX_RANK: Final = 256
MAX_WORK: Final = 10**16  # each network sets its own, lower budget
MAX_ADAPTER_WEIGHTS: Final = (STANDARD_MODEL_BYTES - 2**20) // 4  # in float32, beside the file's header
# The inputs and the output in a competition.
TOKENS: Final = "input_ids"
MASK: Final = "loss_mask"
LOSS: Final = "loss"


@dataclass(frozen=True)
class PinnedModel:
    """The contents of an `architecture/6`. Raises Invalid if the base is not supported, or a limit is out of range."""

    base: PinnedBase
    config_file: bytes
    rank: int
    max_work: int
    max_length: int = 0  # only in a competition

    def __post_init__(self) -> None:
        if hashlib.sha256(self.config_file).hexdigest() != self.base.files[CONFIG]:
            raise Invalid(Reason.BAD_ARGUMENT, f"the architecture's config is not the base's {CONFIG}")
        parse_count(self.rank, "rank", high=MAX_RANK)
        parse_count(self.max_work, "max_work", high=MAX_WORK)
        if self.adapter_weights > MAX_ADAPTER_WEIGHTS:
            why = f"an adapter of rank {self.rank} would take {4 * self.adapter_weights // 2**20} MiB for this base"
            highest = self.rank * MAX_ADAPTER_WEIGHTS // self.adapter_weights
            raise Invalid(Reason.OVERSIZE, f"{why}: choose a rank of at most {highest}").with_own_remedy()

    @cached_property
    def config(self) -> DecoderConfig:
        return parse_config(self.config_file)

    @property
    def adapter_weights(self) -> int:
        """The number of weights in the largest adapter."""
        return self.config.layers * self.rank * sum(map(sum, self.config.projections.values()))


def encode_language_architecture(model: PinnedModel) -> bytes:
    document = {"format": ARCHITECTURE_6, "engine": FLOAT32, "base": model.base.to_document()}
    limits = {"rank": model.rank, "max_work": model.max_work}
    if model.max_length:
        limits["max_length"] = model.max_length
    return encode_document({**document, **limits, "config": model.config_file.decode()})


def parse_pinned_model(document: Mapping[str, object]) -> PinnedModel:
    """Parse the JSON object of an `architecture/6`. Raises Invalid."""
    required = ("format", "engine", "base", "config", "rank", "max_work")
    validate_keys(document, "architecture", required=required, optional=("max_length",))
    config = document["config"]
    if document["engine"] != FLOAT32 or not isinstance(config, str):
        raise Invalid(Reason.BAD_ARGUMENT, f"{ARCHITECTURE_6} needs the engine {FLOAT32}, and its config as a string")
    rank = parse_count(document["rank"], "rank", high=MAX_RANK)
    max_work = parse_count(document["max_work"], "max_work", high=MAX_WORK)
    max_length = parse_count(document["max_length"], "max_length", high=MAX_SIZE) if "max_length" in document else 0
    return PinnedModel(parse_pinned_base(document["base"]), config.encode(errors="replace"), rank, max_work, max_length)


@lru_cache(maxsize=8)  # a scorer asks for each slice of rounds
def find_pinned_model(architecture: bytes) -> PinnedModel | None:
    """Return the contents of a valid `architecture/6`, or None for any other file."""
    with suppress(Invalid):
        document = parse_object(architecture, max_bytes=MAX_ARCHITECTURE_BYTES)
        return parse_pinned_model(document) if document.get("format") == ARCHITECTURE_6 else None
    return None
