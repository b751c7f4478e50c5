"""A trainable torch module for a converted module, with the owner's state dict but none of the owner's code."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor, nn
from torch.func import functional_call
from torch.nn import functional

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture, Node, compute_last_uses, parse_architecture
from zarathustra.formats.module_state import ATTRIBUTE, COUNTER, PARAMETER, StateTensor
from zarathustra.formats.parameters import Tensors, holds_positions, iter_fixed_state, parse_base, parse_trained
from zarathustra.scoring.model import BUILDERS, GraphModule, build_module, load_tensors

Arguments = Mapping[str, Any]
Function = Callable[..., Tensor]


def to_torch(architecture: bytes, parameters: bytes, base: bytes = b"") -> GraphModule:
    """Build a torch module from an architecture file and its weights, for inference or further training.

    `base` is the file of frozen weights, if the architecture has one. For a project from `create_continuous`, the
    module has the state dict of the owner's class, but runs none of its code. Raises Invalid if a file is invalid.
    """
    if (parsed := parse_architecture(architecture)).weights:
        return EquivalentModule(parsed, parameters, base).eval()
    module = build_module(architecture, base)
    load_tensors(module, parse_trained(module.architecture, parameters))
    return module.eval()


class EquivalentModule(GraphModule):
    """Computes what the owner's module does in evaluation mode: without dropout, and with fixed statistics."""

    def __init__(self, architecture: Architecture, weights: bytes, base: bytes) -> None:
        nn.Module.__init__(self)  # it has no layers of its own
        self.register_load_state_dict_pre_hook(_drop_extra_state)  # type: ignore[no-untyped-call]
        self._frozen = ()
        frozen, trained = parse_base(architecture, base), parse_trained(architecture, weights)
        self.architecture = architecture
        self._graph = GraphFunction(architecture, frozen)
        for one in architecture.weights:
            self._register(one, trained[one.name], is_trained=True)
        for one, values in iter_fixed_state(architecture, base):
            if one.role != ATTRIBUTE:
                self._register(one, values, is_trained=False)

    def _register(self, one: StateTensor, values: NDArray[Any], *, is_trained: bool) -> None:
        """Add a tensor to torch's own tables, where an untrusted name cannot replace a method or an attribute."""
        tensor = restore_tensor(one, values)
        if one.role == PARAMETER:
            tensor = nn.Parameter(tensor, requires_grad=is_trained)
        for *path, last in (name.split(".") for name in one.names):
            part: Any = self
            for step in path:
                part = part._modules.setdefault(step, nn.Module())
            (part._parameters if one.role == PARAMETER else part._buffers)[last] = tensor

    def forward(self, *inputs: Tensor) -> Tensor | tuple[Tensor, ...]:
        """Compute the output for a batch, given one tensor per input. Returns a tuple if there are several outputs."""
        found, wanted = tuple(tuple(one.shape[1:]) for one in inputs), self.architecture.taken_shapes
        if [shape or (1,) for shape in found] != [item.shape for item in self.architecture.inputs]:
            raise Invalid(Reason.BAD_SHAPE, "the model takes samples of other shapes", found=found, wanted=wanted)
        values = self._graph.run(concatenate_weights(self.architecture, self.state_dict(keep_vars=True)), inputs)
        outputs = tuple(
            y.reshape(len(y), *one.shape).to(y.dtype if one.dtype == "float32" else getattr(torch, one.dtype))
            for y, one in zip(values, self.architecture.returns, strict=True)
        )
        return outputs[0] if len(outputs) == 1 else outputs

    @torch.no_grad()
    def compute_tensors(self, replaced: Mapping[str, Tensor]) -> Tensors:
        """Return the nodes' tensors as an inference engine takes them, with some of the module's weights replaced."""
        weights = concatenate_weights(self.architecture, {**self.state_dict(), **replaced}).float()
        return {name: tensor.cpu().numpy() for name, tensor in self._graph.look_up_tensors(weights).items()}


