"""A person at a terminal, who types a password and confirms when asked."""

import os
import pty
import re
import subprocess
import termios
from pathlib import Path
from typing import Final

from tests.kit.containers.terminal import DEADLINE_S, CommandError, wait_until_empty
from tests.kit.paths import ROOT

PASSWORD_PROMPT: Final = re.compile(rb"(Password of \S+|Repeat for confirmation): ?\Z")
QUESTION: Final = re.compile(rb"\[(y/N|yes/no)\]: \Z")


def type_command(command: str, home: Path) -> str:
    """Run a shell command in an otherwise empty environment, and return its output. Raises CommandError."""
    environment = {
        "HOME": str(home),
        **{name: os.environ[name] for name in ("PATH", "SSL_CERT_FILE")},
        "PYTHONPATH": str(ROOT),
    }
    keyboard, terminal = pty.openpty()
    printed, answered = b"", 0
    with subprocess.Popen(  # noqa: S603
        ["/usr/bin/timeout", str(DEADLINE_S), "bash", "-c", command],
        cwd=home,
        env=environment,
        stdin=terminal,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    ) as process:
        while piece := process.stdout.read1():
            printed += piece
            if PASSWORD_PROMPT.search(printed, answered):
                wait_until_empty(lambda: termios.tcgetattr(terminal)[3] & termios.ECHO)  # earlier input is discarded
                answered = len(printed)
                os.write(keyboard, b"a rehearsal's password\n")
            elif QUESTION.search(printed, answered):
                answered = len(printed)
                os.write(keyboard, b"y\n")
    os.close(keyboard)
    os.close(terminal)
    if process.returncode:
        raise CommandError(f"{command}\n{printed.decode()}")
    return printed.decode()
