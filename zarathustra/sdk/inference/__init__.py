"""Inference with a project's model: predictions for raw rows, and export to ONNX."""
