"""Evaluator service: scores untrusted models in a sandbox. It has no keys and no access to Kafka or the chain."""
