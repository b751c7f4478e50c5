"""The float32 engine beside ONNX Runtime and torch."""
