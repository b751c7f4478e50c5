"""Entry point for `python -m zarathustra.cli`."""

from zarathustra.cli import run

run()
