"""Adapts the modules of tabm, pytorch-tabnet and rtdl_revisiting_models. It imports none of these packages."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

import torch
from torch import Tensor, nn

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.preprocessing import RawColumn

TABM: Final = "tabm.TabM.forward"
FT_TRANSFORMER: Final = "rtdl_revisiting_models.FTTransformer.forward"
TABNET: Final = "pytorch_tabnet.tab_network.TabNet.forward"
TABNET_EMBEDDINGS: Final = "pytorch_tabnet.tab_network.EmbeddingGenerator.forward"
SPARSEMAX: Final = "pytorch_tabnet.sparsemax.Sparsemax.forward"


class Adapter(nn.Module):
    """Calls a module with the arguments that `split` makes of a table, and reduces its result to one prediction."""

    def __init__(
        self, module: nn.Module, split: Callable[[Tensor], Sequence[Tensor | None]], finish: Callable[[Any], Tensor]
    ) -> None:
        super().__init__()
        self.model, self.split, self.finish = module, split, finish

    def forward(self, x: Tensor) -> Tensor:
        return self.finish(self.model(*self.split(x)))


def adapt_module(module: Any, columns: Sequence[RawColumn], *, is_classifier: bool) -> Any:
    """Return a module that maps a table to a prediction. It is the given one, unless it comes from these packages."""
    name = _get_forward_name(module)
    if name == TABNET:
        return Adapter(module, lambda x: [x], lambda outputs: outputs[0])  # the second output is a training loss
    if name == FT_TRANSFORMER:
        count = len(module.cat_embeddings.embeddings) if module.cat_embeddings else 0
        return Adapter(module, _build_splitter(module, count, columns), lambda y: y)
    if name == TABM:
        split = _build_splitter(module, module._n_cat_features, columns)
        return Adapter(module, split, partial(_average_members, are_logits=is_classifier))
    return module


def _get_forward_name(module: nn.Module) -> str:
    """Return the full name of a module's `forward`. A subclass that overrides it needs no adapter."""
    return ".".join(str(getattr(module.forward, name, "")) for name in ("__module__", "__qualname__"))


def _build_splitter(
    module: nn.Module, count: int, columns: Sequence[RawColumn]
) -> Callable[[Tensor], Sequence[Tensor | None]]:
    """Return a function that splits a table into its numeric columns and its `count` categorical ones."""
    if not count:
        return lambda x: [x, None]
    codes = [index for index, column in enumerate(columns) if column.categories]
    numbers = [index for index, column in enumerate(columns) if not column.categories]
    if len(codes) != count:
        why = f"the {type(module).__name__} takes {count} categorical columns, but the project has {len(codes)}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. Wrap it in a module whose `forward(x)` selects its columns")
    return lambda x: [x[:, numbers] if numbers else None, x[:, codes].long()]


def _average_members(y: Tensor, *, are_logits: bool) -> Tensor:
    """Average the values or the probabilities of an ensemble, whose members are along axis 1."""
    if are_logits:
        y = y.softmax(-1) if y.shape[-1] > 1 else y.sigmoid()
    return y.mean(1)


def prepare_layers(module: nn.Module) -> None:
    """Change in place the layers of TabNet that torch cannot export, or that would be slow."""
    layer: Any
    for layer in module.modules():
        name = _get_forward_name(layer)
        if name == TABNET_EMBEDDINGS and not layer.skip_embedding:
            layer.continuous_idx = list(map(bool, layer.continuous_idx))  # `forward` branches on this tensor
        elif name == SPARSEMAX and layer.dim == -1:
            layer.forward = partial(_compute_sparsemax, layer.forward)


def _compute_sparsemax(original: Callable[[Tensor], Tensor], x: Tensor) -> Tensor:
    """Compute sparsemax without sorting: an element is kept if the larger ones exceed it by less than 1 in total."""
    if not torch.onnx.is_in_onnx_export():  # the self-check compares with the package's own code
        return original(x)
    x = x - x.amax(-1, keepdim=True)
    is_kept = ((x.unsqueeze(-1) - x.unsqueeze(-2)).relu().mean(-2) < 1 / x.shape[-1]).float()
    return (x - ((x * is_kept).sum(-1, keepdim=True) - 1) / is_kept.sum(-1, keepdim=True)).relu()
