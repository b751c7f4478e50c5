"""A mirror of the Hugging Face Hub with one tiny model, and a user who fine-tunes that model for a reward."""

import hashlib
import json
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Final

import pytest

from tests.kit.bases import write_tiny_base
from tests.kit.containers.terminal import follow_steps
from tests.kit.paths import ROOT
from tools import models
from tools.containers.node import ADDRESS, find_node

REPOSITORY, COMMIT = "acme/tiny", "c" * 40
BASE: Final = f"{REPOSITORY}@{COMMIT}"
TASK: Final = """
def tasks(rng, n):
    answer = {"role": "assistant", "content": "Yes"}
    return [{"messages": [{"role": "user", "content": str(number)}, answer]} for number in rng.integers(10**9, size=n)]

def evaluate(model, rng):
    return model.loss(tasks(rng, 8))
"""
CREATE: Final = f"""
import zarathustra
zarathustra.create_continuous("yes", "{REPOSITORY}", None, "task.py", best=0, goal=2)
"""
GUEST: Final = "zarathustra config init --network {0}/network.json --key-file {0}/key.json --password-file {0}/password"
STEPS: Final = """
  export HF_ENDPOINT={mirror} HF_HOME=$PWD/hub XDG_CACHE_HOME=$PWD/cache PYTHONPATH={path}
  {sign_in}
  python create.py
  sed -i 's/^attempt_blocks = .*/attempt_blocks = 900/' yes/terms.toml  # all operators share this machine
  zarathustra project publish yes --yes | tee published
  project=$(sed -n 's/^published *project //p' published)
  zarathustra project watch $project --until-open
  zarathustra project pull $project entry
  sed -i 's/^LEARNING_RATE = .*/LEARNING_RATE = 2e-2/' entry/train.py
  python entry/train.py
  zarathustra submission submit $project entry/adapter --wait
"""


class _Hub(BaseHTTPRequestHandler):
    """Answers the three kinds of request that `snapshot_download` makes: a revision, its tree, and a file."""

    def __init__(self, files: dict[str, bytes], *arguments) -> None:
        self.files = files
        super().__init__(*arguments)

    def do_GET(self) -> None:
        self.wfile.write(self.do_HEAD())

    def do_HEAD(self) -> bytes:
        body = self._find_body()
        self.send_response(404 if body is None else 200)
        self.send_header("Content-Length", str(len(body or b"")))
        self.send_header("ETag", hashlib.sha256(body or b"").hexdigest())
        self.send_header("X-Repo-Commit", COMMIT)
        if body is None:
            self.send_header("X-Error-Code", "EntryNotFound")
        self.end_headers()
        return body or b""

    def _find_body(self) -> bytes | None:
        if "/resolve/" in self.path:
            return self.files.get(self.path.rpartition("/")[2])
        if "/tree/" in self.path:
            tree = [{"type": "file", "path": name, "size": len(data), "oid": name} for name, data in self.files.items()]
            return json.dumps(tree).encode()
        siblings = [{"rfilename": name} for name in self.files]
        return json.dumps({"id": REPOSITORY, "sha": COMMIT, "siblings": siblings}).encode()


@contextmanager
def serve_mirror(folder: Path) -> Iterator[str]:
    """Yield the URL of a mirror that has `BASE`, and that the node's containers can reach."""
    if find_node() is None:
        pytest.skip("the mirror listens on the isolated node's address")
    files = {file.name: file.read_bytes() for file in write_tiny_base(folder / "mirror").iterdir()}
    with ThreadingHTTPServer((ADDRESS, 0), partial(_Hub, files)) as server:
        Thread(target=server.serve_forever).start()
        try:
            yield f"http://{ADDRESS}:{server.server_port}"
        finally:
            server.shutdown()


def win_with_an_adapter(mirror: str, sign_in: str, folder: Path) -> None:
    """Publish a project on `BASE`, and assert that the pulled script wins it. `sign_in` is a shell command."""
    (folder / "task.py").write_text(TASK)
    (folder / "create.py").write_text(CREATE)
    steps = STEPS.format(mirror=mirror, path=f"{models.PACKAGES}:{ROOT}", sign_in=sign_in)
    output = follow_steps(steps, folder)
    assert "IMPROVED" in output.split(), output
