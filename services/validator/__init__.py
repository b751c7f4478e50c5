"""Validator service (the attester): re-evaluates performers' proposals and votes on them."""
