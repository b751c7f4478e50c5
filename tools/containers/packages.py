"""Downloads everything that the isolated node needs, once. The node itself can reach no registry."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Final

from tools.manual.programs import fill_npm_cache
from tools.paths import ROOT

WORK: Final = Path(os.environ.get("CONTAINERS_DIR") or ROOT / ".cache" / "containers").resolve()
NODE_ROOT: Final = WORK / "node"  # the node's root file system
BASE_ROOT: Final = WORK / "base"  # the root file system of all stand-in images
BASE_PYTHON: Final = Path("/opt/python")  # in those images
PROGRAMS: Final = WORK / "programs" / "bin"
WHEELS: Final = WORK / "wheels"

CONDA_PACKAGES: Final = (
    *(f"kubernetes-{name}" for name in ("server", "node", "client", "helm")),
    *("docker-cli", "etcd", "coredns", "kubo", "prometheus", "caddy"),
)
NODE_PACKAGES: Final = (
    "docker.io,docker-buildx,docker-compose,containernetworking-plugins,tini,iptables,iproute2,procps,conntrack,python3"
)


def fetch_packages() -> None:
    """Install the node's system, the base of the images, the programs, and the packages that the Dockerfile needs."""
    (WORK / "debs").mkdir(parents=True, exist_ok=True)
    _bootstrap_debian("trixie", NODE_PACKAGES, NODE_ROOT)
    _bootstrap_debian("bookworm", "ca-certificates,netbase,tzdata", BASE_ROOT)
    if not (python := BASE_ROOT / BASE_PYTHON.relative_to("/")).exists():  # Debian's own is too old
        version = (ROOT / ".python-version").read_text(encoding="utf-8").strip()
        _install_conda(python, f"--relocate-prefix={BASE_PYTHON}", "--always-copy", f"python={version}")
    if not (PROGRAMS / "caddy").exists():
        _install_conda(PROGRAMS.parent, *CONDA_PACKAGES)
    # The virtual environment has no pip.
    download = (Path(sys.base_prefix, "bin", "python3"), "-m", "pip", "download", "--quiet", f"--dest={WHEELS}")
    locks = [f"--requirement={ROOT}/locks/{name}.txt" for name in ("runtime", "compiler")]
    run(*download, "--require-hashes", "--no-deps", *locks)
    run(*download, "--require-hashes", "--no-deps", f"--requirement={ROOT}/locks/manual.txt")
    fill_npm_cache(BASE_ROOT / "root")
    run(*download, "setuptools", "wheel")  # two locked packages are built from source


def run(*command: str | Path, stdin: str = "") -> str:
    """Run a command and return its output. Raises CalledProcessError; the command's errors go to our stderr."""
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def _install_conda(prefix: Path, *arguments: str) -> None:
    channel = ("--channel=conda-forge", "--override-channels")
    run("micromamba", "create", "--yes", "--quiet", f"--prefix={prefix}", *channel, *arguments)


def _bootstrap_debian(release: str, packages: str, root: Path) -> None:
    if (root / "etc").exists() and not (root / "debootstrap").exists():  # debootstrap removes that folder last
        return
    options = ("--variant=minbase", f"--cache-dir={WORK}/debs", f"--include={packages}")
    run("unshare", "--mount", "debootstrap", *options, release, root)  # its mounts end with it
