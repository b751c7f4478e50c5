"""Speed benchmarks that compare the float32 engine with ONNX Runtime and torch."""
