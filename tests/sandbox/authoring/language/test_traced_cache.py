"""A traced language model with a key-value cache writes what transformers does, with the same bits on all kernels."""

from importlib import import_module

import numpy as np
import pytest
import torch

from zarathustra.authoring.continuous.torch_model import apply_call
from zarathustra.authoring.language.base import TransformersDecoder
from zarathustra.authoring.language.traced import select_logits
from zarathustra.converters.modules import convert_module
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.cached_graph import derive_cached_graph
from zarathustra.formats.parameters import parse_model
from zarathustra.formats.token_budget import Budget, compute_graph_work, validate_graph_budget
from zarathustra.scoring.decoder.decoder import BatchDecoder
from zarathustra.scoring.decoder.graph_network import GraphNetwork
from zarathustra.scoring.decoder.native import NativeDecoderKernels
from zarathustra.scoring.decoder.reference import ReferenceKernels
from zarathustra.scoring.float32.native import NativeKernels, find_libraries
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.scoring.language.decoders import open_graph_decoder

VOCABULARY, WIDTH = 200, 12
SMALL = {"intermediate_size": 16, "num_key_value_heads": 1}
OPTIONS = {
    "gpt2": {},
    "gpt_neox": {"intermediate_size": 16},
    "gemma3_text": SMALL | {"head_dim": 8, "final_logit_softcapping": 5.0},
    "phi": SMALL,
    "qwen3": SMALL | {"head_dim": 8},
}
# The first three share a prefix, and the last one fills the graph's width.
PROMPTS = [[5, 6, 7, 8], [5, 6, 7, 9, 10], [5, 6], [199], [17, 3, 44, 3, 90, 21, 8]]
LIMITS = [6, 2, 5, 1, 6]


def trace(model, places=1):
    ids = torch.randint(VOCABULARY, (4, WIDTH), generator=torch.Generator().manual_seed(0))
    converted = convert_module(apply_call(model, select_logits), (ids, ids[:, :places] % WIDTH))
    architecture = parse_architecture(converted.architecture)
    return architecture, parse_model(architecture, converted.base, converted.weights)


def build(kit, family, attention="sdpa", **options):
    return kit.build_family(range(VOCABULARY), family, attention, initializer_range=0.5, **OPTIONS[family], **options)


def run(decoder):
    answers = decoder.generate(PROMPTS, LIMITS, [0])
    texts = [prompt + answer for prompt, answer in zip(PROMPTS, answers, strict=True)]
    return answers, np.concatenate(decoder.losses(texts, [[n > 0 for n in range(len(text))] for text in texts]))


@pytest.fixture(
    scope="module",
    params=[
        ("gemma3_text", 1),
        *(pytest.param((name, 8), marks=pytest.mark.slow) for name in OPTIONS),
        *(pytest.param((name, 1), marks=pytest.mark.slow) for name in OPTIONS if name != "gemma3_text"),
    ],
    ids=str,
)
def traced(request, kit):
    family, places = request.param
    model = build(kit, family)
    for weight in model.parameters():
        if weight.ndim == 1:  # the norms and biases start as ones or zeros
            weight.data += 0.3 * torch.randn_like(weight)
    if places > 1:
        peft = import_module("peft")
        config = peft.LoraConfig(r=2, target_modules="all-linear", init_lora_weights=False)
        config.fan_in_fan_out = family == "gpt2"
        model = peft.get_peft_model(model, config).eval()
    return model, *trace(model, places)


def test_answers_and_losses_are_those_of_transformers(traced):
    model, architecture, tensors = traced
    answers, losses = run(open_graph_decoder(architecture, tensors, max_length=WIDTH + 1))
    expected_answers, expected_losses = run(TransformersDecoder(model))
    assert answers == expected_answers
    np.testing.assert_allclose(losses, expected_losses, rtol=1e-3, atol=1e-3)


def test_all_kernels_give_the_same_bits_at_any_batch_size(traced):
    _, architecture, tensors = traced
    graph, results = derive_cached_graph(architecture), []
    devices = [(ReferenceKernels(), Kernels())] + [
        (NativeDecoderKernels(library, max_rows=rows), NativeKernels(library))
        for library in find_libraries()
        for rows in (1, 3, 132)
    ]
    for kernels in devices:
        network = GraphNetwork(*kernels, graph, tensors, WIDTH + 1)
        answers, losses = run(BatchDecoder(network, vocabulary=VOCABULARY, max_length=WIDTH + 1))
        results.append((answers, losses.tobytes()))
    assert all(result == results[0] for result in results)


def test_weights_that_overflow_end_only_the_texts_that_use_them(traced):
    _, architecture, tensors = traced
    embedding = next(node for node in architecture.nodes if node.sources == (architecture.inputs[0].id,))
    table = tensors[f"{embedding.owner}.value"].copy()
    table[[0, 199]] = np.inf  # a whole pass would pad with the first
    expected = open_graph_decoder(architecture, tensors, max_length=WIDTH).generate([[5, 6]], 1)
    decoder = open_graph_decoder(architecture, {**tensors, f"{embedding.owner}.value": table}, max_length=WIDTH)
    assert decoder.generate([[199, 3, 4], [5, 6]], 1) == [[], *expected]
    assert decoder.generate([[5, 6]], 1) == expected


def test_price_follows_the_tokens(traced):
    _, architecture, _ = traced
    graph, budget = derive_cached_graph(architecture), Budget(batch=64, passes=10, tokens=64 * 13, length=13)
    assert compute_graph_work(graph, budget._replace(tokens=100)) < compute_graph_work(graph, budget)
    validate_graph_budget(architecture, budget, 32, sent=0)
    with pytest.raises(Invalid, match="texts of at most 13 tokens, not 14"):
        validate_graph_budget(architecture, budget._replace(length=14), 32, sent=0)
    for larger in (budget._replace(tokens=10**9), budget._replace(passes=100_000)):
        with pytest.raises(Invalid, match="too much work"):
            validate_graph_budget(architecture, larger, 32, sent=0)


@pytest.mark.parametrize(
    "mix",
    [
        lambda hidden: hidden - hidden.mean(1, keepdim=True),
        pytest.param(lambda hidden: hidden.flip(1), marks=pytest.mark.slow),
        pytest.param(lambda hidden: hidden.mT.reshape(hidden.shape), marks=pytest.mark.slow),
        pytest.param(lambda hidden: hidden.softmax(1), marks=pytest.mark.slow),
    ],
)
def test_graph_that_mixes_positions_allows_no_cache(kit, mix):
    model = kit.build_model(range(VOCABULARY))
    model.transformer.ln_f.register_forward_hook(lambda _, __, hidden: mix(hidden))
    with pytest.raises(Invalid, match="allows no key-value cache"):
        derive_cached_graph(trace(model)[0])


@pytest.mark.slow
def test_sliding_window_within_the_text_allows_no_cache(kit):
    with pytest.raises(Invalid, match="may mix positions"):
        derive_cached_graph(trace(build(kit, "gemma3_text", sliding_window=4))[0])
