"""Tests for importing public pretrained models."""

from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn

from tests.kit.onnx_models import build_project, predict
from zarathustra.converters import import_model
from zarathustra.formats.nodes import Input

pytestmark = pytest.mark.usefixtures("hub")

RANDOM = np.random.default_rng(0)
TEXT = [Input("input_ids", (16,), True, 30_522), Input("attention_mask", (16,), True, 2)]
TOKENS, MASK = RANDOM.integers(1000, 20_000, (8, 16)), (np.arange(16) < RANDOM.integers(4, 16, (8, 1))).astype(np.int64)


class Encoder(nn.Module):
    def __init__(self) -> None:
        from transformers import AutoModel

        super().__init__()
        self.bert = AutoModel.from_pretrained("sentence-transformers/all-MiniLM-L6-v2")

    def forward(self, tokens: Tensor, mask: Tensor) -> Any:
        return self.bert(input_ids=tokens, attention_mask=mask)[0]


def test_minilm_from_a_module_and_from_the_hub_gives_the_same_hidden_states() -> None:
    from huggingface_hub import hf_hub_download

    module, file = Encoder().eval(), hf_hub_download("Xenova/all-MiniLM-L6-v2", "onnx/model.onnx")
    wanted = module(torch.from_numpy(TOKENS), torch.from_numpy(MASK)).detach().numpy()
    for model, inputs in ((module, TEXT), (file, [*TEXT, Input("token_type_ids", (16,), True, 2)])):
        project, batches = build_project(inputs, (16, 384)), (TOKENS, MASK, 0 * MASK)[: len(inputs)]

        np.testing.assert_allclose(predict(import_model(model, project), project, *batches), wanted, atol=1e-4)


def test_imported_resnet18_gives_the_same_logits() -> None:
    import timm

    module = timm.create_model("resnet18.a1_in1k", pretrained=True).eval()
    project, images = build_project([Input("x", (3, 64, 64), False)], (1000,)), torch.randn(2, 3, 64, 64)

    found = predict(import_model(module, project), project, images.numpy())

    np.testing.assert_allclose(found, module(images).detach().numpy(), atol=1e-3)
