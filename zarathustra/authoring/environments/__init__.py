"""Turns a Gymnasium environment into an ordinary evaluator, for `create_continuous(env=…)`.

Gymnasium and Stable-Baselines3 are no dependencies of ours, so functions import them only when they run.
"""
