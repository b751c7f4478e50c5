"""Exports models to ONNX, for the SDK and the portal. Needs the package `onnx`; no score depends on it."""
