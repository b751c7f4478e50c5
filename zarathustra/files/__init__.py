"""Local files: size-limited reads, atomic writes, and arrays and weights as safetensors."""
