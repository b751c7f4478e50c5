"""Converts torch modules to a project's architecture and weights, and back. Needs the extra `evaluation`.

    architecture, parameters = from_torch(model, torch.zeros(1, 1, 28, 28), engine="float32")  # a batch with one image
    module = to_torch(architecture, parameters)

If contributors train only an adapter (LoRA), `from_adapted` returns the frozen weights as a third file, the base.
"""

from zarathustra.legacy.torch_converter.convert import from_adapted, from_torch, to_torch

__all__ = ["from_adapted", "from_torch", "to_torch"]
