"""Makes a competition for LoRA adapters of a pinned language model, from chats."""
