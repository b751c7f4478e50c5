"""The isolated node: a Debian system in its own namespaces, whose network has no link to the outside.

It changes no global kernel setting, raises no limit, and keeps its control groups below the caller's. Killing its
process 1 ends all its processes, mounts and network interfaces.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from tools.containers.packages import NODE_ROOT, PROGRAMS, WORK, run
from tools.paths import ROOT
from tools.real_parts import find_built_geth

ADDRESS: Final = "10.99.0.1"  # boot.sh assigns it
CONTROLLERS: Final = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "systemd")
STATE_FILE: Final = WORK / "node.json"
LOGS: Final = WORK / "logs"
START_SECONDS: Final = 300.0


@dataclass(frozen=True)
class Node:
    """A running node: the id of its process 1, and the folders of its control groups."""

    pid: int
    groups: Sequence[str]

    def enter(self) -> list[str]:
        """Return the command prefix that runs a program on the node."""
        namespaces = ("--mount", "--net", "--uts", "--ipc", "--pid", "--cgroup")
        environment = ("env", "--ignore-environment", "HOME=/root", f"PATH=/usr/sbin:/usr/bin:{PROGRAMS}")
        return [*_join(self.groups), "nsenter", f"--target={self.pid}", *namespaces, *environment]

    def enter_network(self) -> list[str]:
        """Return the command prefix that runs a program of this machine where it reaches the node's ports."""
        return ["nsenter", f"--target={self.pid}", "--net"]

    def start_daemon(self, program: str, *arguments: str) -> None:
        """Start a program that runs until the node stops."""
        with (LOGS / f"{program}.log").open("w") as log:
            command = [*self.enter(), "setsid", "--fork", program, *arguments]
            subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)

    def stop(self) -> None:
        """End all processes of the node, and remove its control groups."""
        os.kill(self.pid, signal.SIGKILL)
        STATE_FILE.unlink()
        remove = ("find", *self.groups, "-ignore_readdir_race", "-depth", "-type", "d", "-delete")
        wait_until("the node's processes end", lambda: succeeds(*remove) or not any(map(os.path.exists, self.groups)))


def list_missing_requirements() -> list[str]:
    """Return what this machine lacks to run a node."""
    requirements = {
        "root": os.geteuid() == 0,
        **{name: shutil.which(name) is not None for name in ("debootstrap", "micromamba", "unshare", "nsenter")},
        "Go, to build geth": bool(shutil.which("go") or find_built_geth({})),
        "cgroup v1": all(Path("/sys/fs/cgroup", name, "tasks").exists() for name in CONTROLLERS),
    }
    return [name for name, is_met in requirements.items() if not is_met]


def find_node() -> Node | None:
    """Return the node that an earlier command left running."""
    try:
        node = Node(**json.loads(STATE_FILE.read_text()))
        return node if NODE_ROOT.samefile(f"/proc/{node.pid}/root") else None  # process ids are reused
    except OSError:
        return None


def boot_node() -> Node:
    """Start a node, which outlives this process."""
    LOGS.mkdir(exist_ok=True)
    groups = [str(_create_group(controller)) for controller in CONTROLLERS]
    unshare = ("unshare", "--mount", "--net", "--uts", "--ipc", "--pid", "--cgroup", "--fork")
    boot = ("bash", Path(__file__).with_name("boot.sh"), NODE_ROOT, WORK, ROOT, *CONTROLLERS)
    with (LOGS / "boot.log").open("w") as log:
        command = [*_join(groups), *unshare, *map(str, boot)]
        parent = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, start_new_session=True
        )
    if parent.stdout is None or not parent.stdout.readline():
        raise RuntimeError(f"the node did not boot: {(LOGS / 'boot.log').read_text()}")
    node = Node(int(run("pgrep", f"--parent={parent.pid}")), groups)
    STATE_FILE.write_text(json.dumps(asdict(node)))
    return node


def succeeds(*command: str) -> bool:
    """Whether a command is installed and exits with status 0."""
    return bool(shutil.which(command[0])) and subprocess.run(command, capture_output=True, check=False).returncode == 0


def wait_until(description: str, condition: Callable[[], bool]) -> None:
    """Poll a condition. Raises TimeoutError."""
    deadline = time.monotonic() + START_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting until {description}; the logs are in {LOGS}")
        time.sleep(1)


def _create_group(controller: str) -> Path:
    (own,) = re.findall(rf"[:=,]{controller}(?:,\w+)*:/(.*)", Path("/proc/self/cgroup").read_text())
    group = Path("/sys/fs/cgroup", controller, own, "zarathustra-node")
    group.mkdir(exist_ok=True)
    if controller == "cpuset":  # a new one has no CPUs and no memory
        for name in ("cpuset.cpus", "cpuset.mems"):
            (group / name).write_text((group.parent / name).read_text())
    return group


def _join(groups: Sequence[str]) -> list[str]:
    script = 'until [ "$1" = -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@"'
    return ["sh", "-ec", script, "sh", *groups, "--"]
