"""A competition on hidden chats, for a tiny pinned base."""

import json
from pathlib import Path

import numpy as np

from zarathustra.authoring.module_competitions.chats.rows import Chat
from zarathustra.authoring.module_competitions.chats.selection import WEIGHT, encode_chats
from zarathustra.files.lora import build_empty_adapter
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.language_model import MASK, TOKENS, PinnedModel, encode_language_architecture
from zarathustra.sdk.bases import pin_base, prepare_base
from zarathustra.store.unixfs import compute_cid


def build_chat_competition(source: Path, max_work: int = 10**12) -> tuple[bytes, bytes, dict[str, bytes]]:
    """Return the evaluator, its public rows, and the other files by the names of their CIDs."""
    base, source = pin_base(source)
    prepare_base(base, source)
    model = PinnedModel(base, (source / "config.json").read_bytes(), rank=4, max_work=max_work, max_length=4)
    rows = np.random.default_rng(0).integers(258, size=(BLOCKS, 4), dtype=np.int32)
    data = encode_chats([Chat("", b"", row, np.arange(4) > 1) for row in rows], 4).content
    raw = {
        "format": "evaluator/11",
        "data": {"cid": compute_cid(data), "rows": BLOCKS, "labels": {WEIGHT: 1}},
        "holdout": {"rows": 500, "codec": "raw"},
        "inputs": {name: {"generator": "data"} for name in (TOKENS, MASK)},
        "metric": "mean",
        "name": "loss",
        "best": 0,
        "scale": 1,
        "weight": WEIGHT,
    }
    files = {"architecture_cid": encode_language_architecture(model), "parameters_cid": build_empty_adapter(model)}
    return json.dumps(raw).encode(), data, files
