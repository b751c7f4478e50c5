"""The default title of a new project."""

import re
from typing import Final

from zarathustra.core.formatting.sentences import capitalize

# Words in a file's name that say nothing about its subject.
GENERIC: Final = re.compile(r"(data(set)?|train(ing)?|test|table|rows|files|public|input|csv|tsv)\d*", re.IGNORECASE)


def build_title(target: str, source: str) -> str:
    """Build a title from the names of the target and of the data, such as "Price of diamonds" or "Predict ratings"."""
    words = [word for word in _split(source.removesuffix(".split")) if not GENERIC.fullmatch(word)]
    subject, name = " ".join(words), target.replace("_", " ")
    of_source, of_target = ({word.lower().removesuffix("s") for word in one} for one in (words, _split(target)))
    if words and of_target <= of_source:
        return f"Predict {subject}"
    return f"Predict {name}" if not words or of_target & of_source else f"{capitalize(name)} of {subject}"


def _split(name: str) -> list[str]:
    return re.findall(r"[^\s_.-]+", name)
