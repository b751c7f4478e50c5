"""The rehearsal's private internet: a bridge with no link to the outside, host names, and a certificate authority."""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

from tests.kit.containers.terminal import run
from tests.kit.paths import ROOT

# Caddy signs names under .internal with its own CA, and never asks an ACME server for them.
ZONE: Final = "example.internal"
# The SSRF guard must take these for public addresses. The range is retired, and exists only in our namespace.
PUBLIC_PREFIX, PRIVATE_PREFIX = "192.88.99", "10.77"
SERVERS: Final = ("rpc", "ml", "ann", "bob", "cy")
ADDRESSES: Final = {name: f"{PUBLIC_PREFIX}.{number}" for number, name in enumerate(SERVERS, 1)}
ADDRESSES["lab"] = "10.78.0.1"  # a network on one server, in an intranet
HOSTS: Final = {f"{name}.{ZONE}": address for name, address in ADDRESSES.items()}
BRIDGE: Final = "rehearsal0"
AUTHORITY: Final = Path("caddy/pki/authorities/local")
RESUMING: Final = """
mkfifo "$0/resume"
until "$@"; do
  [ -n "$REHEARSAL_KEEP" ] || exit 1
  echo "The network is still running. To repeat the step that failed: echo > $0/resume"
  read -r _ < "$0/resume"
done
"""


def rehearse(folder: Path, *arguments: str, program: str = "journey", in_containers: bool) -> None:
    """Run the journey in new namespaces, which end all its processes. Containers use the isolated node's network."""
    path = os.pathsep.join(
        filter(None, (str(Path(sys.executable).parent), os.getenv("WEB_PROGRAMS"), os.environ["PATH"]))
    )
    programs = ("unshare", "ip", "caddy", "docker" if in_containers else "docker-compose")
    if os.geteuid() != 0 or not all(shutil.which(name, path=path) for name in programs):
        pytest.skip(f"the rehearsal needs root and {', '.join(programs)}: see tests/README.md")
    namespaces = ("--mount-proc", "--pid", "--kill-child", *([] if in_containers else ["--net"]))
    journey = (
        sys.executable,
        "-um",
        f"tests.kit.rehearsal.{program}",
        folder,
        "containers" if in_containers else "processes",
        *arguments,
    )
    command = ("setpriv", "--pdeathsig=KILL", "unshare", *namespaces, "bash", "-c", RESUMING, folder, *journey)
    create_authority(folder, path)
    own = {"PATH": path, "SSL_CERT_FILE": str(get_root_certificate(folder)), "no_proxy": "*"}
    own["XDG_CONFIG_HOME"] = str(folder / "config")
    status = subprocess.run(command, cwd=ROOT, env=os.environ | own, check=False).returncode  # noqa: S603
    assert status == 0, f"the logs are in {folder}"


def create_internet(folder: Path, *, own_servers: tuple[str, ...]) -> None:
    """Create the bridge with the addresses of `own_servers`, and make all host names resolve."""
    assert not run("ip", "route", "show", "default"), "this namespace has a route to the outside"
    run("ip", "link", "set", "lo", "up")
    if BRIDGE not in run("ip", "link"):
        run("ip", "link", "add", BRIDGE, "up", "address", "02:00:00:00:00:01", "type", "bridge")
    for address in (f"{PRIVATE_PREFIX}.0.1/16", *(f"{ADDRESSES[name]}/24" for name in own_servers)):
        run("ip", "address", "replace", address, "dev", BRIDGE)
    run("ip", "route", "replace", ADDRESSES["lab"], "dev", BRIDGE)
    run("mount", "--bind", write_hosts(folder / "hosts", {}), "/etc/hosts")
    for store in filter(os.path.exists, ("/etc/ssl", "/etc/pki", "/usr/local/share/ca-certificates")):
        run("mount", "--bind", "--read-only", store, store)  # Caddy tries to install a CA that is not trusted yet


def write_hosts(path: Path, neighbours: dict[str, str]) -> Path:
    """Write a hosts file with the servers' names, and with `neighbours`."""
    names = {"localhost": "127.0.0.1", os.uname().nodename: "127.0.0.1", **HOSTS, **neighbours}
    path.write_text("".join(f"{address} {name}\n" for name, address in names.items()))
    return path


def create_authority(folder: Path, path: str) -> None:
    """Have Caddy generate the CA, which it does even when it only validates a configuration."""
    (home := folder / "rpc").mkdir()
    validate = ("caddy", "validate", "--adapter=caddyfile", "--config=-")
    run("env", f"PATH={path}", f"XDG_DATA_HOME={home}", *validate, stdin=f"rpc.{ZONE}\n")
    get_root_certificate(folder).chmod(0o644)


def get_root_certificate(folder: Path) -> Path:
    """Return the certificate of the CA."""
    return folder / "rpc" / AUTHORITY / "root.crt"


def share_authority(folder: Path, data: Path) -> Path:
    """Copy the CA into another Caddy's data folder, so that clients need to trust only one."""
    shutil.copytree(get_root_certificate(folder).parent, data / AUTHORITY, dirs_exist_ok=True)
    return data


def spawn(command: list[str], log: Path, environment: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
    """Start a process that runs until the namespaces end."""
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("a") as output:
        return subprocess.Popen(  # noqa: S603
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, start_new_session=True
        )
