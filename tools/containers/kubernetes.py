"""A one-node Kubernetes cluster on the isolated node. It has no storage provisioner and enforces no network policy."""

import json
import resource
import secrets
import shutil
import tempfile
from ipaddress import ip_network
from pathlib import Path
from typing import Any, Final

from tools.containers.docker import DOCKER, PAUSE_IMAGE, list_stand_ins
from tools.containers.node import ADDRESS, Node, succeeds, wait_until
from tools.containers.packages import PROGRAMS, WORK, run

CONTEXT: Final = "zarathustra-node"
FOLDER: Final = WORK / "kubernetes"
KUBECONFIG: Final = FOLDER / "kubeconfig"
CERTIFICATE, KEY = FOLDER / "tls.crt", FOLDER / "tls.key"
RUNTIME_SOCKET: Final = "/run/cri/containerd.sock"
SERVICE_RANGE: Final = ip_network("100.64.0.0/24")  # as on kOps: neither a private nor a public range
POD_RANGE: Final = "10.97.0.0/24"
VOLUMES: Final = 60  # a release claims about a dozen, and none is used twice

CONTAINERD: Final = f"""
version = 2
root = "/var/lib/cri"
state = "/run/cri"
grpc.address = "{RUNTIME_SOCKET}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{FOLDER}"}}
"""
COREFILE: Final = f"""
.:53 {{
  bind {ADDRESS}
  kubernetes cluster.local {{
    kubeconfig {KUBECONFIG} {CONTEXT}
  }}
}}
"""
KUBELET: Final = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": f"unix://{RUNTIME_SOCKET}",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},  # only the node can reach it
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [ADDRESS],
    "clusterDomain": "cluster.local",
    "oomScoreAdj": 0,  # the defaults of this and the next are above the caller's priority and limit
    "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
    "failSwapOn": False,
    "imageGCHighThresholdPercent": 100,  # a deleted image could not be pulled again
    "evictionHard": {"nodefs.available": "1Gi"},
}
BRIDGE: Final = {
    "type": "bridge",
    "bridge": "pods0",
    "isDefaultGateway": True,
    "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": POD_RANGE, "dataDir": "/run/pod-addresses"},
}


def start_kubernetes(node: Node) -> None:
    """Start the cluster unless it runs, and give it enough empty volumes for one run of the tests."""
    kubectl = (*node.enter_network(), f"{PROGRAMS}/kubectl", f"--kubeconfig={KUBECONFIG}")
    if not succeeds(*node.enter(), "test", "-e", RUNTIME_SOCKET):
        _write_configuration()
        _start_api_server(node)
        wait_until("the API server answers", lambda: succeeds(*kubectl, "get", "--raw=/readyz"))
        _start_components(node)
        wait_until("the node is ready", lambda: succeeds(*kubectl, "wait", "--for=condition=Ready", "node/node"))
        unused = {"kubo", "geth", "previous-python"}
        load_images(node, *(image for name, image in list_stand_ins().items() if name not in unused))
    available = run(*kubectl, "get", "persistentvolumes").count("Available")
    if volumes := [json.dumps(_create_volume()) for _ in range(VOLUMES - available)]:
        run(*kubectl, "create", "--filename=-", stdin="\n".join(volumes))


def load_images(node: Node, *images: str) -> None:
    """Copy images from the node's Docker to its cluster."""
    with tempfile.NamedTemporaryFile(dir=WORK) as archive:
        run(*DOCKER, "save", f"--output={archive.name}", *images)
        run(*node.enter(), "ctr", f"--address={RUNTIME_SOCKET}", "--namespace=k8s.io", "images", "import", archive.name)


def _write_configuration() -> None:
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(mode=0o700)
    names = ("-subj", "/CN=node", "-addext", f"subjectAltName=IP:{ADDRESS},IP:{SERVICE_RANGE[1]}")
    run("openssl", "genrsa", "-out", KEY)
    run("openssl", "req", "-x509", "-days", "30", "-key", KEY, "-out", CERTIFICATE, *names)
    token = secrets.token_hex(16)
    cluster = {"server": f"https://{ADDRESS}:6443", "certificate-authority": str(CERTIFICATE)}
    kubeconfig = {
        "current-context": CONTEXT,
        "contexts": [{"name": CONTEXT, "context": {"cluster": "node", "user": "admin"}}],
        "clusters": [{"name": "node", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
    }
    files = {
        KUBECONFIG.name: json.dumps({"apiVersion": "v1", "kind": "Config", **kubeconfig}),
        "tokens.csv": f"{token},admin,admin,system:masters\n",
        "containerd.toml": CONTAINERD,
        "Corefile": COREFILE,
        "kubelet.yaml": json.dumps(KUBELET),
        "pods.conflist": json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [BRIDGE]}),
    }
    for name, text in files.items():
        (FOLDER / name).write_text(text)


def _start_api_server(node: Node) -> None:
    node.start_daemon("etcd", "--data-dir=/run/etcd")  # in memory: each boot has an empty cluster
    node.start_daemon(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={ADDRESS}",
        f"--service-cluster-ip-range={SERVICE_RANGE}",
        "--kubelet-preferred-address-types=InternalIP",
        "--authorization-mode=RBAC",
        f"--token-auth-file={FOLDER}/tokens.csv",
        f"--tls-cert-file={CERTIFICATE}",
        f"--tls-private-key-file={KEY}",
        f"--service-account-issuer=https://{ADDRESS}",
        f"--service-account-key-file={KEY}",
        f"--service-account-signing-key-file={KEY}",
    )


def _start_components(node: Node) -> None:
    access, alone = f"--kubeconfig={KUBECONFIG}", ("--leader-elect=false", "--secure-port=0")
    # 0 leaves the kernel's connection tracking, and the process's priority, as they are.
    unchanged = ("conntrack-max-per-core", "conntrack-tcp-timeout-established", "conntrack-tcp-timeout-close-wait")
    restraint = [f"--{name}=0" for name in (*unchanged, "oom-score-adj")]
    node.start_daemon("containerd", f"--config={FOLDER}/containerd.toml")
    node.start_daemon("kube-controller-manager", access, *alone, f"--root-ca-file={CERTIFICATE}")
    node.start_daemon("kube-scheduler", access, *alone)
    node.start_daemon("kubelet", access, f"--config={FOLDER}/kubelet.yaml", f"--node-ip={ADDRESS}")
    node.start_daemon("kube-proxy", access, f"--cluster-cidr={POD_RANGE}", *restraint)
    node.start_daemon("coredns", f"-conf={FOLDER}/Corefile")
    run(*node.enter(), "ip", "route", "replace", str(SERVICE_RANGE), "dev", "node0")


def _create_volume() -> dict[str, Any]:
    """Create a folder, and return the PersistentVolume that offers it."""
    folder = Path(tempfile.mkdtemp(prefix="volume-", dir=FOLDER))
    (folder / "lost+found").mkdir()  # as on a real disk
    anywhere = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}
    specification = {
        "capacity": {"storage": "40Gi"},
        "accessModes": ["ReadWriteOnce"],
        "local": {"path": str(folder)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
    }
    metadata = {"generateName": "volume-"}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": specification}
