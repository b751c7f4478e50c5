"""`make docs`: builds the manual into `build/manual`, and packs it for the portal. A broken link fails the build."""

import argparse
import shutil
import sys
from pathlib import Path
from typing import Final
from zipfile import ZIP_DEFLATED, ZipFile

from tools.manual.pages import ManualError, collect_pages
from tools.manual.programs import hold_lock, install_programs
from tools.manual.site import build_site, compute_fingerprint
from tools.paths import ROOT

SITE: Final = ROOT / "build" / "manual"
ARCHIVE: Final = ROOT / "services" / "portal" / "manual.zip"


def main() -> int:
    """Build the manual unless it is up to date. The exit status is 1 if it cannot be built."""
    parser = argparse.ArgumentParser(prog="python -m tools.manual", description=__doc__)
    parser.add_argument("--install", action="store_true", help="only install the generator and its scripts")
    arguments = parser.parse_args()
    try:
        with hold_lock():
            if arguments.install:
                install_programs()
            else:
                update_manual()
                print(f"The manual is at {(SITE / 'index.html').as_uri()}")
    except ManualError as error:
        print(f"cannot build the manual:\n{error}", file=sys.stderr)
        return 1
    return 0


def update_manual() -> None:
    pages = collect_pages(ROOT)
    fingerprint = compute_fingerprint(pages)
    if SITE.is_dir() and read_fingerprint() == fingerprint:
        return
    install_programs()
    with build_site(pages) as built:
        shutil.rmtree(SITE, ignore_errors=True)
        shutil.copytree(built, SITE)
    pack(SITE, fingerprint)


def read_fingerprint() -> bytes | None:
    if not ARCHIVE.exists():
        return None
    with ZipFile(ARCHIVE) as archive:
        return archive.comment


def pack(site: Path, fingerprint: bytes) -> None:
    """Replace the archive in one step, because a running portal may be reading it."""
    unfinished = site.with_suffix(".zip")
    with ZipFile(unfinished, "w", ZIP_DEFLATED, strict_timestamps=False) as archive:
        archive.comment = fingerprint
        for path in sorted(site.rglob("*")):
            if path.is_file():
                archive.write(path, path.relative_to(site))
    unfinished.replace(ARCHIVE)


if __name__ == "__main__":
    sys.exit(main())
