"""Tests that `operator init` refuses the settings with which its services, Helm or Compose would fail."""

import os
from pathlib import Path

import pytest

from tests.kit.chain.deployment import build_record
from tests.kit.helm import PROGRAMS
from tests.kit.paths import ROOT
from zarathustra.core.types import OperatorId
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.operators.compose import Compose
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.kubernetes import Kubernetes
from zarathustra.sdk.operators.service_settings import ServiceSettings, build_site_settings
from zarathustra.sdk.operators.settings_check import find_platform_refusal, list_setting_problems

NETWORK = NetworkFile(("https://node.example.org",), "http://ipfs:5001", build_record(), engines=("float32",))


def build(platform: Compose | Kubernetes, **overrides: str) -> ServiceSettings:
    return build_site_settings(NETWORK, OperatorId(b"\x01" * 20), platform.site_addresses, overrides)


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Kubernetes:
    monkeypatch.setenv("PATH", str(PROGRAMS), prepend=os.pathsep)
    return Kubernetes(KeyFolder(tmp_path), "zarathustra", "1", "operator")


def test_chart_and_services_accept_a_private_authority(cluster: Kubernetes, tmp_path: Path) -> None:
    (authority := tmp_path / "ca.pem").write_text("a certificate")
    settings = build(cluster, SSL_CERT_FILE=str(authority), WORKERS="2")
    assert list_setting_problems(cluster, settings, ROOT) == []
    assert find_platform_refusal(cluster, settings, ROOT) is None


def test_unknown_malformed_and_contradictory_settings_are_named_together(cluster: Kubernetes) -> None:
    settings = build(cluster, HTTPS_PROXY="http://proxy", WORKERS="two", MAX_GAS_GWEI="0", PEER_NETWORKS="intranet")
    problems = "\n".join(list_setting_problems(cluster, settings, ROOT))
    for expected in (
        "no setting HTTPS_PROXY",
        "WORKERS cannot be read",
        "must be above 0",
        "PEER_NETWORKS needs ranges",
    ):
        assert expected in problems


def test_helm_is_asked_only_if_it_is_installed(cluster: Kubernetes, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = build(cluster, OPERATORS="")
    assert "gateway needs the setting OPERATORS" in str(find_platform_refusal(cluster, settings, ROOT))
    monkeypatch.setenv("PATH", "")
    assert find_platform_refusal(cluster, settings, ROOT) is None


def test_compose_takes_its_own_variables_but_no_misspelt_setting(tmp_path: Path) -> None:
    compose = Compose(KeyFolder(tmp_path), "zarathustra", "1")
    (problem,) = list_setting_problems(compose, build(compose, GATEWAY_PORT="0.0.0.0:9108", WORKER="2"), ROOT)
    assert "did you mean WORKERS" in problem
