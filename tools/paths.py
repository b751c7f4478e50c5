"""The path of the repository's root."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
