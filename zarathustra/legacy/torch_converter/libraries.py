"""Replaces hand-written layers, such as a library's own RMS norm, with the equivalent torch function before tracing.

A layer is recognized by what it computes, not by its name, so it does not matter which library it comes from.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

import torch
from torch import Tensor, nn
from torch.func import functional_call
from torch.nn import functional

from zarathustra.converters.attribute_dicts import get_setting

Forward = Callable[[Tensor], Tensor]
Candidate = Callable[..., Tensor]  # takes the input, and the layer's parameters by name

PROBES = 64
SMALL = 1e-3  # input scale at which a norm's epsilon matters
LARGE = 10.0  # input scale at which clipping matters
TOLERANCE = 1e-5  # relative to the largest output; the two forms of GELU differ by ten times as much


def simplify(module: nn.Module) -> None:
    """Replace the `forward` of each hand-written layer that equals a known torch function, and disable KV caches."""
    for part in module.modules():
        if next(part.children(), None) is None:
            part.forward = _find_equivalent_function(part) or part.forward
        if get_setting(part, "use_cache"):  # the whole sequence is traced at once
            part.config.use_cache = False  # type: ignore[union-attr]
        if hasattr(part, "warn_if_padding_and_no_attention_mask"):  # it reads the tokens, but only to log a warning
            part.warn_if_padding_and_no_attention_mask = lambda *_: None  # type: ignore[assignment]


def _find_equivalent_function(part: nn.Module) -> Forward | None:
    """Return the known torch function that a custom leaf module computes, or None."""
    parameters = dict(part.named_parameters(recurse=False))
    if type(part).__module__.startswith("torch.") or [*part.buffers()]:
        return None
    weight = parameters.get("weight")
    if not parameters:
        return _match_by_outputs(part, [partial(functional.gelu, approximate="tanh")], PROBES)
    if parameters.keys() == {"weight"} and weight is not None and weight.dim() == 1:
        numbers = [value for value in vars(part).values() if isinstance(value, float)]
        norms = [partial(norm, eps=one) for norm in (_rms_norm, _offset_rms_norm) for one in numbers]
        return _match_by_outputs(part, norms, len(weight))
    if parameters.keys() == {"weight", "bias"} and weight is not None and weight.dim() == 2:
        return _match_by_outputs(part, [_transposed_linear], len(weight))
    return None


def _rms_norm(x: Tensor, *, weight: Tensor, eps: float) -> Tensor:
    return functional.rms_norm(x, list(weight.shape), weight, eps)


def _offset_rms_norm(x: Tensor, *, weight: Tensor, eps: float) -> Tensor:
    """Gemma's norm, which stores its weight minus one."""
    return _rms_norm(x, weight=1 + weight, eps=eps)


def _transposed_linear(x: Tensor, *, weight: Tensor, bias: Tensor) -> Tensor:
    """GPT-2's `Conv1D`, which stores its weight as inputs × outputs."""
    return functional.linear(x, weight.T, bias)


def _match_by_outputs(part: nn.Module, candidates: Sequence[Candidate], width: int) -> Forward | None:
    """Return the first candidate function that gives the same outputs as the layer, bound to its parameters.

    The comparison uses random parameters, because different layers agree at their initial zeros and ones.
    """
    parameters = dict(part.named_parameters())
    generator = torch.Generator().manual_seed(0)
    random: Mapping[str, Tensor] = {
        name: torch.randn(one.shape, generator=generator) for name, one in parameters.items()
    }
    probes = [scale * torch.linspace(-3, 4, 2 * width).reshape(1, 2, width) for scale in (1.0, SMALL, LARGE)]
    for candidate in candidates:
        try:
            found = [(functional_call(part, dict(random), (x.clone(),)), candidate(x, **random)) for x in probes]
        except (TypeError, RuntimeError, ValueError, AttributeError, IndexError, AssertionError):  # takes other inputs
            return None
        if all(_is_close(theirs, ours) for theirs, ours in found):
            return partial(candidate, **parameters)
    return None


def _is_close(theirs: object, ours: Tensor) -> bool:
    if not isinstance(theirs, Tensor) or theirs.shape != ours.shape:
        return False
    return bool((theirs - ours).abs().max() <= TOLERANCE * ours.abs().max())
