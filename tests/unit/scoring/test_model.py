"""Tests for the torch engine: op shapes and costs match torch, and scores ignore batch size and threads."""

import json
import math
import weakref
from dataclasses import replace
from itertools import pairwise
from math import prod
from typing import Any

import numpy as np
import pytest
import torch
from safetensors.torch import load
from torch import nn

from tests.kit.scoring.adapters import ADAPTED, BASE, freeze
from tests.kit.scoring.artefacts import (
    SEED,
    SQUARE,
    architecture,
    constant_parameters,
    encode_tensors,
    evaluator,
    node,
    square_parameters,
)
from tests.kit.scoring.coins import LEFTOVERS, SOURCES, coin_model, leftover_model
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture, parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.formats.parameters import parse_parameters
from zarathustra.legacy.torch_engine.rounds import Guard, build_official, score_model
from zarathustra.legacy.torch_engine.warmup import build_every_op, build_every_op_evaluator, build_tensors
from zarathustra.scoring.model import build_module, build_with, name_tensors, save_parameters, validate_count

# op, arguments, shape of each input
CASES: list[tuple[str, dict[str, Any], list[list[int]]]] = [
    ("Linear", {"in_features": 5, "out_features": 3}, [[5]]),
    ("Linear", {"in_features": 5, "out_features": 3, "bias": False}, [[2, 5]]),
    ("Conv1d", {"in_channels": 4, "out_channels": 6, "kernel_size": 3, "groups": 2, "stride": 2}, [[4, 11]]),
    ("Conv1d", {"in_channels": 4, "out_channels": 6, "kernel_size": 3, "dilation": 3, "bias": False}, [[4, 11]]),
    ("Conv2d", {"in_channels": 2, "out_channels": 3, "kernel_size": 3, "padding": 1, "stride": 3}, [[2, 8, 9]]),
    ("Conv2d", {"in_channels": 2, "out_channels": 4, "kernel_size": 2, "dilation": 2, "groups": 2}, [[2, 8, 9]]),
    ("MaxPool2d", {"kernel_size": 3}, [[2, 8, 9]]),
    ("MaxPool2d", {"kernel_size": 3, "padding": 1}, [[2, 8, 9]]),
    ("AvgPool2d", {"kernel_size": 2, "stride": 1}, [[2, 8, 9]]),
    ("AvgPool2d", {"kernel_size": 4, "stride": 3, "padding": 2}, [[2, 8, 9]]),
    ("AdaptiveAvgPool2d", {"output_size": 3}, [[2, 8, 9]]),
    ("AdaptiveAvgPool2d", {"output_size": 12}, [[2, 8, 9]]),
    ("BatchNorm1d", {"num_features": 4}, [[4]]),
    ("BatchNorm1d", {"num_features": 4}, [[4, 7]]),
    ("BatchNorm2d", {"num_features": 2}, [[2, 3, 3]]),
    ("LayerNorm", {"normalized_shape": 5}, [[2, 5]]),
    ("Embedding", {"num_embeddings": 9, "embedding_dim": 4}, [[6]]),
    ("PosEmbedding", {"length": 9, "dim": 4}, [[6, 4]]),
    ("SelfAttention", {"embed_dim": 8, "num_heads": 2}, [[5, 8]]),
    ("SelfAttention", {"embed_dim": 8, "num_heads": 4, "causal": True}, [[5, 8]]),
    ("ReLU", {}, [[3]]),
    ("GELU", {}, [[3]]),
    ("SiLU", {}, [[3]]),
    ("Tanh", {}, [[3]]),
    ("Sigmoid", {}, [[3]]),
    ("LeakyReLU", {"negative_slope": 0.2}, [[3]]),
    ("Softmax", {"dim": 1}, [[3, 4]]),
    ("LogSoftmax", {}, [[3, 4]]),
    ("Flatten", {}, [[3, 4]]),
    ("Reshape", {"shape": [2, 6]}, [[3, 4]]),
    ("Transpose", {"a": 1, "b": 3}, [[2, 3, 4]]),
    ("MeanPool", {"dim": 2}, [[2, 3, 4]]),
    ("Add", {}, [[2, 3], [2, 3], [2, 3]]),
    ("Mul", {}, [[2, 3], [2, 3]]),
    ("Concat", {"dim": 2}, [[2, 3], [2, 5]]),
    ("LSTM", {"input_size": 3, "hidden_size": 4}, [[5, 3]]),
    ("LSTM", {"input_size": 3, "hidden_size": 4, "bias": False}, [[5, 3]]),
    ("GRU", {"input_size": 3, "hidden_size": 4}, [[5, 3]]),
    ("GRU", {"input_size": 3, "hidden_size": 4, "bias": False}, [[5, 3]]),
    ("ConvTranspose1d", {"in_channels": 4, "out_channels": 6, "kernel_size": 3, "groups": 2, "stride": 2}, [[4, 5]]),
    ("ConvTranspose1d", {"in_channels": 1, "out_channels": 1, "kernel_size": 4, "dilation": 3, "padding": 2}, [[1, 5]]),
    (
        "ConvTranspose2d",
        {"in_channels": 2, "out_channels": 3, "kernel_size": 3, "stride": 2, "output_padding": 1},
        [[2, 4, 5]],
    ),
    ("GroupNorm", {"num_groups": 2, "num_channels": 4}, [[4]]),
    ("GroupNorm", {"num_groups": 2, "num_channels": 4}, [[4, 3, 5]]),
    ("Sub", {}, [[2, 3], [2, 3]]),
    ("MatMul", {}, [[2, 3], [3, 5]]),
    ("MatMul", {}, [[4, 2, 3], [4, 3, 5]]),
    ("Slice", {"stop": 2}, [[3, 4]]),
    ("Slice", {"dim": 2, "start": 1, "stop": 6, "step": 2}, [[3, 6]]),
]


