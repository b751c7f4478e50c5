"""Compares the output that a guide shows with the real one."""

import re
from pathlib import Path

COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ |```).*\n)*)", re.MULTILINE)
SCRIPT = re.compile(r"^```python\n# Save as (\S+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def save_scripts(page: str) -> None:
    """Write the files that a page tells its reader to save into the working directory."""
    for name, code in SCRIPT.findall(page):
        Path(name).write_text(code, encoding="utf-8")


def mask(output: str) -> str:
    """Return output without whitespace, and with a placeholder for each number except amounts of money."""
    return re.sub(r"\s+", "", re.sub(r"0x\w+|\d[\d,.]*+(?!\s+(?:ETH|USDC))", "#", output))


def find_missing(shown: str, printed: str) -> list[str]:
    """Return the passages on the page that were not printed. The page marks omissions with an ellipsis."""
    print(printed)  # noqa: T201
    return [passage for passage in shown.split("…") if mask(passage) not in mask(printed)]
