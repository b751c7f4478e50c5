"""`ChatGraph`: a pinned base with an adapter, as a function from chats to their mean losses."""

import math
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.formats.chat_rows import ADAPTER
from zarathustra.formats.language_model import LOSS, MASK, TOKENS, PinnedModel
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.language.decoders import open_decoder

Chats = Mapping[str, NDArray[Any]]
Outputs = dict[str, NDArray[np.float64]]


class ChatGraph:
    """The model of a competition on chats. Raises Invalid for a bad adapter, and Retry if the base is missing."""

    def __init__(self, model: PinnedModel, tensors: Tensors) -> None:
        self._decoder = open_decoder(model, tensors[ADAPTER].tobytes(), max_length=model.max_length)

    def run(self, samples: Chats) -> Outputs:
        """Return each chat's mean loss, as rows × 1. It is infinite if the adapter overflows on that chat."""
        losses = self._decoder.losses(list(samples[TOKENS]), list(samples[MASK]))
        return {LOSS: np.array([[math.fsum(chat.tolist()) / len(chat)] for chat in losses])}

    def iter_batches(self, samples: Chats) -> Iterator[tuple[slice, Outputs]]:
        """Yield all chats as one batch, so that the decoder computes their shared prefixes once."""
        yield slice(None), self.run(samples)
