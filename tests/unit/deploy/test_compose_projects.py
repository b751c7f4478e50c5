"""Tests that operators on one machine get separate Compose projects, and that none loses its volumes."""

import json
import re
from dataclasses import replace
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


def test_webhook_turns_monitoring_on_and_alerts_link_to_the_website(tmp_path: Path) -> None:
    install(tmp_path, "11")
    compose = Compose(KeyFolder(tmp_path), "image", "1", "gateway.example.org", website="https://ml.example.org")
    lines = compose.format_file(replace(SETTINGS, plain={"ALERT_WEBHOOK_URL": "https://example.org/a"})).splitlines()

    assert "COMPOSE_PROFILES='operator,site,tls,monitoring'" in lines
    assert "RUNBOOKS_URL='https://ml.example.org/docs/guides/runbooks.html'" in lines
    assert "COMPOSE_PROFILES='operator,site,tls'" in compose.format_file(SETTINGS).splitlines()
