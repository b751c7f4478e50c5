"""Runs the locally installed nginx as a reverse proxy with its default limits."""

import asyncio
import shutil
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import pytest

from devnet.parts.ports import find_free_port
from tests.kit.waiting import until
from zarathustra.signing.address import Certificates

# One process in the foreground that writes only to its own folder. No limit or timeout is changed.
CONFIG: Final = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    scgi_temp_path scgi;
    uwsgi_temp_path uwsgi;
    server {{
        listen 127.0.0.1:{port} {tls};
        location / {{
            proxy_pass {upstream};
            {directives}
        }}
    }}
}}
"""


@asynccontextmanager
async def serve_nginx(upstream: str, *, tls: Certificates | None = None, directives: str = "") -> AsyncIterator[str]:
    """Start nginx in front of the URL `upstream`, and yield its URL. `directives` go into its `location` block.

    For HTTPS, pass `make_certificates(folder, "127.0.0.1")`. A process trusts it if `SSL_CERT_FILE` names the CA's file
    when it starts.
    """
    program, port = find_nginx() or pytest.skip("nginx is not installed"), find_free_port()
    options = f'ssl; ssl_certificate "{tls.cert_file}"; ssl_certificate_key "{tls.key_file}"' if tls else ""
    with tempfile.TemporaryDirectory() as name:
        config, log, pid_file = (Path(name, file) for file in ("nginx.conf", "error.log", "nginx.pid"))
        config.write_text(CONFIG.format(port=port, tls=options, upstream=upstream, directives=directives))
        process = await asyncio.create_subprocess_exec(program, "-p", name, "-c", config, "-e", log)
        try:
            await until(lambda: pid_file.exists() or process.returncode is not None)  # written once it listens
            assert process.returncode is None, log.read_text()
            yield f"{'https' if tls else 'http'}://127.0.0.1:{port}"
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()


def find_nginx() -> str | None:
    return shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
