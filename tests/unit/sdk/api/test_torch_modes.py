"""Tests that the modes in which a caller runs torch do not reach a synchronous call."""

import torch

from zarathustra.sdk.api.connection import run_sync


def test_call_computes_in_float32_on_the_cpu_with_gradients_and_restores_the_callers_modes():
    async def multiply():
        weight = torch.ones(1, 1, requires_grad=True)
        return weight @ weight

    with torch.inference_mode(), torch.autocast("cpu"), torch.device("meta"):
        product = run_sync(multiply())
        assert (torch.is_inference_mode_enabled(), torch.is_autocast_enabled("cpu")) == (True, True)
        assert torch.ones(1).is_meta

    assert (product.requires_grad, product.dtype, product.is_cpu) == (True, torch.float32, True)
