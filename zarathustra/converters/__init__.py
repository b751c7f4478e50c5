"""Converts models of other libraries into the model files of open-architecture projects."""

from zarathustra.converters.conversion import Signature, describe_model, import_model

__all__ = ["Signature", "describe_model", "import_model"]
