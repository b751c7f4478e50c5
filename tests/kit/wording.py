"""Finds the words that nobody should read about a competition on predictions."""

import re


def find_model_words(text: str) -> list[str]:
    """Return each phrase that treats a file of predictions as the model that it is stored as."""
    return re.findall(r"(?i).{0,40}\b(?:models?|dummy|lookup table)\b.{0,40}", " ".join(text.split()))
