"""Converts an owner's torch module to an `architecture/4`, and loads weights back into it.

The module runs once on one sample, while `tracer` watches torch's ATen operators. Each element of each tensor has an
id that says which weight, constant or graph output it is (`elements`). So views, slice assignment and complex tensors
need no converters, and no weight is mixed with a constant, as it would be in an ONNX export. `ops` and `layers` convert
arithmetic, and `rewrites` and `complex_numbers` express other operators by those.
"""

from zarathustra.converters.modules.conversion import ConvertedModule, convert_module
from zarathustra.converters.modules.loading import load_weights

__all__ = ["ConvertedModule", "convert_module", "load_weights"]
