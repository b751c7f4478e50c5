"""Every module path of releases 0.1.0 to 0.3.0 can still be imported.

The list omits `zarathustra.scoring.shares`: that internal scheduler was replaced, and nothing corresponds to it.
"""

import subprocess
import sys
from pathlib import Path

from zarathustra.compat.modules import MOVED

ROOT = Path(__file__).parents[2]
RELEASED = Path(__file__).with_name("released_modules.txt").read_text().split()


def test_released_module_path_exists_or_has_an_alias() -> None:
    """This only checks that an alias is listed. `tests/unit/compat/test_aliases.py` imports each alias."""
    paths = {name: ROOT.joinpath(*name.split(".")) for name in RELEASED if name not in MOVED}
    gone = [
        name
        for name, path in paths.items()
        if not (path.with_suffix(".py").exists() or (path / "__init__.py").exists())
    ]
    assert gone == []


def test_old_import_paths_resolve_in_a_fresh_process() -> None:
    program = """
from services.notifier import words
from zarathustra.core.bounds import newest
from zarathustra.duty import room
print(words.__name__, newest.Newest.__name__, room.SharedRoom.__name__)
"""
    output = subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, text=True)  # noqa: S603
    assert output.split() == ["services.notifier.message_texts", "BoundedDict", "FairSemaphore"]
