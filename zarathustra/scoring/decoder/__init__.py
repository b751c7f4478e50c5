"""Bit-exact inference for Llama, Mistral, Qwen2 and Qwen3 with a LoRA adapter, on token ids."""
