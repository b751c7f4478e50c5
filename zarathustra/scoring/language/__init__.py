"""Scores a language model on text, for `evaluator/13`.

    the round's process, without an adapter:   rounds → model → text, chat_template
                                                        └ backends ── token ids ──→ the worker: decoders

Published evaluators import `rounds` by its name, so no change to the first line's modules may change a score.
"""
