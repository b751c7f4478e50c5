"""Follows the page "Run a network on one server" in real containers. tests/README.md describes the rehearsal."""

import re
from pathlib import Path
from tempfile import mkdtemp

import pytest

from tests.kit.containers.language_model import BASE, serve_mirror, win_with_an_adapter
from tests.kit.containers.terminal import follow_steps, run
from tests.kit.rehearsal.internet import rehearse
from tests.kit.rehearsal.one_server import PAGE
from tests.kit.rehearsal.servers import Containers
from tools.containers.node import ADDRESS, find_node
from tools.containers.packages import WORK

SERVER_STEPS = """
  zarathustra network create {url} --chain private
  cd {address} && docker compose up -d --wait
  printf 'BASES=%s\\nHF_ENDPOINT=%s\\n' {base} {mirror} >> .env
  docker compose up -d --wait
"""
SIGN_IN = """
  echo "a test's password" > password && chmod 600 password
  zarathustra config init --network {url} --allow-private-network --password-file password | tee profile
  zarathustra network admit {home}/{address} $(sed -n 's/^address *//p' profile)
"""


@pytest.fixture
def folder() -> Path:
    """A new folder that the node can mount. The guide's image is built."""
    if find_node() is None:
        pytest.skip("the rehearsal adds network addresses, so it runs only on the isolated node")
    (build,) = re.findall("^docker build .*", PAGE, re.MULTILINE)
    run(*build.split())
    return Path(mkdtemp(dir=WORK, prefix="rehearsal-"))


def test_server_with_a_domain_pays_the_best_entrants_after_three_kills_and_a_restore(folder: Path) -> None:
    try:
        rehearse(folder, "0", program="one_server", in_containers=True)
    finally:
        Containers(folder, "lab").remove()


def test_one_setting_adds_a_base_whose_adapter_wins(folder: Path, tmp_path: Path) -> None:
    server = {"url": f"http://{ADDRESS}:8080", "address": ADDRESS, "home": folder}
    with serve_mirror(tmp_path) as mirror:
        try:
            follow_steps(SERVER_STEPS.format(base=BASE, mirror=mirror, **server), folder)
            win_with_an_adapter(mirror, SIGN_IN.format(**server), tmp_path)
        finally:
            (folder / "all.log").write_text(run("docker", "compose", "logs", folder=folder / ADDRESS))
            run("docker", "compose", "down", "--volumes", "--timeout=1", folder=folder / ADDRESS)
