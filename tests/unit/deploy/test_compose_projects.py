"""Tests that operators on one machine get separate Compose projects, and that none loses its volumes."""

import json
import re
from pathlib import Path

from zarathustra.sdk.operators.compose import Compose
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.service_settings import ServiceSettings

SETTINGS = ServiceSettings({}, {}, "{}", ("float32",), has_site=True)


def install(folder: Path, signer: str) -> set[str]:
    """Set up an operator with this signing address, and return the lines with its project and its port."""
    folder.mkdir(exist_ok=True)
    (folder / "signing.json").write_text(json.dumps({"version": 3, "address": signer * 20, "crypto": {}}))
    (folder / "signing.json").chmod(0o600)
    compose = Compose(KeyFolder(folder), "image", "1")
    compose.install(SETTINGS)
    return set(re.findall("(?:COMPOSE_PROJECT_NAME|GATEWAY_PORT)=.*", compose.format_file(SETTINGS)))


def test_two_operators_share_no_project_or_port(tmp_path: Path) -> None:
    assert len(install(tmp_path / "one", "11") | install(tmp_path / "two", "22")) == 4


def test_project_survives_new_settings_and_a_rotated_key(tmp_path: Path) -> None:
    assert install(tmp_path, "11") == install(tmp_path, "22")


def test_operator_of_an_earlier_release_stays_in_the_default_project(tmp_path: Path) -> None:
    (tmp_path / "deployment.json").touch()
    assert install(tmp_path, "11") == set()