def build_case(op: str, arguments: dict[str, Any], shapes: list[list[int]]) -> bytes:
    dtype = "int64" if op == "Embedding" else "float32"
    names = [f"x{i}" for i in range(len(shapes))]
    inputs = [{"id": name, "shape": shape, "dtype": dtype} for name, shape in zip(names, shapes, strict=True)]
    return architecture([node("y", op, *names, **arguments)], inputs=inputs)


def draw_inputs(shapes: list[list[int]], *, integers: bool, samples: int = 3) -> list[torch.Tensor]:
    generator = torch.Generator().manual_seed(5)
    if integers:
        return [torch.randint(0, 9, (samples, *shape), generator=generator) for shape in shapes]
    return [torch.randn(samples, *shape, generator=generator) for shape in shapes]


def test_every_op_has_a_test_case() -> None:
    pinned = {name for name, operation in OPERATIONS.items() if not operation.needs_bit_exact_engine}
    assert {op for op, _, _ in CASES} == pinned
    assert {item.op for item in parse_architecture(build_every_op()).nodes} == pinned


@pytest.mark.parametrize(("op", "arguments", "shapes"), CASES)
def test_computed_shapes_and_parameter_count_of_each_op_match_torch(
    op: str, arguments: dict[str, Any], shapes: list[list[int]]
) -> None:
    parsed = validate_count(parse_architecture(build_case(op, arguments, shapes)))
    module = build_module(build_case(op, arguments, shapes))
    output = module(*draw_inputs(shapes, integers=op == "Embedding"))
    assert tuple(output.shape) == (3, *parsed.output_shapes[0])
    assert sum(parameter.numel() for parameter in module.parameters()) == parsed.parameters
    stored = {name: tuple(tensor.shape) for name, tensor in name_tensors(module).items()}
    assert stored == {name: spec.shape for name, spec in parsed.tensors.items()}


@pytest.mark.parametrize(("op", "arguments", "shapes"), CASES)
def test_ops_do_not_mix_samples_in_a_batch(op: str, arguments: dict[str, Any], shapes: list[list[int]]) -> None:
    module = build_module(build_case(op, arguments, shapes)).eval()
    inputs = draw_inputs(shapes, integers=op == "Embedding")
    together = module(*inputs)
    alone = torch.cat([module(*(item[i : i + 1] for item in inputs)) for i in range(3)])
    torch.testing.assert_close(together, alone)


