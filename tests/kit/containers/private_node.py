"""An RPC node with a certificate from a private authority: a TLS proxy in front of the test network's chain."""

import json
from pathlib import Path
from typing import Final

from tests.kit.containers.release import NAME, kubectl
from tests.kit.containers.terminal import IMAGE_REPOSITORY, IMAGE_TAG, run
from tests.kit.signing.certificates import make_certificates

HOST: Final = "private-node"
URL: Final = f"https://{HOST}:8545"
PROXY: Final = """
import asyncio, contextlib, ssl, sys

async def copy(reader, writer):
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()

async def forward(client_reader, client_writer):
    with contextlib.closing(client_writer):
        chain_reader, chain_writer = await asyncio.open_connection(sys.argv[1], int(sys.argv[2]))
        await asyncio.gather(copy(client_reader, chain_writer), copy(chain_reader, client_writer))

async def serve():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("cert.pem", "key.pem")
    server = await asyncio.start_server(forward, sys.argv[3], int(sys.argv[4]), ssl=context)
    await server.serve_forever()

asyncio.run(serve())
"""


def start_private_node(folder: Path) -> Path:
    """Start the node at URL, and return the file with its authority's root certificate."""
    files = make_certificates(folder, HOST)
    kubectl("create", "secret", "generic", HOST, f"--from-file={files.cert_file}", f"--from-file={files.key_file}")
    run("kubectl", "create", "--filename=-", stdin=json.dumps(build_pod()))
    kubectl("expose", "pod", HOST, "--port=8545")
    kubectl("wait", "--for=condition=Ready", f"pod/{HOST}", "--timeout=10m")
    return files.ca_file


def build_pod() -> dict[str, object]:
    container = {
        "name": "proxy",
        "image": f"{IMAGE_REPOSITORY}:{IMAGE_TAG}",
        "command": ["python", "-c", PROXY, f"{NAME}-chain", "8545", "0.0.0.0", "8545"],  # noqa: S104  # the pod's address
        "workingDir": "/run/tls",
        "readinessProbe": {"tcpSocket": {"port": 8545}},
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [{"name": "tls", "mountPath": "/run/tls"}],
    }
    labels = {"app.kubernetes.io/name": "zarathustra", "app.kubernetes.io/instance": HOST}  # the chain admits that name
    spec = {
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsNonRoot": True, "runAsUser": 10001, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
        "volumes": [{"name": "tls", "secret": {"secretName": HOST}}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": HOST, "labels": labels}, "spec": spec}
