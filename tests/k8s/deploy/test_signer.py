"""Tests of the chart with a remote signer, so that validator replicas vote without holding the voting key."""

from pathlib import Path

import pytest

from tests.kit.helm import CHART, OPERATOR, HelmError, Object, find, list_pods, render

SIGNER = CHART / "ci" / "signer.yaml"
VOTING = {"BLS_KEY_FILE", "BLS_KEY_PASSWORD_FILE", "VOTE_LOG_FILE"}


@pytest.fixture(scope="module")
def objects() -> list[Object]:
    return render(OPERATOR, SIGNER)


def read_environment(objects: list[Object], name: str) -> dict[str, str]:
    """Return the environment variables of a workload's main container."""
    pod = dict(list_pods(objects))[name]
    return {variable["name"]: variable["value"] for variable in pod["containers"][0]["env"]}


def test_validators_use_the_remote_signer_and_hold_no_key(objects: list[Object]) -> None:
    validator, signer = (read_environment(objects, f"net-{name}-main") for name in ("validator", "signer"))
    assert signer.keys() >= VOTING
    assert validator.keys().isdisjoint(VOTING)
    assert find(objects, "Deployment", "net-validator-main")["spec"]["replicas"] == 3

    scheme, host, port = validator["SIGNER_URLS"].split(":")
    service = find(objects, "Service", host)["spec"]
    assert (scheme, int(port)) == ("tcp", next(one["port"] for one in service["ports"] if one["name"] == "signer"))
    assert signer["SIGNER_LISTEN"].endswith(f":{port}")


def test_signer_runs_as_one_replica_with_its_own_volume(objects: list[Object], tmp_path: Path) -> None:
    spec = find(objects, "StatefulSet", "net-signer-main")["spec"]
    assert (spec["replicas"], len(spec["volumeClaimTemplates"])) == (1, 1)
    two = tmp_path / "two.yaml"
    two.write_text("services: {signer: {replicas: 2}}")
    with pytest.raises(HelmError, match="signer-main has one disk and runs once"):
        render(OPERATOR, SIGNER, two)


def test_signer_port_is_open_only_to_its_validators(objects: list[Object]) -> None:
    policies = [one["spec"] for one in objects if one["kind"] == "NetworkPolicy"]
    rules = [rule for policy in policies for rule in policy.get("ingress", ())]
    assert all("ports" in rule for rule in rules)  # a rule without ports opens all ports
    (opening,) = (rule["from"] for rule in rules if {"port": 9600} in rule["ports"])
    (peer,) = opening
    assert peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"] == "validator-main"


def test_signer_without_certificates_or_validator_without_key_is_rejected(tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.yaml"
    for text, expected in (
        ("services: {signer: {enabled: true}}", "signer-main needs the setting SIGNER_CERT_FILE"),
        ("operatorFiles: {BLS_KEY_FILE: null}", "validator-main needs the setting BLS_KEY_FILE"),
    ):
        wrong.write_text(text)
        with pytest.raises(HelmError, match=expected):
            render(OPERATOR, wrong)
