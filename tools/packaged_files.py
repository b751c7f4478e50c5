"""Writes the lists of the files that packages and images contain: `python -m tools.packaged_files`.

Users create keys, test sets and scripts anywhere in a clone, and no pattern tells those from our files. So the lists
name each file that git tracks. They are committed, because Docker and a ZIP download cannot ask git.
"""

import subprocess
from pathlib import Path
from typing import Final

from tools.manual.pages import collect_pages
from tools.paths import ROOT

PACKAGE_FILE: Final = "tools/packaged_files.txt"  # read by `build_hook.py` and the portal's `client_wheel.py`
DOCKER_FILE: Final = "deploy/docker/Dockerfile.dockerignore"  # `.dockerignore` links to it, for the legacy builder

# These are git pathspecs.
CODE: Final = ("zarathustra", "services", ":!services/portal/wallet", "devnet", "examples/square", "proto/topics.yaml")
IN_PACKAGES: Final = (
    *CODE,
    *("deploy/k8s/charts", "deploy/compose", ":!deploy/compose/.env.example", "contracts/deployments/example.toml"),
)
IN_IMAGES: Final = (*CODE, "LICENSE", "pyproject.toml", "tools/kernels.py")
MANUAL_BUILDER: Final = ("tools/__init__.py", "tools/paths.py", "tools/manual")

DOCKER_HEADER: Final = """\
# Written by `make generate`: see `tools/packaged_files.py`.
*
# TORCH_LOCK may name a lock file of the user's. No lock file is copied into an image.
!locks/*.txt
"""


def main() -> None:
    if not (ROOT / ".git").exists():
        print("this folder is not a git clone, so the lists of packaged files stay as they are")
        return
    for name, text in build_lists().items():
        (ROOT / name).write_text(text, encoding="utf-8")


def build_lists() -> dict[str, str]:
    """Return the up-to-date text of each file that has a list."""
    manual_sources = [source for source in collect_pages(ROOT) if (ROOT / source).is_file()]
    in_context = _list_tracked(*IN_IMAGES, *MANUAL_BUILDER, *manual_sources)
    return {
        PACKAGE_FILE: "".join(f"{name}\n" for name in _list_tracked(*IN_PACKAGES)),
        DOCKER_FILE: DOCKER_HEADER + "".join(f"!{name}\n" for name in in_context),
    }


def read_packaged_files(root: Path = ROOT) -> list[Path]:
    """Return the files that packages may contain, relative to `root`."""
    return list(map(Path, (root / PACKAGE_FILE).read_text(encoding="utf-8").splitlines()))


def _list_tracked(*pathspecs: str) -> list[str]:
    return subprocess.check_output(["git", "ls-files", "-z", *pathspecs], cwd=ROOT, encoding="utf-8").split("\0")[:-1]


if __name__ == "__main__":
    main()
