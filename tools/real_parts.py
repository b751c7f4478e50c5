"""Programs that no lock file installs, for the tests that are skipped without them: `python -m tools.real_parts`.

    geth       ◀ the Go module proxy     the chain adapters, and the demo, on the code that most of Ethereum runs
    promtool   ◀ Debian                  the alerts, on histories
    the others ◀ conda-forge             the stores on Kubo; the chart on a Kubernetes API server, with Prometheus;
                                         the rehearsal behind Caddy; the chart under Argo CD and behind Traefik

`make nightly` runs it first. Each program lands in `.cache/real-parts`, once. One that a variable names already is left
alone, and one that cannot be had costs only its own tests: they say that they were skipped.

`python -m tools.real_parts DEVNET_GETH` installs only that variable's program, and fails if it cannot.
"""

import argparse
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from tools.paths import ROOT

FOLDER: Final = ROOT / ".cache" / "real-parts"
CONDA: Final = ("etcd", "kubernetes-server", "kubo", "prometheus")
CONTROLLERS: Final = ("argocd-cli=3.4.3", "kubernetes-helm=3.19", "valkey-server", "traefik=3.7")  # Argo CD's Helm
GETH_VARIABLE: Final = "DEVNET_GETH"
GETH: Final = "github.com/ethereum/go-ethereum/cmd/geth"
NO_DEBUG_INFORMATION: Final = ("-gcflags=all=-dwarf=false", "-ldflags=-s -w")  # the same code, built in less time


class NoPartError(Exception):
    """A program cannot be installed on this machine."""


def main(arguments: Sequence[str], folder: Path = FOLDER) -> int:
    """Install the programs, and print shell `export` lines with their paths."""
    parser = argparse.ArgumentParser(prog="python -m tools.real_parts")
    parser.add_argument("only", nargs="?", choices=PARTS, help="install only this program, or fail")
    only = parser.parse_args(arguments).only
    folder.mkdir(parents=True, exist_ok=True)
    try:
        named = {only: str(PARTS[only](folder))} if only else install_parts(folder=folder)
    except NoPartError as error:
        print(f"no {only}: {error}", file=sys.stderr)
        return 1
    for name, place in named.items():
        print(f"export {name}={shlex.quote(place)}")
    return 0


def install_parts(environment: Mapping[str, str] = os.environ, folder: Path = FOLDER) -> dict[str, str]:
    """Install each program whose variable is not set yet, and return the new variables. Failures go to stderr."""
    folder.mkdir(parents=True, exist_ok=True)
    named: dict[str, str] = {}
    for name, install in PARTS.items():
        if name in environment:
            continue
        try:
            named[name] = str(install(folder))
        except NoPartError as error:
            print(f"no {name}, so its tests are skipped: {error}", file=sys.stderr)
    return named


def find_built_geth(environment: Mapping[str, str] = os.environ, folder: Path = FOLDER) -> dict[str, str]:
    """Return the variable for the geth that `install_geth` has built, unless it is outdated or the variable is set."""
    program = folder / "geth"
    return {GETH_VARIABLE: str(program)} if GETH_VARIABLE not in environment and _is_pinned_geth(program) else {}


def install_geth(folder: Path) -> Path:
    """Build the geth version that the devnet pins, replacing any other."""
    if not _is_pinned_geth(program := folder / "geth"):
        variables = {"GOBIN": str(folder), "GOGC": "400"}  # the compiler otherwise spends much of its time on garbage
        run("go", "install", *NO_DEBUG_INFORMATION, f"{GETH}@v{read_geth_version()}", environment=variables)
    return program


def read_geth_version() -> str:
    """Read the pinned version from the devnet's source, which tools may not import."""
    source = (ROOT / "devnet" / "parts" / "geth.py").read_text(encoding="utf-8")
    (version,) = re.findall(r'^VERSION: Final = "(.+?)"', source, re.MULTILINE)
    return str(version)


def _is_pinned_geth(program: Path) -> bool:
    try:
        printed = subprocess.check_output([program, "version"], text=True)
    except OSError, subprocess.CalledProcessError:
        return False
    return re.findall(r"^Version: ([\d.]+)", printed, re.MULTILINE) == [read_geth_version()]


def install_promtool(folder: Path) -> Path:
    """Unpack Debian's package of Prometheus, and return the path of promtool."""
    return unpack_debian_package("prometheus", "promtool", folder)


def unpack_debian_package(package: str, program: str, folder: Path) -> Path:
    """Unpack a package into `folder`/debian, and return its program. Installing it would start a service."""
    if not (path := folder / "debian" / "usr" / "bin" / program).exists():
        run("apt-get", "download", package, directory=folder)
        (archive,) = folder.glob(f"{package}_*.deb")
        run("dpkg-deb", "--extract", str(archive), str(folder / "debian"))
        archive.unlink()
    return path


def install_kubernetes(folder: Path) -> Path:
    """Install the conda-forge programs that the chart's tests need, and return their folder."""
    return install_conda(folder / "conda", CONDA, "kube-apiserver")


def install_web_programs(folder: Path) -> Path:
    """Install Caddy and Docker Compose from conda-forge, and return their folder."""
    return install_conda(folder / "web", ("caddy", "docker-compose"), "caddy")


def install_controllers(folder: Path) -> Path:
    """Install Argo CD and Traefik from conda-forge, and return their folder."""
    return install_conda(folder / "controllers", CONTROLLERS, "argocd")


def install_python(version: str, folder: Path = FOLDER) -> Path:
    """Install a Python version, such as 3.12, from conda-forge, and return its path."""
    return install_conda(folder / f"python-{version}", (f"python={version}",), "python") / "python"


def install_conda(prefix: Path, packages: Sequence[str], program: str) -> Path:
    """Create a conda-forge environment unless it already has `program`, and return its folder of programs."""
    if not (prefix / "bin" / program).exists():
        channel = ("--channel", "conda-forge", "--override-channels")
        run("micromamba", "create", "--yes", "--prefix", str(prefix), *channel, *packages)
    return prefix / "bin"


def install_kubo(folder: Path) -> Path:
    """Install Kubo from conda-forge, and return its path. If this fails, the tests build it."""
    return install_kubernetes(folder) / "ipfs"


PARTS: Final[Mapping[str, Callable[[Path], Path]]] = {
    GETH_VARIABLE: install_geth,
    "PROMTOOL": install_promtool,
    "KUBERNETES_PROGRAMS": install_kubernetes,
    "KUBO": install_kubo,
    "WEB_PROGRAMS": install_web_programs,
    "KUBERNETES_CONTROLLERS": install_controllers,
}


def run(program: str, *arguments: str, directory: Path = ROOT, environment: Mapping[str, str] | None = None) -> None:
    """Run an installer. Raises NoPartError, with the end of its output, if it is missing or fails."""
    if (found := shutil.which(program)) is None:
        raise NoPartError(f"{program} is not installed")
    command: Sequence[str] = (found, *arguments)
    done = subprocess.run(
        command, check=False, cwd=directory, capture_output=True, text=True, env={**os.environ, **(environment or {})}
    )
    if done.returncode:
        raise NoPartError(f"{program} failed: {(done.stderr or done.stdout).strip()[-500:]}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
