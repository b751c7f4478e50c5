"""Sends one e-mail or chat message with Apprise, in the subprocess `announce`."""

import asyncio
import json
import os
import sys
from typing import Final

from zarathustra.runtime.notifications import announce

TIMEOUT_SECONDS: Final = 60.0
PASSED_ON: Final = ("PATH", "PYTHONPATH", "HOME", "LANG")  # no secrets, and no proxy that would bypass the SSRF guard


async def run_apprise(
    url: str, text: str, *, may_be_private: bool, title: str = "", timeout_seconds: float = TIMEOUT_SECONDS
) -> int:
    """Send a text to an Apprise URL, and return the exit status of `announce`. Raises TimeoutError."""
    request = {"url": url, "title": title, "text": text, "may_be_private": may_be_private}
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        announce.__name__,
        env={name: os.environ[name] for name in PASSED_ON if name in os.environ},
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,  # Apprise logs URLs there, including their tokens
    )
    try:
        async with asyncio.timeout(timeout_seconds):
            await process.communicate(json.dumps(request).encode())
    finally:
        if process.returncode is None:
            process.kill()
        status = await process.wait()
    return status