def _drop_extra_state(_module: nn.Module, state: dict[str, Any], prefix: str, *_: object) -> None:
    """Remove the entries of the owner's state dict that no project has: counters, and settings such as `_metadata`."""
    for name, value in list(state.items()):
        if name.startswith(prefix) and (name.endswith(COUNTER) or not hasattr(value, "shape")):
            del state[name]


def concatenate_weights(architecture: Architecture, state: Mapping[str, Tensor]) -> Tensor:
    """Return the vector to which the positions in a base refer."""
    weights = [_flatten(state[one.name]) for one in architecture.weights]
    return torch.cat([weights[0].new_zeros(1), *weights])


def _flatten(weight: Tensor) -> Tensor:
    # The gradient of `view_as_real` fails at an odd offset in the concatenated weights.
    return (torch.stack([weight.real, weight.imag], -1) if weight.is_complex() else weight).flatten()


def restore_tensor(one: StateTensor, values: NDArray[Any]) -> Tensor:
    """Return a stored tensor as the owner's module has it, which may be complex or a scalar."""
    tensor = torch.tensor(values)
    return tensor[..., 0] + 1j * tensor[..., 1] if one.is_complex else tensor.reshape(one.shape)


class GraphFunction:
    """Runs an architecture's nodes as a function of the concatenated weights."""

    def __init__(self, architecture: Architecture, base: Tensors) -> None:
        specs = architecture.base_tensors
        self._architecture = architecture
        self._shapes = {
            name: torch.Size(spec.shape) for name, spec in specs.items() if holds_positions(base[name], spec)
        }
        # One lookup for all nodes, because the gradient of each lookup is as large as all weights.
        self._positions = torch.tensor(
            np.concatenate([np.zeros(0, int), *(base[name].ravel() for name in self._shapes)])
        )
        self._constants = {
            name: torch.from_numpy(np.require(base[name], requirements="W"))
            for name in specs
            if name not in self._shapes
        }
        self._functions = list(map(_build_function, architecture.nodes))
        self._last_uses = compute_last_uses(architecture.nodes, architecture.outputs)

    def run(self, weights: Tensor, inputs: Sequence[Tensor]) -> list[Tensor]:
        graph, tensors = self._architecture, self.look_up_tensors(weights)
        values = {
            item.id: x.to(weights.dtype).reshape(-1, *item.shape) for item, x in zip(graph.inputs, inputs, strict=True)
        }
        for index, (node, function) in enumerate(zip(graph.nodes, self._functions, strict=True)):
            own = {spec.name: tensors[f"{node.owner}.{spec.name}"] for spec in node.cost.tensors}
            values[node.id] = function(*(values[name] for name in node.sources), **own)
            for name in {name for name in node.sources if self._last_uses[name] == index}:
                del values[name]
        return [values[name] for name in graph.outputs]

    def look_up_tensors(self, weights: Tensor) -> dict[str, Tensor]:
        if self._positions.device != weights.device:
            self._positions = self._positions.to(weights.device)
            self._constants = {name: one.to(weights.device) for name, one in self._constants.items()}
        parts = torch.split(weights.index_select(0, self._positions), [one.numel() for one in self._shapes.values()])
        tensors = {name: part.reshape(shape) for (name, shape), part in zip(self._shapes.items(), parts, strict=True)}
        return tensors | {
            name: one.to(weights.dtype) if one.is_floating_point() else one for name, one in self._constants.items()
        }


def _build_function(node: Node) -> Function:
    if node.op in FUNCTIONS:
        return partial(FUNCTIONS[node.op], node.arguments)
    layer = BUILDERS[node.op](node.arguments).eval()
    return partial(_call_layer, layer) if node.cost.tensors else layer


def _call_layer(layer: nn.Module, *inputs: Tensor, **tensors: Tensor) -> Any:
    statistics = {name: one.detach() for name, one in tensors.items() if name.startswith("running_")}
    return functional_call(layer, tensors | statistics, inputs)