@pytest.mark.parametrize(
    ("op", "arguments", "shape", "layer"),
    [
        ("Linear", {"in_features": 64, "out_features": 32}, [64], nn.Linear(64, 32)),
        ("Conv2d", {"in_channels": 4, "out_channels": 8, "kernel_size": 3}, [4, 9, 9], nn.Conv2d(4, 8, 3)),
        ("Conv1d", {"in_channels": 4, "out_channels": 8, "kernel_size": 5}, [4, 20], nn.Conv1d(4, 8, 5)),
    ],
)
def test_flop_count_of_matrix_ops_matches_torch(
    op: str, arguments: dict[str, Any], shape: list[int], layer: nn.Module
) -> None:
    from torch.utils.flop_counter import FlopCounterMode

    with FlopCounterMode(display=False) as counter:
        layer(torch.zeros(1, *shape))
    parsed = parse_architecture(build_case(op, arguments, [shape]))
    # A convolution rereads its weights for each sample, which the cost formula counts as 12 extra positions.
    reading = 0 if op == "Linear" else 2 * 12 * prod(parsed.tensors["y.weight"].shape)
    assert parsed.flops == counter.get_total_flops() + reading


@pytest.mark.parametrize("causal", [True, False])
def test_self_attention_matches_torch_multi_head_attention(causal: bool) -> None:
    torch.manual_seed(1)
    module = build_module(build_case("SelfAttention", {"embed_dim": 8, "num_heads": 2, "causal": causal}, [[5, 8]]))
    tensors = name_tensors(module)
    oracle = nn.MultiheadAttention(8, 2, batch_first=True)
    with torch.no_grad():
        oracle.in_proj_weight.copy_(tensors["y.qkv.weight"])
        oracle.in_proj_bias.copy_(tensors["y.qkv.bias"])
        oracle.out_proj.weight.copy_(tensors["y.projection.weight"])
        oracle.out_proj.bias.copy_(tensors["y.projection.bias"])
    x = 2 * torch.randn(3, 5, 8)  # attention weights vary widely, but none is near 1
    hidden = torch.ones(5, 5, dtype=torch.bool).triu(1) if causal else None
    expected, _ = oracle(x, x, x, attn_mask=hidden, need_weights=False)
    torch.testing.assert_close(module(x), expected)


def test_node_may_be_named_like_a_module_attribute() -> None:
    raw = architecture(
        [node("forward", "ReLU", "keys"), node("y", "ReLU", "forward")], inputs=[{"id": "keys", "shape": [2]}]
    )
    assert build_module(raw)(torch.tensor([[-1.0, 1.0]])).tolist() == [[0.0, 1.0]]


def test_intermediate_value_is_freed_after_its_last_use() -> None:
    """Memory limits count only live values, so a value must be freed after its last use."""
    module = build_module(architecture([node("a", "Tanh", "x"), node("b", "Tanh", "a"), node("y", "Tanh", "b")]))
    first: list[weakref.ref[torch.Tensor]] = []
    is_dropped: list[bool] = []
    module.layers[0].register_forward_hook(lambda _module, _inputs, output: first.append(weakref.ref(output)))
    module.layers[2].register_forward_pre_hook(lambda *_: is_dropped.append(first[0]() is None))
    with torch.inference_mode():
        module(torch.zeros(1, 1))
    assert is_dropped == [True]


def test_module_with_several_outputs_returns_a_tuple() -> None:
    raw = architecture([node("y", "ReLU", "x"), node("z", "Tanh", "x")], outputs=["z", "y"])
    tanh, relu = build_module(raw)(torch.tensor([[0.5]]))
    assert (tanh.item(), relu.item()) == (pytest.approx(math.tanh(0.5)), 0.5)


def test_trained_parameters_round_trip_bit_for_bit() -> None:
    module = build_module(build_every_op())
    saved = save_parameters(module)
    assert load(saved).keys() == name_tensors(module).keys()
    tensors = parse_parameters(saved, module.architecture.tensors)
    again = build_with(
        module.architecture, {name: torch.tensor(values) for name, values in tensors.items()}, torch.float32
    )
    assert save_parameters(again) == saved


def test_module_learns_the_square_function() -> None:
    module = build_module(SQUARE)
    optimizer = torch.optim.Adam(module.parameters(), 0.02)
    x = torch.linspace(-2, 2, 256).reshape(-1, 1)
    for _ in range(400):
        optimizer.zero_grad()
        loss = nn.functional.mse_loss(module(x), x * x)
        loss.backward()  # type: ignore[no-untyped-call]  # untyped in torch
        optimizer.step()
    parsed = parse_pinned(SQUARE)
    tensors = parse_parameters(save_parameters(module), parsed.tensors)
    assert min(score_model(parsed, parse_evaluator(evaluator()), tensors, seed=SEED, rounds=4).scores) > 900_000


