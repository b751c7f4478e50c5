"""Installs the protobuf compiler from Maven, where Google publishes it: `python -m tools.protoc`.

Generated code refuses a runtime that is older than its compiler, and Colab and Kaggle have protobuf 5.29. We therefore
need protoc 29, and the releases of grpcio-tools that contain it have no wheels for Python 3.14.
"""

import hashlib
import sys
import tempfile
from pathlib import Path
from typing import Final

from jgo.config import GlobalSettings
from jgo.maven import MavenContext

from tools.paths import ROOT
from zarathustra.system.atomic_files import replace_file

VERSION: Final = "4.29.5"  # protoc 29.5, which generates code for Python's protobuf 5.29.5
SHA256: Final = "b6e1cf1c545039536b669f07fd07a78f020a223e5d556efb25d0a1d2c5c5bf91"
PROTOC: Final = ROOT / ".cache" / "protoc" / "protoc"


def main() -> None:
    if PROTOC.exists() and hashlib.sha256(PROTOC.read_bytes()).hexdigest() == SHA256:
        return
    program = fetch_program()
    if (found := hashlib.sha256(program).hexdigest()) != SHA256:
        sys.exit(f"the download is not the locked protoc: sha256 {found}, expected {SHA256}")
    PROTOC.parent.mkdir(parents=True, exist_ok=True)
    replace_file(PROTOC, program, mode=0o755)


def fetch_program() -> bytes:
    """Download protoc. Repositories in the user's jgo settings precede jgo's default."""
    repositories = {**GlobalSettings.load().repositories, **MavenContext().remote_repos}
    with tempfile.TemporaryDirectory() as folder:
        context = MavenContext(repo_cache=Path(folder), remote_repos=repositories)
        release = context.project("com.google.protobuf", "protoc").at_version(VERSION)
        return Path(release.artifact(classifier="linux-x86_64", packaging="exe").resolve()).read_bytes()


if __name__ == "__main__":
    main()
