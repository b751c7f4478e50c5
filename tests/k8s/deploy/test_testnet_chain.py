"""Tests of the testnet's chain as Argo CD renders it, without a view of the cluster."""

import subprocess
from pathlib import Path

import pytest

from devnet.parts.anvil import DEFAULT_CHAIN_ID
from devnet.parts.funding import FAUCET_KEY
from services.chain.settings import Settings
from tests.kit.helm import TESTNET, Object, find, list_containers, render
from zarathustra.runtime.settings import load_settings
from zarathustra.signing.ecdsa import compute_address


@pytest.fixture(scope="module")
def chain(tmp_path_factory: pytest.TempPathFactory) -> Object:
    reused = tmp_path_factory.mktemp("chain") / "values.yaml"  # those of 0.5.0 lack the new values
    reused.write_text("testnet: {chain: {blockSeconds: null, blocksSize: null, maxOutageDays: null}}")
    return find(render(TESTNET, reused), "StatefulSet", "net-chain")["spec"]


def test_immutable_volume_claims_are_those_of_earlier_releases(chain: Object) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    implied = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}  # the API server added these to theirs
    assert chain["volumeClaimTemplates"] == [{**implied, "metadata": {"name": "disk"}, "spec": spec}]


def test_genesis_funds_the_faucet_of_the_jobs(chain: Object) -> None:
    (container,) = chain["template"]["spec"]["containers"]
    settings = load_settings(Settings, {one["name"]: one["value"] for one in container["env"]})
    assert (settings.chain_id, settings.funded_accounts) == (DEFAULT_CHAIN_ID, (compute_address(FAUCET_KEY),))


@pytest.mark.parametrize(("file", "expected"), [("lost+found", "python -m services.chain"), ("state.json", "anvil --")])
def test_only_a_disk_with_anvils_state_starts_anvil(chain: Object, file: str, expected: str, tmp_path: Path) -> None:
    for folder in ("chain", "anvil", "bin"):
        (tmp_path / folder).mkdir()
    (tmp_path / "chain" / file).touch()
    for program in (tmp_path / "bin" / "anvil", tmp_path / "bin" / "python"):
        program.write_text(f'#!/bin/sh\necho {program.name} "$@"')
        program.chmod(0o755)
    script = "\n".join(one["args"][0] for one in list_containers(chain["template"]["spec"]))
    command = ["/bin/sh", "-ec", script.replace("/var/lib", str(tmp_path))]
    printed = subprocess.check_output(command, env={"PATH": f"{tmp_path}/bin:/bin"}, text=True)  # noqa: S603
    assert printed.startswith(expected)
