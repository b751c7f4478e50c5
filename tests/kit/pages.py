"""Compares the output that a guide shows with the real one."""

import re

SCRIPT = re.compile(r"^```python\n# Save as (\S+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def mask(output: str) -> str:
    """Return output without whitespace, and with a placeholder for each number except amounts of money."""
    return re.sub(r"\s+", "", re.sub(r"0x\w+|\d[\d,.]*+(?!\s+(?:ETH|USDC))", "#", output))


def find_missing(shown: str, printed: str) -> list[str]:
    """Return the passages on the page that were not printed. The page marks omissions with an ellipsis."""
    print(printed)  # noqa: T201
    return [passage for passage in shown.split("…") if mask(passage) not in mask(printed)]
