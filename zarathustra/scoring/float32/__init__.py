"""The float32 engine: every sum has one fixed order, so every machine computes the same bits.

`reference` defines the arithmetic in numpy, `kernels/` implements it in C, and `native` calls that. `ops` builds each
op from either, and `graph` runs a model.
"""
