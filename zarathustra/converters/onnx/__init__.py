"""The ONNX importer. It needs only the package `onnx`, and uses ONNX Runtime to run the original if it is installed.

The graph is interpreted for a batch of one sample, so all shapes are known and no result can depend on another sample.
Nodes that do not depend on an input are folded into constants, and `ops` converts the others.
"""

from zarathustra.converters.onnx.conversion import Conversion, convert_onnx, describe_onnx

__all__ = ["Conversion", "convert_onnx", "describe_onnx"]
