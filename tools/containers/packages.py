"""Downloads everything that the isolated node needs, once. The node itself can reach no registry."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tools.manual.programs import fill_npm_cache
from tools.models import install_packages
from tools.paths import ROOT
from tools.real_parts import install_conda, install_python

WORK: Final = Path(os.environ.get("CONTAINERS_DIR") or ROOT / ".cache" / "containers").resolve()
NODE_ROOT: Final = WORK / "node"  # the node's root file system
BASE_ROOT: Final = WORK / "base"  # the root file system of all stand-in images
PROGRAMS: Final = WORK / "programs" / "bin"
WHEELS: Final = WORK / "wheels"
# The tests of upgrades build this release's image too.
PREVIOUS_RELEASE: Final = "619627df"
PREVIOUS_PYTHON: Final = "3.11"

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
    current = (ROOT / ".python-version").read_text(encoding="utf-8").strip()
    for version, prefix in ((current, "/opt/python"), (PREVIOUS_PYTHON, "/opt/previous-python")):
        options = (f"--relocate-prefix={prefix}", "--always-copy")
        install_conda(Path(f"{BASE_ROOT}{prefix}"), (*options, f"python={version}"), "python")
    install_conda(PROGRAMS.parent, CONDA_PACKAGES, "caddy")
    install_packages()  # the tests' users train with these, inside the node's network
    _fetch_build_packages(ROOT, Path(sys.base_prefix, "bin", "python3"))  # the virtual environment has no pip
    with TemporaryDirectory() as source:
        run("git", "-C", ROOT, "archive", f"--output={source}/source.tar", PREVIOUS_RELEASE, "locks", "tools/manual")
        run("tar", "--extract", f"--file={source}/source.tar", f"--directory={source}")
        _fetch_build_packages(Path(source), install_python(PREVIOUS_PYTHON))


def _fetch_build_packages(source: Path, python: Path) -> None:
    """Download the packages that a source tree's Dockerfile installs."""
    download = (python, "-m", "pip", "download", "--quiet", f"--dest={WHEELS}")
    for name in ("runtime", "compiler", "manual"):
        run(*download, "--require-hashes", "--no-deps", f"--requirement={source}/locks/{name}.txt")
    fill_npm_cache(BASE_ROOT / "root", source / "tools" / "manual")
    run(*download, "setuptools", "wheel")  # two locked packages are built from source


def run(*command: str | Path, stdin: str = "") -> str:
    """Run a command and return its output. Raises CalledProcessError; the command's errors go to our stderr."""
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def _bootstrap_debian(release: str, packages: str, root: Path) -> None:
    if (root / "etc").exists() and not (root / "debootstrap").exists():  # debootstrap removes that folder last
        return
    options = ("--variant=minbase", f"--cache-dir={WORK}/debs", f"--include={packages}")
    run("unshare", "--mount", "debootstrap", *options, release, root)  # its mounts end with it
