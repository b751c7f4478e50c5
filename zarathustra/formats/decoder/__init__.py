"""Decoder-only language models: a base's configuration, LoRA adapters, and the work that tokens cost."""
