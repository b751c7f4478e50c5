"""Tests of how a pod finds the Kubernetes API."""

import pytest

from devnet import cluster
from tests.kit.signing.certificates import make_certificates


@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
async def test_api_server_may_have_either_kind_of_address(host, tmp_path, monkeypatch):
    authority = make_certificates(tmp_path, "kubernetes").ca_file.read_text()
    for name, text in {"token": "token", "namespace": "default", "ca.crt": authority}.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(cluster, "ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "6443")
    async with cluster.in_cluster("testnet") as opened:
        url = opened.session._base_url
    assert (url.host, url.port) == (host, 6443)
