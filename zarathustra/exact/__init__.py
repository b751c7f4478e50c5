"""Deterministic arithmetic: bit-identical results on every CPU or GPU, array library and thread count."""
