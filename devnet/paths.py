"""The cache and run directories: inside a checkout, or in the user's XDG directories for an installed package.

ROOT is the folder that has `services` and `devnet`: the checkout, or `zarathustra/network` of the installed package.
"""

import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[1]
_IS_CHECKOUT: Final = (ROOT / "pyproject.toml").is_file()


def _find_xdg_folder(variable: str, default: str) -> Path:
    return Path(os.environ.get(variable) or Path.home() / default) / "zarathustra"


# CACHE holds downloaded programs, and RUNS has a folder for each run.
CACHE: Final = ROOT / ".cache" if _IS_CHECKOUT else _find_xdg_folder("XDG_CACHE_HOME", ".cache")
RUNS: Final = ROOT / ".devnet" if _IS_CHECKOUT else _find_xdg_folder("XDG_STATE_HOME", ".local/state") / "devnet"


def name_run() -> str:
    """Return a new name for a folder in RUNS. Later names sort after it."""
    return f"{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"


@contextmanager
def in_turn(folder: Path) -> Iterator[None]:
    """Create the folder, and hold an exclusive file lock on it within the context."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "fetch.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
