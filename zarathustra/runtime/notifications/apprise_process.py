"""Sends one e-mail or chat message with Apprise, in the subprocess `announce`."""

import asyncio
import json
import os
import sys
from typing import Final

from zarathustra.runtime.notifications import announce

TIMEOUT_SECONDS: Final = 60.0
# No secrets, and no proxy that would bypass the SSRF guard.
PASSED_ON: Final = ("PATH", "PYTHONPATH", "HOME", "LANG", "SSL_CERT_FILE", "SSL_CERT_DIR", "REQUESTS_CA_BUNDLE")


async def run_apprise(
    url: str, text: str, *, may_be_private: bool, title: str = "", timeout_seconds: float = TIMEOUT_SECONDS
) -> int:
    """Send a text to an Apprise URL, and return the exit status of `announce`. Raises TimeoutError."""
    request = {"url": url, "title": title, "text": text, "may_be_private": may_be_private}
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        announce.__name__,
        env=_build_environment(),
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


def _build_environment() -> dict[str, str]:
    environment = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
    if authorities := environment.get("SSL_CERT_FILE"):  # chat services are called with requests, which ignores it
        environment.setdefault("REQUESTS_CA_BUNDLE", authorities)
    return environment
