"""Tests for the work budget, which limits the compute cost of the tasks that an operator accepts."""

import json
from functools import partial

import pytest

from tests.kit.scoring import artefacts
from tests.kit.scoring.artefacts import PINNED_SQUARE as SQUARE
from tests.kit.scoring.artefacts import evaluator, node
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.work import MAX_ROUNDS, Effort, compute_work, validate_work

architecture = partial(artefacts.architecture, engine="cpu")  # the cases use this engine's cost formulas


def with_input(**generator: object) -> bytes:
    return evaluator(inputs={"x": generator})


def refuse_work(raw_architecture: bytes, raw_evaluator: bytes, rounds: int) -> str:
    try:
        validate_work(parse_architecture(raw_architecture), parse_evaluator(raw_evaluator), rounds)
    except Invalid as error:
        return error.message
    return ""


def wide(width: int) -> bytes:
    nodes = [node("h", "Linear", "x", in_features=1, out_features=width)]
    nodes += [node(f"h{i}", "Linear", "h", in_features=width, out_features=1) for i in range(2)]
    return architecture([*nodes, node("y", "Add", "h0", "h1")])


BROAD = architecture([node("y", "ReLU", "x")], inputs=[{"id": "x", "shape": [80]}])
TWO_OUTPUTS = architecture([node("y", "ReLU", "x"), node("z", "ReLU", "x")], outputs=["y", "z"])
TOKENS = architecture(
    [node("e", "Embedding", "x", num_embeddings=4, embedding_dim=1), node("y", "Flatten", "e")],
    inputs=[{"id": "x", "shape": [1], "dtype": "int64"}],
)

TWO_TABLES = architecture(
    [
        node("e", "Embedding", "x", num_embeddings=4, embedding_dim=1),
        node("f", "Embedding", "x", num_embeddings=3, embedding_dim=1),
        node("s", "Add", "e", "f"),
        node("y", "Flatten", "s"),
    ],
    inputs=[{"id": "x", "shape": [1], "dtype": "int64"}],
)
NO_ROW = "generated integers are outside the range of an Embedding"


@pytest.mark.parametrize(
    ("raw_architecture", "raw_evaluator", "rounds", "expected"),
    [
        (SQUARE, evaluator(samples=1024), 32, ""),
        (SQUARE, evaluator(), MAX_ROUNDS, ""),
        (TOKENS, with_input(generator="integers", low=0, high=3), 32, ""),
        (TOKENS, with_input(generator="integers", low=0, high=4), 32, NO_ROW),
        (TOKENS, with_input(generator="integers", low=-1, high=3), 32, NO_ROW),
        (TOKENS, with_input(generator="integers", low=-5, high=-1), 32, NO_ROW),
        (TWO_TABLES, with_input(generator="integers", low=0, high=2), 32, ""),
        (TWO_TABLES, with_input(generator="integers", low=0, high=3), 32, NO_ROW),
        (SQUARE, with_input(generator="integers", low=-5, high=5), 32, ""),
        (SQUARE, evaluator(), 1, "rounds out of range"),
        (SQUARE, evaluator(), MAX_ROUNDS + 1, "rounds out of range"),
        (SQUARE, evaluator(inputs={}, target="1"), 32, "generators and the architecture's inputs differ"),
        (TWO_OUTPUTS, evaluator(), 32, "the evaluator must define a target for each output"),
        (TOKENS, evaluator(), 32, "an int64 input needs the integers generator"),
        (wide(60_000), evaluator(samples=32_768), 128, "too much work in the scoring job"),
        (BROAD, evaluator(samples=65_536), 16, "too many elements in a round"),
        (BROAD, evaluator(samples=32_768, target="+".join("x" * 99)), 128, "too much work in the scoring job"),
        (SQUARE, evaluator(samples=65_536), 65, "too many samples in the scoring job"),
        (SQUARE, evaluator(samples=65_536), 64, ""),
    ],
)
def test_task_is_accepted_or_rejected_with_the_expected_reason(
    raw_architecture: bytes, raw_evaluator: bytes, rounds: int, expected: str
) -> None:
    assert refuse_work(raw_architecture, raw_evaluator, rounds) == expected


def test_work_matches_the_formula() -> None:
    """The formula is fixed, so that operators on every release reject the same jobs."""
    square = parse_architecture(SQUARE)
    effort = Effort(samples=5_000, rounds=16, steps=3, calls=5, beside=7, loaded=11, sent=13)
    batches = 2 + 4  # two batches of up to 4,096 samples, plus one per additional call
    model = 5_000 * square.work + batches * square.batch_work + 5_000 * 2_048
    drawn = 5_000 * (1 + 7) * 3 * 512
    assert compute_work(square, effort) == 16 * (2 * model + drawn + 13 * 64) + 11 * 256


