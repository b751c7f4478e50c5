"""The user's configuration folder, and small records in it that a command can do without."""

import os
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.system.atomic_files import PRIVATE, replace_file


def find_folder() -> Path:
    """Return the folder of profiles, networks, keys and tickets. Raises Invalid(BAD_SETTING) without a home folder."""
    try:
        return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "zarathustra"
    except RuntimeError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot find your home folder: set HOME or XDG_CONFIG_HOME") from error


def save_record(group: str, name: str, text: str = "") -> bool:
    """Write a record, and return whether that worked. A read-only home folder must not prevent training."""
    try:
        find_folder().mkdir(mode=0o700, parents=True, exist_ok=True)
        (find_folder() / group).mkdir(parents=True, exist_ok=True)
        replace_file(find_folder() / group / name, text.encode(), mode=PRIVATE)
    except (OSError, Invalid):
        return False
    return True


def read_record(group: str, name: str) -> str | None:
    """Return a record's text, or None if it is missing or unreadable."""
    try:
        return (find_folder() / group / name).read_text(encoding="utf-8", errors="replace")
    except (OSError, Invalid):
        return None


def list_records(group: str) -> set[str]:
    """Return the names of a group's records, without temporary files."""
    try:
        return {path.name for path in (find_folder() / group).iterdir() if not path.name.startswith(".")}
    except (OSError, Invalid):
        return set()