def test_only_base_tensors_are_frozen() -> None:
    tensors = name_tensors(build_module(ADAPTED, BASE))
    assert {name for name, tensor in tensors.items() if not tensor.requires_grad} == load(BASE).keys()


def test_module_with_a_base_trains_and_saves_only_the_adapter() -> None:
    module = build_module(ADAPTED, BASE)
    optimizer = torch.optim.Adam(module.parameters(), 0.05)
    x = torch.linspace(-2, 2, 256).reshape(-1, 1)
    for _ in range(50):
        optimizer.zero_grad()
        nn.functional.mse_loss(module(x), x * x).backward()  # type: ignore[no-untyped-call]  # untyped in torch
        optimizer.step()
    assert load(save_parameters(module)).keys() == {"down.weight", "up.weight"}
    named = name_tensors(module)
    assert all(torch.equal(named[name], tensor) for name, tensor in load(BASE).items())


def test_frozen_norm_layer_does_not_change_in_training() -> None:
    norm = node("n", "BatchNorm1d", "x", num_features=1)
    raw = architecture([norm, node("y", "Linear", "n", in_features=1, out_features=1)])
    base = constant_parameters(architecture([norm], outputs=["n"]), 1.0)
    module = build_module(freeze(raw, base, "n"), base)
    module(torch.tensor([[5.0], [7.0]]))  # a new module is in training mode
    module.train()(torch.tensor([[5.0], [7.0]]))
    assert name_tensors(module)["n.running_mean"].tolist() == [1.0]


def test_parameter_count_or_shape_mismatch_is_rejected() -> None:
    parsed = parse_pinned(SQUARE)
    with pytest.raises(Invalid):
        validate_count(replace(parsed, parameters=parsed.parameters + 1))
    first, *others = parsed.nodes
    weight, bias = first.cost.tensors
    turned = replace(first, cost=replace(first.cost, tensors=(replace(weight, shape=weight.shape[::-1]), bias)))
    with pytest.raises(Invalid):
        validate_count(replace(parsed, nodes=(turned, *others)))


def parse_pinned(raw: bytes) -> Architecture:
    """Parse an architecture with its engine changed to `cpu`."""
    return parse_architecture(raw.replace(b'"exact"', b'"cpu"'))


def score(raw: bytes, parameters: bytes, raw_evaluator: bytes, rounds: int = 2) -> list[int]:
    parsed = parse_pinned(raw)
    tensors = parse_parameters(parameters, parsed.tensors)
    return [*score_model(parsed, parse_evaluator(raw_evaluator), tensors, seed=SEED, rounds=rounds).scores]


def score_reason(raw: bytes, parameters: bytes, raw_evaluator: bytes, rounds: int = 2) -> Reason:
    with pytest.raises(Invalid) as caught:
        score(raw, parameters, raw_evaluator, rounds)
    return caught.value.reason


def test_better_model_scores_higher_in_every_round() -> None:
    good, bad = (score(SQUARE, square_parameters(noise=noise), evaluator(), 8) for noise in (0.0, 0.5))
    assert all(ours > theirs for ours, theirs in zip(good, bad, strict=True))


def test_scores_do_not_depend_on_the_thread_count() -> None:
    before, parsed = torch.get_num_threads(), parse_architecture(build_every_op())
    declared, scores = parse_evaluator(build_every_op_evaluator()), set()
    try:
        for threads in (1, 2):
            torch.set_num_threads(threads)
            scores.add(tuple(score_model(parsed, declared, build_tensors(parsed), seed=SEED, rounds=2).scores))
    finally:
        torch.set_num_threads(before)
    assert len(scores) == 1


@pytest.mark.parametrize(("effect", "is_refused"), [(1e-7, False), (1e-4, True), (0.1, True)])
def test_rounding_sensitive_model_is_unstable_only_if_the_score_is_affected(effect: float, is_refused: bool) -> None:
    if is_refused:
        assert score_reason(*coin_model(effect), evaluator(metric="mse")) is Reason.UNSTABLE
    else:
        assert score(*coin_model(effect), evaluator(metric="mse"))


@pytest.mark.parametrize("source", SOURCES)
def test_model_that_amplifies_any_noise_source_is_unstable(source: str) -> None:
    assert score_reason(*coin_model(0.1, source=source), evaluator(metric="mse"), rounds=16) is Reason.UNSTABLE


