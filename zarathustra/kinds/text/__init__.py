"""Text: one long stream of tokens, for language modelling."""
