"""Mixtures of experts in torch: one set of weights, and the usual ways to write its router."""

import io
from collections.abc import Callable, Mapping
from typing import Any, Final

import torch
from torch import Tensor, nn
from torch.nn import functional


class Mixture(nn.Module):
    """A top-k mixture of experts. Each row of a sample is routed on its own, and the results are averaged."""

    def __init__(self, router: str, *, width: int = 5, hidden: int = 6, count: int = 4, k: int = 2) -> None:
        super().__init__()
        torch.manual_seed(0)
        self.router, self.count, self.k = router, count, k
        self.gate, self.head = nn.Linear(width, count), nn.Linear(width, 3)
        self.experts = nn.ModuleList(
            nn.Sequential(nn.Linear(width, hidden), nn.GELU(), nn.Linear(hidden, width)) for _ in range(count)
        )
        self.weight = nn.Parameter(torch.randn(count, width, width) / width**0.5)
        self.bias = nn.Parameter(torch.randn(count, width))

    def forward(self, x: Tensor) -> Tensor:
        y = ROUTERS[self.router](self, x.reshape(-1, x.shape[-1])).reshape(x.shape)
        return self.head.forward(y.mean(1) if x.ndim == 3 else y)

    def route(self, x: Tensor) -> tuple[Tensor, Tensor]:
        weights, chosen = self.gate(x).softmax(-1).topk(self.k)
        return weights / weights.sum(-1, keepdim=True), chosen

    def run_all(self, x: Tensor) -> Tensor:
        return torch.stack([expert(x) for expert in self.experts], 1)


def scatter(model: Mixture, x: Tensor) -> Tensor:
    logits: Tensor = model.gate(x)
    best, chosen = logits.topk(model.k)
    gates = torch.zeros_like(logits).scatter(1, chosen, best.softmax(-1))
    return (gates.unsqueeze(-1) * model.run_all(x)).sum(1)


def scatter_infinity(model: Mixture, x: Tensor) -> Tensor:
    logits: Tensor = model.gate(x)
    best, chosen = logits.topk(model.k)
    gates = torch.full_like(logits, -torch.inf).scatter(-1, chosen, best).softmax(-1)
    return torch.einsum("be,bed->bd", gates, model.run_all(x))


def scatter_add(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    gates = torch.zeros(x.shape[0], model.count).scatter_add(1, chosen, weights)
    return torch.bmm(gates[:, None], model.run_all(x))[:, 0]


def gather(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    outputs = model.run_all(x).gather(1, chosen.unsqueeze(-1).expand(-1, -1, x.shape[-1]))
    return (weights.unsqueeze(-1) * outputs).sum(1)


def masks(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    y = torch.zeros_like(x)
    for number, expert in enumerate(model.experts):
        y = y + (weights * (chosen == number)).sum(-1, keepdim=True) * expert(x)
    return y


def one_hot(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    gates = (functional.one_hot(chosen, model.count) * weights[..., None]).sum(1)
    return (gates[..., None] * model.run_all(x)).sum(1)


def indexed_weights(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    outputs = torch.einsum("bi,bkio->bko", x, model.weight[chosen]) + model.bias[chosen]
    return torch.bmm(weights[:, None], outputs.relu())[:, 0]


def indexed_outputs(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    return (weights[..., None] * model.run_all(x)[torch.arange(x.shape[0])[:, None], chosen]).sum(1)


def threshold(model: Mixture, x: Tensor) -> Tensor:
    logits: Tensor = model.gate(x)
    gates = logits.masked_fill(logits < logits.topk(model.k).values[..., -1:], -torch.inf).softmax(-1)
    return (gates[..., None] * model.run_all(x)).sum(1)


def argmax(model: Mixture, x: Tensor) -> Tensor:
    probabilities: Tensor = model.gate(x).softmax(-1)
    chosen = probabilities.argmax(-1)
    return probabilities.gather(1, chosen[:, None]) * model.run_all(x)[torch.arange(x.shape[0]), chosen]


def masked_loop(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    y = torch.zeros_like(x)
    for slot in range(model.k):
        for number, expert in enumerate(model.experts):
            mask = chosen[:, slot] == number
            y[mask] += weights[mask, slot].unsqueeze(-1) * expert(x[mask])
    return y


def switch(model: Mixture, x: Tensor) -> Tensor:
    weight, chosen = model.gate(x).softmax(-1).max(-1)
    y = x.clone()
    for number, expert in enumerate(model.experts):
        y[chosen == number] = expert(x[chosen == number])
    return y.mul(weight[:, None])


def where_loop(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    y = torch.zeros_like(x)
    for number, expert in enumerate(model.experts):
        rows, slots = torch.where(chosen == number)
        y[rows] += weights[rows, slots, None] * expert(x[rows])
    return y


def token_loop(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x := x[:, None])
    y = torch.zeros_like(x)
    for number, expert in enumerate(model.experts):
        rows, tokens, slots = torch.where(chosen == number)
        y[rows, tokens] += weights[rows, tokens, slots][:, None] * expert(x[rows, tokens])
    return y


def mixtral(model: Mixture, x: Tensor) -> Tensor:
    weights, chosen = model.route(x)
    y, mask = torch.zeros_like(x), functional.one_hot(chosen, model.count).permute(2, 1, 0)
    for number, expert in enumerate(model.experts):
        slots, rows = torch.where(mask[number])
        y.index_add_(0, rows, expert(x[None, rows].reshape(-1, x.shape[-1])) * weights[rows, slots, None])
    return y


DENSE: Final = (
    *(scatter, scatter_infinity, scatter_add, gather, masks, one_hot),
    *(indexed_weights, indexed_outputs, threshold, argmax),
)
SPARSE: Final = (masked_loop, switch, where_loop, token_loop, mixtral)
ROUTERS: Final[Mapping[str, Callable[[Mixture, Tensor], Tensor]]] = {one.__name__: one for one in (*DENSE, *SPARSE)}


def export(module: nn.Module, example: Tensor, *, dynamo: bool = False, is_dynamic: bool = False) -> bytes:
    """Export a module to ONNX, with the example's batch size or a dynamic one."""
    file: Any = io.BytesIO()
    options: dict[str, Any] = {"input_names": ["x"], "dynamo": dynamo, "external_data": False, "verbose": False}
    if is_dynamic:
        options |= {"dynamic_shapes": ({0: "batch"},)} if dynamo else {"dynamic_axes": {"x": {0: "batch"}}}
    torch.onnx.export(module.eval(), (example,), file, **options)
    return bytes(file.getvalue())
