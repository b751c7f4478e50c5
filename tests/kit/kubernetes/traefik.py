"""Traefik as a cluster's controller for Ingresses and HTTPRoutes, with one HTTPS entry point as in its Helm chart."""

import base64
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import trustme

from tests.kit.kubernetes.idle_cluster import NAMESPACE, IdleCluster, build_crd, find_controllers

GATEWAY_DOMAIN, WEBSITE_DOMAIN = "gateway.example.internal", "ml.example.internal"
PORT: Final = 443  # in the cluster's own network namespace
INGRESS: Final = {"tlsSecret": "certificate", "ingressClassName": "traefik"}  # values of `gateway` or `website`
HTTP_ROUTE: Final = {"parentRefs": [{"name": "public", "namespace": "ingress", "sectionName": "https"}]}
WATCHED_KINDS: Final = ("Gateway", "HTTPRoute", "GRPCRoute", "TLSRoute", "ReferenceGrant", "BackendTLSPolicy")
OPTIONS: Final = (
    "--global.checkNewVersion=false",
    "--global.sendAnonymousUsage=false",
    f"--entryPoints.websecure.address=127.0.0.1:{PORT}",
    "--entryPoints.websecure.http.tls=true",
    "--providers.kubernetesIngress.ingressEndpoint.hostname=localhost",  # Argo CD waits for an Ingress's address
    "--providers.kubernetesGateway=true",
    "--log.level=INFO",
)


@asynccontextmanager
async def run_traefik(cluster: IdleCluster, *, route: dict[str, object]) -> AsyncIterator[ssl.SSLContext]:
    """Run Traefik, and yield a client's TLS context. Only the kind of `route` can lead to the trusted certificate."""
    folder, authority = find_controllers(), trustme.CA()
    define = partial(build_crd, "gateway.networking.k8s.io", has_status=True)
    await cluster.define_kinds(
        define("GatewayClass", "v1", scope="Cluster"), *(define(kind, "v1", "v1beta1") for kind in WATCHED_KINDS)
    )
    if route is HTTP_ROUTE:
        await cluster.apply(*_build_gateway(), _build_secret(authority, "ingress"))
    else:
        ingress_class = {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "traefik"}}
        ingress_class["spec"] = {"controller": "traefik.io/ingress-controller"}
        await cluster.apply(ingress_class, _build_secret(authority, NAMESPACE))
    trust = ssl.create_default_context(cadata=authority.cert_pem.bytes().decode())
    async with cluster.run_program("traefik", folder / "traefik", *OPTIONS):
        yield trust


def _build_gateway() -> list[object]:
    listener = {
        "name": "https",
        "port": PORT,
        "protocol": "HTTPS",
        "tls": {"mode": "Terminate", "certificateRefs": [{"group": "", "kind": "Secret", "name": "certificate"}]},
        "allowedRoutes": {"namespaces": {"from": "All"}},
    }
    version = {"apiVersion": "gateway.networking.k8s.io/v1"}
    controller = {"controllerName": "traefik.io/gateway-controller"}
    gateway = {"gatewayClassName": "traefik", "listeners": [listener]}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ingress"}},
        {**version, "kind": "GatewayClass", "metadata": {"name": "traefik"}, "spec": controller},
        {**version, "kind": "Gateway", "metadata": {"name": "public", "namespace": "ingress"}, "spec": gateway},
    ]


def _build_secret(authority: trustme.CA, namespace: str) -> object:
    issued = authority.issue_cert(GATEWAY_DOMAIN, WEBSITE_DOMAIN)
    files = {"tls.crt": issued.cert_chain_pems[0], "tls.key": issued.private_key_pem}
    data = {name: base64.b64encode(file.bytes()).decode() for name, file in files.items()}
    metadata = {"name": "certificate", "namespace": namespace}
    return {"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": metadata, "data": data}
