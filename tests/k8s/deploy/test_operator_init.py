"""Tests of the Kubernetes objects that `operator init` creates, on a real API server."""

import asyncio
import base64
import os
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.deployment import build_record
from tests.kit.helm import PROGRAMS, list_pods, render
from tests.kit.kubernetes.control_plane import find_programs, run_control_plane
from zarathustra.bus.kafka.access import BusAccess, Mechanism, Protocol
from zarathustra.core.errors import Invalid
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.operators.key_folder import create_keys
from zarathustra.sdk.operators.kubernetes import Kubernetes
from zarathustra.sdk.operators.service_settings import build_settings


@pytest.mark.slow
async def test_install_in_a_new_namespace_provides_all_mounts_and_keeps_its_keys(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with run_control_plane(find_programs(), tmp_path) as api:
        monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig))
        monkeypatch.setenv("PATH", f"{PROGRAMS}{os.pathsep}{os.environ['PATH']}")
        network = NetworkFile(("https://node/SECRET",), "http://ipfs:5001", build_record(), engines=("float32", "cpu"))
        bus = BusAccess("kafka:9093", Protocol.SASL_SSL, Mechanism.PLAIN, "operator", "SECRET")
        settings = build_settings(network, bus, {})
        cluster = Kubernetes(create_keys(tmp_path / "keys"), "registry:5000/zarathustra", "1", "operator")
        assert "context test" in str(cluster.find_upload())
        for _ in range(2):
            await asyncio.to_thread(cluster.install, settings)
        assert cluster.find_upload() is None
        assert [cluster.replace_secret("ETH_RPC_URLS", b"https://node/OTHER") for _ in range(2)] == [True, False]
        with pytest.raises(Invalid, match="holds other keys"):
            replace(cluster, keys=create_keys(tmp_path / "other")).install(settings)
        objects = [*await api.list("secrets"), *await api.list("configmaps")]

    data = {one["metadata"]["name"]: one["data"] for one in objects if one["metadata"]["namespace"] == "operator"}
    assert base64.b64decode(data["operator-main"]["voting.json"]) == cluster.keys.voting_file.read_bytes()
    cluster.file.write_text(cluster.format_file(settings))
    assert "SECRET" not in cluster.file.read_text()
    pods = dict(list_pods(render(cluster.file)))
    assert pods["net-evaluator"]["containers"][0]["image"] == "registry:5000/zarathustra-evaluator:1"
    volumes = [
        volume["projected"] for pod in pods.values() for volume in pod.get("volumes", []) if "projected" in volume
    ]
    sources = [one for volume in volumes for source in volume["sources"] for one in source.values()]
    mounted = {(one["name"], item["key"]) for one in sources for item in one["items"]}
    assert mounted == {(name, key) for name in data.keys() - {"kube-root-ca.crt"} for key in data[name]}
