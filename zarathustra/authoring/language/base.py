"""The base of a project: pins a model's name or a peft model's base, and runs it in transformers for comparison."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import numpy as np
import torch

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.files.lora import build_empty_adapter, encode_adapter
from zarathustra.formats.language_model import MAX_WORK, PinnedModel
from zarathustra.formats.pinned_base import CONFIG
from zarathustra.scoring.decoder.decoder import BatchDecoder
from zarathustra.scoring.language.backends import Losses, Mask, Tokens
from zarathustra.scoring.language.decoders import open_decoder
from zarathustra.sdk.bases import pin_base
from zarathustra.sdk.training.peft_models import attach_adapter, load_base, require_libraries

DEFAULT_RANK: Final = 16
LOSS_TOLERANCE: Final = 0.01  # in nats, and relative; two orders of summation differ by far less


@dataclass(frozen=True)
class OwnBase:
    """A pinned base with the folder of its files, and the adapter to beat. `model.max_work` is not yet chosen."""

    model: PinnedModel
    source: Path
    adapter: bytes
    own: Any = None  # the owner's peft model

    def load_generation_config(self) -> Any:
        """Return the settings with which transformers' `generate` would run, without loading any weights."""
        transformers = import_module("transformers")
        if self.own is not None:
            return self.own.generation_config
        if (self.source / "generation_config.json").is_file():
            return transformers.GenerationConfig.from_pretrained(self.source)
        return transformers.GenerationConfig.from_model_config(transformers.AutoConfig.from_pretrained(self.source))

    def load_in_transformers(self) -> Any:
        """Return the baseline in float32. Raises Invalid if the owner's peft model has other frozen weights."""
        pretrained = load_base(self.source)
        if self.own is None:
            return pretrained
        _require_same_weights(self.own, pretrained, self.model.base.name)
        return attach_adapter(pretrained, self.model, self.adapter).eval()


@dataclass(frozen=True)
class TransformersDecoder:
    """A `Backend` on transformers' own `generate` and forward pass."""

    model: Any

    @torch.no_grad()
    def generate(self, prompts: Sequence[Tokens], limits: Sequence[int], stop_tokens: Tokens) -> Sequence[Tokens]:
        width, pad = max(map(len, prompts)), stop_tokens[0]
        ids = torch.tensor([[pad] * (width - len(prompt)) + list(prompt) for prompt in prompts])
        mask = torch.arange(width) >= torch.tensor([[width - len(prompt)] for prompt in prompts])
        greedy = import_module("transformers").GenerationConfig(
            do_sample=False, max_new_tokens=max(limits), eos_token_id=list(stop_tokens), pad_token_id=pad
        )
        inner = self.model.get_base_model() if hasattr(self.model, "peft_config") else self.model
        inner.generation_config = greedy  # its own settings, such as a repetition penalty, would fill the unset ones
        written = inner.generate(input_ids=ids, attention_mask=mask.long())[:, width:].tolist()
        return [_cut_at_stop(tokens[:limit], stop_tokens) for tokens, limit in zip(written, limits, strict=True)]

    @torch.no_grad()
    def losses(self, texts: Sequence[Tokens], masks: Sequence[Mask]) -> Sequence[Losses]:
        found = []
        for text, mask in zip(texts, masks, strict=True):
            ids, counts = torch.tensor(text), torch.tensor(mask[1:])
            logits = self.model(input_ids=ids[None]).logits[0, :-1]
            losses = torch.nn.functional.cross_entropy(logits[counts], ids[1:][counts], reduction="none")
            found.append(losses.numpy().astype(np.float64))
        return found


def check_losses(base: OwnBase, transformers: TransformersDecoder, texts: Sequence[Tokens]) -> Iterator[Finding]:
    """Like `compare_losses`, for a pinned base."""
    decoder = open_decoder(base.model, base.adapter, max_length=max(map(len, texts)))
    return compare_losses(decoder, transformers, texts, "Pass the model with its `tokenizer`, so that it is traced.")


def compare_losses(
    decoder: BatchDecoder, transformers: TransformersDecoder, texts: Sequence[Tokens], remedy: str
) -> Iterator[Finding]:
    """Check that operators compute the same model, which equal scores do not show if it solves nothing."""
    masks = [[place > 0 for place in range(len(text))] for text in texts]
    expected, found = (np.concatenate(backend.losses(texts, masks)) for backend in (transformers, decoder))
    if not np.allclose(found, expected, rtol=LOSS_TOLERANCE, atol=LOSS_TOLERANCE):
        yield Finding(
            Rule.OPERATORS_DISAGREE,
            f"On your texts, a token's loss in transformers differs from the operators' by up to "
            f"{np.abs(found - expected).max():.3g}, so they compute another model.",
            remedy,
        )


def pin_own_base(module: Any, rank: int | None) -> OwnBase:
    """Pin a model's name or folder, or the base of a peft model. Raises Invalid if it is not supported."""
    require_libraries()
    if isinstance(module, str | Path):
        model, source = _pin(module, None, DEFAULT_RANK if rank is None else rank)
        return OwnBase(model, source, build_empty_adapter(model))
    config, inner = module.active_peft_config, module.get_base_model()
    if not (name := config.base_model_name_or_path):
        why = "the peft model's base has no name: save it with its tokenizer, and load it with `from_pretrained`"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    own_rank = max(DEFAULT_RANK, getattr(config, "r", 0))
    revision = getattr(inner.config, "_commit_hash", None) or config.revision
    model, source = _pin(name, revision, own_rank if rank is None else rank)
    return OwnBase(model, source, encode_adapter(module, model), module)


def _pin(name: str | Path, revision: str | None, rank: int) -> tuple[PinnedModel, Path]:
    base, source = pin_base(name, revision)
    return PinnedModel(base, (source / CONFIG).read_bytes(), rank, MAX_WORK), source


def _require_same_weights(own: Any, pretrained: Any, base_name: str) -> None:
    tensors = {name.replace(".base_layer", ""): tensor for name, tensor in own.get_base_model().state_dict().items()}
    for name, pinned in pretrained.state_dict().items():
        if name not in tensors or not torch.equal(tensors[name].cpu(), pinned.to(tensors[name].dtype)):
            why = f"your model's {name} differs from that of {base_name}, and operators would run the latter"
            raise Invalid(Reason.BAD_ARGUMENT, f"{why}. Save the changed base, and load it from there")


def _cut_at_stop(tokens: list[int], stop_tokens: Tokens) -> list[int]:
    return tokens[: next((place + 1 for place, token in enumerate(tokens) if token in stop_tokens), len(tokens))]
