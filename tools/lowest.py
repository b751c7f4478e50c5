"""Runs tests with the lowest declared version of every dependency: `python -m tools.lowest [PYTEST ARGUMENTS]`.

The services need a newer Python and newer packages than the client does. `test_installed_client.py` covers those.
"""

import platform
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tools.environments import ALL_EXTRAS, TEST_LIBRARIES, create_environment, resolve_lowest
from tools.paths import ROOT

FOLDER: Final = ROOT / ".cache" / "lowest"
# The tests of the code that depends most on its libraries.
TESTS: Final = (
    *(f"tests/unit/{name}" for name in ("cli", "converters", "datasets", "kinds", "sdk/accounts", "signing")),
    "tests/e2e/devnet/test_payout.py",
)


def main(arguments: Sequence[str]) -> int:
    requirements = (*resolve_lowest(platform.python_version(), ALL_EXTRAS), *TEST_LIBRARIES, f"--editable={ROOT}")
    python = create_environment(FOLDER, Path(sys.executable), requirements)
    return subprocess.call([python, "-m", "pytest", "-q", *(arguments or TESTS)], cwd=ROOT)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
