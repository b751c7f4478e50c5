"""Turns generated text tasks into an ordinary evaluator, for `create_continuous(tokenizer=…)`.

transformers and TRL are no dependencies of ours: a model and a tokenizer are known by their attributes.
"""
