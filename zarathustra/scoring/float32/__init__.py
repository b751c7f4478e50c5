"""The float32 inference engine. Every sum has a fixed order, so all machines compute bit-identical results.

`reference` defines the arithmetic in NumPy, `kernels/` implements it in C, and `native` wraps the C code. `ops` builds
each op from either implementation, and `graph` runs a model.
"""
