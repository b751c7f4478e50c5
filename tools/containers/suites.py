"""The suites of tests in real containers: one for each test file, named like it."""

from typing import Final

from tools.paths import ROOT

SUITES: Final = {
    file.stem.removeprefix("test_").replace("_", "-"): file
    for file in sorted((ROOT / "tests" / "containers").rglob("test_*.py"))
}
# These add network addresses, so they never use the user's own Docker.
ISOLATED_SUITES: Final = ("compose-one-server", "compose-rehearsal")
