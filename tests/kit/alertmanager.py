"""Runs real Alertmanager through the script that Compose uses, with a webhook on loopback that records its messages."""

import os
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import pytest
from aiohttp import web

from devnet.parts.ports import find_free_port
from devnet.running.processes import ProcessSpec, Supervisor
from tests.kit.paths import ROOT
from tests.kit.waiting import DEADLINE_S
from zarathustra.runtime.http import serve_http

SCRIPT: Final = ROOT / "deploy" / "compose" / "alertmanager.sh"
ALERTMANAGER: Final = shutil.which("prometheus-alertmanager") or shutil.which("alertmanager")
needs_alertmanager: Final = pytest.mark.skipif(not ALERTMANAGER, reason="install prometheus-alertmanager")


@dataclass
class Webhook:
    """A receiver of alerts. With an error as its `status`, it quotes the request's path, as many web frameworks do."""

    origin: str = ""
    status: int = 200
    messages: list[Any] = field(default_factory=list)

    async def handle(self, request: web.Request) -> web.Response:
        self.messages.append(await request.json())
        return web.Response(status=self.status, text="ok" if self.status == 200 else f"cannot POST {request.path_qs}")


@asynccontextmanager
async def serve_webhook() -> AsyncIterator[Webhook]:
    webhook, app = Webhook(), web.Application()
    app.router.add_post("/{path:.*}", webhook.handle)
    async with serve_http(app, "127.0.0.1:0") as port:
        webhook.origin = f"http://127.0.0.1:{port}"
        yield webhook


@asynccontextmanager
async def run_alertmanager(directory: Path, webhook_url: str, script: Path = SCRIPT) -> AsyncIterator[str]:
    """Yield Alertmanager's address once it is ready. Its log is `alertmanager.log` in `directory`."""
    (directory / "alertmanager").symlink_to(ALERTMANAGER)  # its name in the image
    address = f"127.0.0.1:{find_free_port()}"
    command = ("sh", str(script), f"--storage.path={directory / 'silences'}", f"--web.listen-address={address}")
    environment = {"PATH": f"{directory}:{os.environ['PATH']}", "ALERT_WEBHOOK_URL": webhook_url}
    async with Supervisor(directory) as supervisor:
        supervisor.start(ProcessSpec("alertmanager", command, environment, f"http://{address}/-/ready"))
        await supervisor.wait_until_ready(["alertmanager"], timeout_s=DEADLINE_S)
        yield address
