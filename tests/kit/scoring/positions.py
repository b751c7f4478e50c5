"""A small tagger with a label for each token, its `evaluator/9` files, and reference scores."""

import json
from typing import Any

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.artefacts import SEED, architecture, encode_tensors, node
from tests.kit.scoring.holdout import HIDDEN_ROWS, holdout_evaluator
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.scoring.jobs import ScoringJob

LENGTH, VOCABULARY = 6, 20
TAGS = ("O", "B-PER", "I-PER", "B-LOC", "I-LOC")
WIDTH = LENGTH * len(TAGS)
TAGGER = architecture(
    [node("y", "Embedding", "text", num_embeddings=VOCABULARY, embedding_dim=len(TAGS))],
    inputs=[{"id": "text", "shape": [LENGTH], "dtype": "int64"}],
)


def draw(seed: int, steps: int, *shape: int) -> Any:
    """Return integers below `steps`. Philox's raw bits keep them stable."""
    return (np.random.Philox(seed).random_raw(shape) % np.uint64(steps)).astype(np.int32)


def build_tagged_rows() -> dict[str, Any]:
    """Return tokens, their noisy `labels` and a `tags` column for each logit, with gaps. Some rows have no label."""
    text = draw(1, VOCABULARY, HIDDEN_ROWS, LENGTH)
    labels = np.where(draw(2, 4, *text.shape) == 0, draw(3, len(TAGS), *text.shape), text % len(TAGS))
    tags = np.eye(len(TAGS), dtype=np.int32)[labels].reshape(HIDDEN_ROWS, WIDTH)
    labels[draw(4, 5, *labels.shape) == 0] = tags[draw(5, 5, *tags.shape) == 0] = -100
    labels[40:60] = tags[40:60] = -100
    return {"text": text, "labels": labels, "tags": tags, "weight": (draw(6, 10, HIDDEN_ROWS) * 0.7).astype("f4")}


ROWS = build_tagged_rows()
TAGGED_SET = save(ROWS)


def gaps_evaluator(metric: str, **changes: object) -> bytes:
    data = {"cid": "bafk", "rows": HIDDEN_ROWS, "labels": {"labels": LENGTH, "tags": WIDTH, "weight": 1}}
    keys = {"format": "evaluator/9", "data": data, "inputs": {"text": {"generator": "data"}}, "ignore": -100}
    return json.dumps(json.loads(holdout_evaluator(metric)) | keys | changes).encode()


def position_evaluator(metric: str = "miou", *, axis: str = "last", **changes: object) -> bytes:
    layout = {"logits": len(TAGS), "axis": axis} | ({"tags": TAGS} if metric == "entity_f1" else {})
    return gaps_evaluator(metric, **{"target": "labels", "positions": layout, **changes})


def tag_evaluator(metric: str = "auroc", **changes: object) -> bytes:
    positive = {"positive_class": 1} if metric in ("binary_f1", "average_precision") else {}
    return gaps_evaluator(metric, **{"target": "tags", "targets": WIDTH, **positive, **changes})


def build_table(skill: float) -> Any:
    """Return each token's logits, with ties."""
    right = np.eye(len(TAGS))[np.arange(VOCABULARY) % len(TAGS)]
    return skill * right + draw(7, 8, VOCABULARY, len(TAGS)) / 4 - 1.5


def tagger_job(evaluator: bytes, skill: float) -> ScoringJob:
    return ScoringJob(TAGGER, evaluator, encode_tensors({"y.weight": build_table(skill)}), BLOCKS, SEED, TAGGED_SET)


def list_entities(tags: list[str]) -> set[tuple[str, int, int]]:
    """Return each entity's type, start and end, by the rules of the CoNLL evaluation script."""
    entities, start = set(), None
    for position, tag in enumerate([*tags, "O"]):
        if start is not None:
            before = tags[position - 1]
            if before[0] in "ES" or tag[0] in "BSO" or tag[2:] != before[2:]:
                entities.add((before[2:], start, position))
                start = None
        if start is None and tag != "O":
            start = position
    return entities


def compute_entity_f1(labels: Any, predicted: Any, names: Any = TAGS, weights: Any = None) -> float:
    """Return the F1 of whole entities, without the positions whose label is negative."""
    hits = sizes = 0.0
    for row, (actual, guessed) in enumerate(zip(labels, predicted, strict=True)):
        true, found = (list_entities([names[tag] for tag in tags[actual >= 0]]) for tags in (actual, guessed))
        weight = 1 if weights is None else float(weights[row])
        hits, sizes = hits + weight * len(true & found), sizes + weight * (len(true) + len(found))
    return 2 * hits / sizes
