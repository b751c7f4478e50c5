"""Strict parsers for untrusted artefacts: architectures, weights, evaluators and reports. None needs PyTorch."""
