"""Prints each finding about a folder once, although one script creates, checks and publishes it."""

from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from zarathustra.core.findings import Finding
from zarathustra.telemetry.user_warnings import warn_user

_SHOWN: Final = defaultdict[Path, set[str]](set)


def show_findings(folder: Path, findings: Iterable[Finding], *, is_new: bool = False) -> None:
    """Print the findings that this process has not shown for a folder. `is_new` means that it was just created."""
    shown = _SHOWN[folder.resolve()]
    if is_new:
        shown.clear()
    for text in map(Finding.describe, findings):
        if text not in shown:
            shown.add(text)
            warn_user(f"Warning: {text}")