def image_classifier() -> bytes:
    """Return the classic MNIST convolutional network, with 1.2 million weights."""
    return architecture(
        [
            node("c1", "Conv2d", "x", in_channels=1, out_channels=32, kernel_size=3),
            node("r1", "ReLU", "c1"),
            node("c2", "Conv2d", "r1", in_channels=32, out_channels=64, kernel_size=3),
            node("r2", "ReLU", "c2"),
            node("p", "MaxPool2d", "r2", kernel_size=2),
            node("f", "Flatten", "p"),
            node("l", "Linear", "f", in_features=9216, out_features=128),
            node("r3", "ReLU", "l"),
            node("y", "Linear", "r3", in_features=128, out_features=10),
        ],
        inputs=[{"id": "x", "shape": [1, 28, 28]}],
    )


def language_model(width: int = 64, blocks: int = 2, start: int = 31) -> bytes:
    """Return a transformer with 32 positions and a 1,000-token vocabulary that predicts from position `start` on."""
    nodes = [
        node("e", "Embedding", "x", num_embeddings=1000, embedding_dim=width),
        node("h0", "PosEmbedding", "e", length=32, dim=width),
    ]
    for i in range(blocks):
        nodes += [
            node(f"n{i}", "LayerNorm", f"h{i}", normalized_shape=width),
            node(f"s{i}", "SelfAttention", f"n{i}", embed_dim=width, num_heads=4, causal=True),
            node(f"a{i}", "Add", f"h{i}", f"s{i}"),
            node(f"m{i}", "LayerNorm", f"a{i}", normalized_shape=width),
            node(f"u{i}", "Linear", f"m{i}", in_features=width, out_features=4 * width),
            node(f"g{i}", "GELU", f"u{i}"),
            node(f"v{i}", "Linear", f"g{i}", in_features=4 * width, out_features=width),
            node(f"h{i + 1}", "Add", f"a{i}", f"v{i}"),
        ]
    nodes += [
        node("last", "Slice", f"h{blocks}", start=start, stop=32),
        node("y", "Linear", "last", in_features=width, out_features=1000),
    ]
    return architecture(nodes, inputs=[{"id": "x", "shape": [32], "dtype": "int64"}])


def tabular_model() -> bytes:
    """Return a tabular model with three categorical and five numeric columns."""
    columns = [f"c{i}" for i in range(3)]
    nodes = [node(f"e{name}", "Embedding", name, num_embeddings=1000, embedding_dim=16) for name in columns]
    nodes += [node(f"f{name}", "Flatten", f"e{name}") for name in columns]
    nodes += [
        node("all", "Concat", *(f"f{name}" for name in columns), "x"),
        node("l", "Linear", "all", in_features=53, out_features=256),
        node("r", "ReLU", "l"),
        node("y", "Linear", "r", in_features=256, out_features=1),
    ]
    categories = [{"id": name, "shape": [1], "dtype": "int64"} for name in columns]
    return architecture(nodes, inputs=[*categories, {"id": "x", "shape": [5]}])


PIXELS = {"x": {"generator": "uniform", "low": 0, "high": 1}}
WORDS = {"x": {"generator": "integers", "low": 0, "high": 999}}
TABLE = {"c0": WORDS["x"], "c1": WORDS["x"], "c2": WORDS["x"], "x": {"generator": "normal", "mean": 0, "std": 1}}


@pytest.mark.parametrize(
    ("raw_architecture", "raw_evaluator"),
    [
        (image_classifier(), evaluator(inputs=PIXELS, target="floor(9 * x[0])", metric="accuracy", samples=1024)),
        (language_model(), evaluator(inputs=WORDS, target="x[0]", metric="cross_entropy", samples=1024)),
        (language_model(start=0), evaluator(inputs=WORDS, target="x[0]", metric="cross_entropy", samples=256)),
        (tabular_model(), evaluator(inputs=TABLE, target="x[0] + c0", samples=1024)),
    ],
    ids=["images", "next token", "all tokens", "table"],
)
def test_typical_model_fits_the_work_limit(raw_architecture: bytes, raw_evaluator: bytes) -> None:
    assert refuse_work(raw_architecture, raw_evaluator, 32) == ""


def test_exact_engine_accepts_a_model_too_expensive_for_the_cpu_engine() -> None:
    model, raw_evaluator = language_model(width=192, blocks=4), evaluator(inputs=WORDS, target="x[0]", samples=1024)
    exact = json.dumps(json.loads(model) | {"engine": "exact"}).encode()
    assert [refuse_work(one, raw_evaluator, 32) for one in (model, exact)] == ["too much work in the scoring job", ""]


def test_exact_engine_work_counts_one_run_and_the_shuffled_rows() -> None:
    square = parse_architecture(json.dumps(json.loads(SQUARE) | {"engine": "exact"}).encode())
    effort = Effort(samples=5_000, rounds=16, steps=3, beside=7, loaded=11, dealt=13)
    model = 5_000 * square.work + square.batch_work + 5_000 * 2_048
    assert compute_work(square, effort) == 16 * (model + 5_000 * (1 + 7) * 3 * 1_024) + 11 * 256 + 13 * 8_192


def test_model_over_the_work_limit_is_rejected() -> None:
    raw_evaluator = evaluator(inputs=WORDS, target="x[0]", metric="cross_entropy")
    assert refuse_work(language_model(width=512, blocks=8), raw_evaluator, 32) == "too much work in the scoring job"
