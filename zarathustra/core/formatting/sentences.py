"""Turns names and message fragments into sentences and headings."""


def capitalize(text: str) -> str:
    """Capitalize the first letter. Unlike `str.capitalize`, this keeps acronyms such as "CID"."""
    return text[:1].upper() + text[1:]