def _apply_affine(_: Arguments, x: Tensor, scale: Tensor | None = None, shift: Tensor | None = None) -> Tensor:
    y = x if scale is None else x * scale
    return y if shift is None else y + shift


def _clip(given: Arguments, x: Tensor) -> Tensor:
    """Clip with a gradient of 1 at the bounds, so that it complements that of ReLU."""
    return x.masked_fill(x < given["low"], given["low"]).masked_fill(
        x.clamp(min=given["low"]) > given["high"], given["high"]
    )


def _look_up(_: Arguments, x: Tensor, key: Tensor, value: Tensor) -> Tensor:
    rows = torch.searchsorted(key, x.detach().contiguous()).clamp(max=len(key) - 1)
    return functional.embedding(torch.where(key[rows] == x, rows, len(key)), value)


def _pad(given: Arguments, x: Tensor, value: float) -> Tensor:
    pairs = zip(given["before"][::-1], given["after"][::-1], strict=True)
    return functional.pad(x, [width for pair in pairs for width in pair], value=value)


def _convolve(given: Arguments, x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    convolve = functional.conv1d if x.ndim == 3 else functional.conv2d
    return convolve(_pad(given, x, 0), weight, bias, given["stride"], 0, given["dilation"], given["groups"])


def _pool(given: Arguments, x: Tensor) -> Tensor:
    pool = torch.max_pool1d if x.ndim == 3 else torch.max_pool2d
    return pool(_pad(given, x, -torch.inf), given["kernel"], given["stride"])


def _recur(states: int, given: Arguments, x: Tensor, start: Tensor | None = None, **tensors: Tensor) -> Tensor:
    start = x.new_zeros(len(x), states, given["hidden_size"]) if start is None else start
    initial = [one[None].contiguous() for one in start.unbind(1)]
    # One layer, no dropout, training (which cuDNN needs for gradients), one direction, batch first.
    settings = list(tensors.values()), given["bias"], 1, 0.0, True, False, True
    if states == 1:
        return torch.gru(x, initial[0], *settings)[0]
    y, _, cell = torch.lstm(x, initial, *settings)
    return torch.cat([y, cell.transpose(0, 1)], 1)


def _apply_with_finite_gradient(function: Function, _: Arguments, *inputs: Tensor) -> Tensor:
    """Apply a function with a pole. Torch avoids it inside softplus or a norm, but the graph spells those out."""
    guarded: list[Any] = [x.view_as(x) for x in inputs]
    for x in guarded:
        if x.requires_grad:
            x.register_hook(_zero_unless_finite)
    return function(*guarded)


def _zero_unless_finite(gradient: Tensor | None) -> Tensor | None:
    return None if gradient is None else gradient.nan_to_num(0, 0, 0)


FUNCTIONS: Final[Mapping[str, Function]] = {
    "Affine": _apply_affine,
    "Clip": _clip,
    "Conv": _convolve,
    "Erf": lambda _, x: x.erf(),
    "Expand": lambda given, x: x.expand(-1, *given["shape"]),
    "FillNaN": lambda given, x: x.masked_fill(x.isnan(), given["value"]),
    "Gather": lambda given, x, index: x.index_select(given["dim"], index.long()),
    "Linear": lambda _, x, weight, bias=None: functional.linear(x, weight, bias),
    "Lookup": _look_up,
    "MaxPool": _pool,
    "Round": lambda _, x: x.round(),
    "StatefulGRU": partial(_recur, 1),
    "StatefulLSTM": partial(_recur, 2),
    "Where": lambda _, condition, x, y: torch.where(condition != 0, x, y),
    **{
        op: partial(_apply_with_finite_gradient, getattr(torch, op.lower()))
        for op in ("Div", "Exp", "Log", "Reciprocal", "Sqrt")
    },
}