def test_model_with_infinite_output_only_under_noise_is_unstable() -> None:
    """The largest float64 is 2¹⁰²⁴ × (1 − 2⁻⁵³). The output is 2¹⁰²⁴ × (1 − 2⁻⁴⁶)."""
    factors = [1 - 2.0**-23, 1 + 2.0**-23, 2.0**7, *[2.0**9] * 113]
    names = ["x", *(f"l{number}" for number in range(1, len(factors))), "y"]
    nodes = [
        node(name, "Linear", source, in_features=1, out_features=1, bias=False) for source, name in pairwise(names)
    ]
    parameters = {f"{name}.weight": np.array([[factor]]) for name, factor in zip(names[1:], factors, strict=True)}
    ones = evaluator(inputs={"x": {"generator": "integers", "low": 1, "high": 1}}, target="0", metric="mae")
    assert score_reason(architecture(nodes), encode_tensors(parameters), ones) is Reason.UNSTABLE


def test_large_rounds_are_not_all_held_in_memory_at_once() -> None:
    drawn: list[weakref.ref[np.ndarray[Any, Any]]] = []
    held: list[int] = []

    def generate(random: np.random.Generator, shape: tuple[int, ...]) -> np.ndarray[Any, Any]:
        values = random.random(shape)
        drawn.append(weakref.ref(values))
        held.append(sum(one() is not None for one in drawn))
        return values

    parsed = parse_pinned(SQUARE)
    declared = replace(parse_evaluator(evaluator(samples=8192)), generators={"x": generate})
    score_model(parsed, declared, parse_parameters(square_parameters(), parsed.tensors), seed=SEED, rounds=4)
    assert (len(held), max(held)) == (4, 2)


def test_stability_guard_shares_memory_with_the_original_tensors() -> None:
    """A large model has no memory for two copies in addition to the perturbed one."""
    parsed = parse_pinned(SQUARE)
    official = build_official(parsed, parse_parameters(square_parameters(), parsed.tensors))
    Guard(official, SEED)
    assert len({tensor.untyped_storage().data_ptr() for tensor in name_tensors(official).values()}) == 1


def test_stability_guard_perturbs_every_weight_up_or_down() -> None:
    """The layer has more weights than the guard perturbs in one chunk."""
    parsed = parse_pinned(
        architecture(
            [node("y", "Linear", "x", in_features=1100, out_features=1000)], inputs=[{"id": "x", "shape": [1100]}]
        )
    )
    official = build_official(parsed, {name: np.ones(spec.shape, np.float32) for name, spec in parsed.tensors.items()})
    for tensor in name_tensors(Guard(official, SEED).renew()).values():
        assert set(tensor.unique().tolist()) == {1 - 2.0**-46, 1 + 2.0**-46}


CONFIDENT = architecture([node("l", "Linear", "x", in_features=1, out_features=1), node("y", "Sigmoid", "l")])


@pytest.mark.parametrize("scale", [1.0, 10.0, 40.0, 1000.0])
def test_saturated_outputs_count_as_ties_not_as_noise(scale: float) -> None:
    """Most of a confident classifier's outputs are exactly 0 or 1."""
    parameters = encode_tensors({"l.weight": np.array([[scale]]), "l.bias": np.array([0.1 * scale])})
    assert min(score(CONFIDENT, parameters, evaluator(target="x > 0", metric="auroc"))) > 900_000


def test_ties_across_batches_stay_ties() -> None:
    """Integer inputs saturate all four sigmoids, so their mean takes only five values."""
    voters = [
        node("l", "Linear", "x", in_features=1, out_features=4),
        node("s", "Sigmoid", "l"),
        node("r", "Reshape", "s", shape=[4, 1]),
        node("y", "MeanPool", "r"),
    ]
    parameters = encode_tensors({"l.weight": np.full((4, 1), 100), "l.bias": 200 * np.arange(4) - 250})
    inputs = {"x": {"generator": "integers", "low": -4, "high": 4}}
    raw_evaluator = evaluator(inputs=inputs, target="x > 1", metric="auroc", samples=8192)
    assert min(score(architecture(voters), parameters, raw_evaluator)) > 900_000


