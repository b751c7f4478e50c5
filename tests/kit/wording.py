"""Finds the words that nobody should read about a competition on predictions, or about a class."""

import re


def find_model_words(text: str) -> list[str]:
    """Return each phrase that treats a file of predictions as the model that it is stored as."""
    prose = " ".join(text.split()).replace("`model` (--baseline-file)", "")  # that is the name of Python's argument
    return re.findall(r"(?i).{0,40}\b(?:models?|dummy|lookup table)\b.{0,40}", prose)


def find_chain_words(text: str) -> list[str]:
    """Return each phrase about money or Ethereum, which a student does not need."""
    words = "prize|bond|gas|fee|wallet|ETH|Ethereum|escrow|treasury|reveal|claim|CID|relayer|(?:block)?chain"
    return re.findall(rf"(?i).{{0,40}}(?<!/)\b(?:{words})s?\b.{{0,40}}", " ".join(text.split()))


def find_jargon(text: str) -> list[str]:
    """Return each phrase that an entrant with only a CSV file does not need, including shell commands."""
    words = "bond|gas|escrow|claim(?:ant|ed|ing)?|hash(?:es)?|CID|relayer|chain|zarathustra [a-z]+|pip install"
    return re.findall(rf"(?i).{{0,40}}(?<![/-])\b(?:{words})s?\b.{{0,40}}", " ".join(text.split()))