def test_disagreeing_saturated_ensemble_counts_as_a_tie_not_as_noise() -> None:
    voters = [
        node("u", "Linear", "x", in_features=1, out_features=2),
        node("v", "Linear", "x", in_features=1, out_features=2),
        node("p", "Softmax", "u"),
        node("q", "Softmax", "v"),
        node("y", "Add", "p", "q"),
    ]
    weights = {"u.weight": np.array([[100], [0]]), "v.weight": np.array([[0], [100]])}
    parameters = encode_tensors(weights | {"u.bias": np.zeros(2), "v.bias": np.zeros(2)})
    inputs = {"x": {"generator": "integers", "low": 1, "high": 4}}
    raw_evaluator = evaluator(inputs=inputs, target="0", metric="accuracy")
    assert set(score(architecture(voters), parameters, raw_evaluator, rounds=16)) == {10**6}


def test_difference_of_saturated_values_stays_a_tie() -> None:
    """GELU outputs 0 for every sample here. Adding noise to that would make the predicted class random."""
    nodes = [node("l", "Linear", "x", in_features=1, out_features=1), node("g", "GELU", "l")]
    parameters = encode_tensors({"l.weight": np.zeros((1, 1)), "l.bias": np.array([-100])})
    confident = evaluator(target="0", metric="accuracy")
    assert set(score(architecture(nodes, outputs=["g"]), parameters, confident, rounds=16)) == {10**6}
    moved = architecture([*nodes, node("y", "Flatten", "g")])
    assert set(score(moved, parameters, confident, rounds=16)) == {10**6}


@pytest.mark.parametrize("op", LEFTOVERS)
def test_model_that_amplifies_saturation_residue_is_unstable(op: str) -> None:
    assert score_reason(*leftover_model(op)) is Reason.UNSTABLE


OVERFLOWING = architecture([node("h", "Mul", *["x"] * 8), node("y", "Mul", *["h"] * 8)])


@pytest.mark.parametrize(
    ("raw", "parameters", "raw_evaluator", "reason"),
    [
        (SQUARE, square_parameters(), evaluator(target="1"), Reason.BAD_SCORE),
        (SQUARE, square_parameters(), evaluator(metric="accuracy"), Reason.BAD_SCORE),
        (
            OVERFLOWING,
            encode_tensors({}),
            evaluator(inputs={"x": {"generator": "uniform", "low": 999_999, "high": 1_000_000}}),
            Reason.NOT_FINITE,
        ),
    ],
)
def test_unusable_score_is_rejected_with_a_reason(
    raw: bytes, parameters: bytes, raw_evaluator: bytes, reason: Reason
) -> None:
    assert score_reason(raw, parameters, raw_evaluator) is reason


def test_model_is_rejected_if_one_of_two_outputs_is_infinite() -> None:
    nodes = [node("h", "Mul", *["x"] * 8), node("y", "Mul", *["h"] * 8), node("z", "ReLU", "x")]
    goal = {"target": "x", "metric": "mse", "loss_range": 4}
    document = json.loads(evaluator(inputs={"x": {"generator": "integers", "low": 10**6, "high": 10**6}}))
    kept = {name: document[name] for name in ("format", "inputs", "samples")}
    declared = json.dumps(kept | {"outputs": {"y": goal, "z": goal}}).encode()
    assert score_reason(architecture(nodes, outputs=["y", "z"]), encode_tensors({}), declared) is Reason.NOT_FINITE


def test_model_without_parameters_can_be_scored() -> None:
    assert score(architecture([node("y", "Mul", "x", "x")]), encode_tensors({}), evaluator()) == [10**6] * 2


def test_terrible_model_gets_the_worst_score() -> None:
    """Huge losses are capped and not rejected, because crossing a limit could depend on the machine."""
    assert score(SQUARE, constant_parameters(SQUARE, 1000.0), evaluator(metric="mse")) == [-(10**9)] * 2


def test_state_dict_uses_parameter_file_names_and_loads_legacy_names() -> None:
    nodes = [
        node("train", "Linear", "x", in_features=1, out_features=2),
        node("layers", "Linear", "train", in_features=2, out_features=1),
    ]
    document = architecture(nodes, outputs=["layers"])
    module, other = build_module(document), build_module(document)
    state = module.state_dict()
    assert state.keys() == module.architecture.tensors.keys()
    numbers = {node.id: number for number, node in enumerate(module.architecture.nodes)}
    old = {f"layers.{numbers[name.split('.')[0]]}.{name.partition('.')[2]}": values for name, values in state.items()}
    for saved in (state, old):
        other.load_state_dict(saved)
        assert save_parameters(other) == save_parameters(module)
