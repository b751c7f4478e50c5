"""Tests of the rendered Helm chart with every toggle, and of its error messages for invalid values."""

import json
import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml

from tests.kit.helm import (
    CHART,
    OPERATOR,
    PROGRAMS,
    TESTNET,
    WEBSITE,
    HelmError,
    Object,
    find,
    find_unrestricted,
    list_containers,
    list_pods,
    render,
    run_helm,
)
from tests.kit.paths import ROOT
from tools.chart_package import package_chart
from tools.pages.settings import SERVICES
from zarathustra.formats.engines import ENGINES
from zarathustra.runtime.http import SHUTDOWN_SECONDS
from zarathustra.runtime.lifecycle import DRAIN_SECONDS
from zarathustra.runtime.settings import list_variables
from zarathustra.runtime.uploads import spool
from zarathustra.runtime.version import VERSION

TOGGLES = sorted((CHART / "ci").glob("*.yaml"))
CASES = {"operator": (OPERATOR,), "testnet": (TESTNET,), **{file.stem: (OPERATOR, file) for file in TOGGLES}}
CASES["website"] = WEBSITE
KUBERNETES = ("1.27", "1.37")  # the oldest supported version, and the newest with schemas
CUSTOM = frozenset({"ServiceMonitor", "PrometheusRule", "ScaledObject", "HTTPRoute"})  # from optional CRDs
RELEASED_VALUES = """
operators: {main: {existingSecret: operator-main}}
services: {dropbox: {enabled: true}}
settings:
  KAFKA_BOOTSTRAP_SERVERS: kafka.example.org:9092
  ETH_RPC_URLS: {secret: chain-nodes, key: urls}
  DEPLOYMENT_FILE: {configMap: zarathustra-deployment, key: deployment.json}
  IPFS_API_URL: http://ipfs.example.org:5001
  EVALUATOR_URL: "tcp:{{ .Release.Name }}-evaluator:9100"
"""


@pytest.fixture(scope="module")
def rendered() -> dict[str, list[Object]]:
    return {name: render(*values) for name, values in CASES.items()}


def test_evaluator_reads_the_disk_that_the_job_fills_on_the_same_node(rendered: dict[str, list[Object]]) -> None:
    objects = rendered["bases"]
    (claim,) = (one["metadata"]["name"] for one in objects if one["kind"] == "PersistentVolumeClaim")
    pods = [one["spec"]["template"] for one in objects if one["kind"] in ("Job", "Deployment", "StatefulSet")]
    users = {
        pod["spec"]["containers"][0]["name"]: pod for pod in pods if claim in json.dumps(pod["spec"].get("volumes"))
    }
    assert users.keys() == {"bases", "evaluator"}
    for name, pod in users.items():
        (container,) = pod["spec"]["containers"]
        environment = {variable["name"]: variable.get("value") for variable in container["env"]}
        (mount,) = (one for one in container["volumeMounts"] if one["mountPath"] == environment["BASES_FOLDER"])
        (term,) = pod["spec"]["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
        assert environment["BASES"].startswith("HuggingFaceTB/")
        assert mount.get("readOnly", False) == (name == "evaluator")
        assert term["labelSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()


def test_strict_helm_lint_passes() -> None:
    assert "0 chart(s) failed" in run_helm("lint", "--strict", CHART, f"--values={TESTNET}")


@pytest.mark.parametrize("version", KUBERNETES)
def test_objects_match_the_schemas_with_every_toggle(
    version: str, rendered: dict[str, list[Object]], tmp_path: Path
) -> None:
    texts = {json.dumps(each) for objects in rendered.values() for each in objects if each["kind"] not in CUSTOM}
    file = tmp_path / "objects.yaml"
    file.write_text("\n---\n".join(texts))  # deduplicated, because most toggles change few objects
    command = [PROGRAMS / "kubernetes-validate", "--strict", "--quiet", "-k", version, file]
    done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  # our own arguments
    assert done.returncode == 0, done.stdout + done.stderr


def test_pods_meet_the_restricted_standard_with_every_toggle(rendered: dict[str, list[Object]]) -> None:
    pods = [(name, *pod) for name, objects in rendered.items() for pod in list_pods(objects)]
    assert [(toggle, name, wrong) for toggle, name, pod in pods if (wrong := find_unrestricted(pod))] == []


def test_pods_set_no_user_if_the_platform_assigns_one(tmp_path: Path) -> None:
    values = tmp_path / "values.yaml"
    values.write_text("user: null")
    contexts = [pod["securityContext"] for _, pod in list_pods(render(OPERATOR, values))]
    assert contexts
    assert not any({"runAsUser", "runAsGroup", "fsGroup"} & context.keys() for context in contexts)


def test_values_reused_from_the_first_release_keep_its_user(tmp_path: Path) -> None:
    """`helm upgrade --reuse-values` omits the defaults of values that were added after the installed release."""
    values = tmp_path / "values.yaml"
    values.write_text("{user: null, listen: null}")
    assert {pod["securityContext"]["fsGroup"] for _, pod in list_pods(render(OPERATOR, values))} == {10001}


@pytest.mark.parametrize("value", ["0.5", "0", "34359738368", "false"])
def test_unquoted_setting_reaches_the_pod_as_it_was_written(tmp_path: Path, value: str) -> None:
    values = tmp_path / "values.yaml"
    values.write_text(f"settings: {{CONFIRMATIONS: {value}}}")
    containers = [pod["containers"][0] for _, pod in list_pods(render(OPERATOR, values))]
    variables = [variable for container in containers for variable in container.get("env", [])]
    assert {variable["value"] for variable in variables if variable["name"] == "CONFIRMATIONS"} == {value}


@pytest.mark.parametrize("name", ["KAFKA_SASL_TOKEN_FILE", "KAFKA_SSL_CERT_FILE", "SIGNER_CA_FILE", "DENYLIST_FILE"])
def test_rotated_credential_file_is_read_from_the_secret_mount(tmp_path: Path, name: str) -> None:
    values = tmp_path / "values.yaml"
    values.write_text(f"settings: {{{name}: {{secret: renewed, key: file}}}}")
    variable = {"name": name, "value": f"/run/sources/{name}"}
    containers = [pod["containers"][0] for _, pod in list_pods(render(OPERATOR, values))]
    readers = [container for container in containers if variable in container.get("env", [])]
    assert readers
    for container in readers:
        assert {"name": "sources", "mountPath": "/run/sources", "readOnly": True} in container["volumeMounts"]


def test_every_container_has_the_resources_set_in_the_values(tmp_path: Path) -> None:
    """Kubernetes rejects a pod if any container omits a resource that a ResourceQuota counts, or is below a minimum."""
    values = tmp_path / "values.yaml"
    values.write_text("serviceDefaults: {resources: {requests: {cpu: 1}, limits: {cpu: 2}}}")
    pods = [list_containers(pod) for _, pod in list_pods(render(OPERATOR, values))]
    assert {one["resources"]["limits"]["cpu"] for pod in pods for one in pod} == {2}
    assert all(one["resources"] == pod[-1]["resources"] for pod in pods for one in pod)


def test_testnet_pods_request_less_than_one_core_in_total(rendered: dict[str, list[Object]]) -> None:
    """On a two-core local cluster, the control plane requests most of the other core.

    The rollback's hook is left out, because it never runs beside the pods of `helm test`.
    """
    pods = [pod for name, pod in list_pods(rendered["testnet"]) if "rollback" not in name]
    requests = [pod["containers"][0]["resources"]["requests"]["cpu"] for pod in pods]
    assert sum(int(cpu.removesuffix("m")) if cpu.endswith("m") else 1000 * int(cpu) for cpu in requests) < 1000


@pytest.mark.parametrize("case", ["operator", "testnet", "website"])
def test_scheduling_values_reach_every_pod_and_keep_its_selector(case: str) -> None:
    values = CHART / "ci" / "scheduling.yaml"
    affinity = yaml.safe_load(values.read_text())["serviceDefaults"]["affinity"]
    objects = render(*CASES[case], values)
    pods = [one if one["kind"] == "Pod" else one.get("spec", {}).get("template") for one in objects]
    for pod in filter(None, pods):
        labels = pod["metadata"]["labels"]
        team = "scoring" if labels["app.kubernetes.io/component"] == "evaluator" else "staking"
        assert (labels["example.org/team"], labels["app.kubernetes.io/name"]) == (team, "zarathustra")
        assert (pod["spec"]["affinity"], pod["spec"]["priorityClassName"]) == (affinity, "operators")
    kafka = dict(list_pods(objects))["net-kafka"]["containers"][0]["resources"]
    assert (kafka["requests"]["memory"], kafka["limits"]["memory"]) == ("512Mi", "2Gi")


@pytest.mark.parametrize("name", ["net-gateway", "net-dropbox"])
def test_pod_requests_storage_for_unfinished_uploads(rendered: dict[str, list[Object]], name: str) -> None:
    requests = dict(list_pods(rendered["every-service"]))[name]["containers"][0]["resources"]["requests"]
    assert int(requests["ephemeral-storage"].removesuffix("Gi")) * 2**30 > spool.MAX_BYTES


def test_storage_request_never_exceeds_the_users_limit(tmp_path: Path) -> None:
    (values := tmp_path / "values.yaml").write_text("serviceDefaults: {resources: {limits: {ephemeral-storage: 2Gi}}}")
    gateway = dict(list_pods(render(OPERATOR, values)))["net-gateway"]["containers"][0]
    assert "ephemeral-storage" not in gateway["resources"]["requests"]


@pytest.mark.parametrize(
    "evaluator, expected",
    [("{}", "mine:1"), ("{repository: torch, tag: '2'}", "torch:2"), ("{tag: '2'}", "zarathustra-evaluator:2")],
)
def test_evaluator_uses_the_runtime_image_by_default(tmp_path: Path, evaluator: str, expected: str) -> None:
    values = tmp_path / "values.yaml"
    values.write_text(f"images: {{runtime: {{repository: mine, tag: '1'}}, evaluator: {evaluator}}}")
    assert dict(list_pods(render(OPERATOR, values)))["net-evaluator"]["containers"][0]["image"] == expected


def test_services_listen_on_ipv6_in_ipv6_only_pods(tmp_path: Path) -> None:
    values = tmp_path / "values.yaml"
    values.write_text('listen: "[::]"')
    pods = [pod for name, pod in list_pods(render(OPERATOR, values)) if "main" in name]
    given = [one["value"] for pod in pods for one in pod["containers"][0]["env"] if one["name"] == "HTTP_LISTEN"]
    assert {*given} == {"[::]:9100"}


def test_pod_environment_has_only_variables_that_its_service_reads(rendered: dict[str, list[Object]]) -> None:
    seen = set()
    for _, pod in list_pods(rendered["testnet"] + rendered["every-service"] + rendered["signer"]):
        service = pod["containers"][0]["name"]
        if service not in SERVICES:
            continue
        names = {variable["name"] for variable in pod["containers"][0]["env"]}
        assert names <= list_variables(SERVICES[service])
        seen.add(service)
    assert seen == set(SERVICES)


def test_termination_grace_period_is_longer_than_a_drain(rendered: dict[str, list[Object]]) -> None:
    pod = find(rendered["operator"], "StatefulSet", "net-validator-main")["spec"]["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] > DRAIN_SECONDS + SHUTDOWN_SECONDS + 10  # and time to start draining


def test_pods_are_not_restarted_while_brokers_are_down_at_startup(rendered: dict[str, list[Object]]) -> None:
    """A start attempt takes 10 s and the service then responds for 3 s, so four consecutive probes can fail."""
    probes = [pod["containers"][0].get("livenessProbe") for _, pod in list_pods(rendered["every-service"])]
    assert all(probe["failureThreshold"] >= 2 * 4 for probe in probes if probe)


def test_each_replica_of_a_stateful_service_has_its_own_volume(rendered: dict[str, list[Object]]) -> None:
    validators = find(rendered["replicas"], "StatefulSet", "net-validator-main")["spec"]
    assert (validators["replicas"], len(validators["volumeClaimTemplates"])) == (2, 1)
    scaled = find(rendered["replicas"], "HorizontalPodAutoscaler", "net-aggregator-main")["spec"]["scaleTargetRef"]
    assert "replicas" not in find(rendered["replicas"], scaled["kind"], scaled["name"])["spec"]


def test_stateful_sets_do_not_wait_for_a_broken_pod(rendered: dict[str, list[Object]]) -> None:
    """Otherwise `helm rollback` would not replace the broken pods of a failed upgrade."""
    sets = [each for objects in rendered.values() for each in objects if each["kind"] == "StatefulSet"]
    assert {each["spec"].get("podManagementPolicy") for each in sets} == {"Parallel"}


def test_gpu_deployment_stops_the_old_pod_before_starting_the_new_one(rendered: dict[str, list[Object]]) -> None:
    """Otherwise the new pod would stay pending forever on a node with only one GPU."""
    strategy = find(rendered["scheduling"], "Deployment", "net-evaluator")["spec"]["strategy"]["rollingUpdate"]
    assert strategy == {"maxSurge": 0, "maxUnavailable": 1}
    assert "strategy" not in find(rendered["operator"], "Deployment", "net-evaluator")["spec"]


def test_nodes_can_be_drained_while_services_wait_for_kafka(rendered: dict[str, list[Object]]) -> None:
    budgets = [each["spec"] for each in rendered["operator"] if each["kind"] == "PodDisruptionBudget"]
    assert {each["unhealthyPodEvictionPolicy"] for each in budgets} == {"AlwaysAllow"}


def test_portal_and_store_receive_traffic_while_not_ready(rendered: dict[str, list[Object]]) -> None:
    """A store with a full disk can still be read, and the portal can still serve its data while Kafka is down."""
    services = [each for each in rendered["every-service"] if each["kind"] == "Service"]
    asked = {each["metadata"]["name"] for each in services if each["spec"].get("publishNotReadyAddresses")}
    assert asked == {"net-portal", "net-store", "net-gateway"}
    native = {"traefik.ingress.kubernetes.io/service.nativelb": "true"}
    assert {each["metadata"]["name"] for each in services if each["metadata"].get("annotations") == native} == asked


def test_image_tag_of_an_operator_applies_only_to_its_services(rendered: dict[str, list[Object]]) -> None:
    images = {name: pod["containers"][0]["image"] for name, pod in list_pods(rendered["two-operators"])}
    tagged = {name for name, image in images.items() if image.endswith(":0.2.0")}
    assert tagged == {name for name in images if name.endswith("-second")}


def test_network_policy_denies_all_egress_from_the_evaluator(rendered: dict[str, list[Object]]) -> None:
    egress = find(rendered["operator"], "NetworkPolicy", "net-egress")["spec"]
    (excepted,) = egress["podSelector"]["matchExpressions"]
    assert (excepted["operator"], excepted["values"]) == ("NotIn", ["", "evaluator", "store"])
    assert "egress" not in find(rendered["operator"], "NetworkPolicy", "net-default")["spec"]


def test_queue_scaled_evaluator_discovers_and_reaches_only_its_replicas(rendered: dict[str, list[Object]]) -> None:
    objects = rendered["scale-by-queue"]
    service, policy = (find(objects, kind, "net-evaluator-peers")["spec"] for kind in ("Service", "NetworkPolicy"))
    (metric,) = find(objects, "HorizontalPodAutoscaler", "net-evaluator")["spec"]["metrics"]
    environment = dict(list_pods(objects))["net-evaluator"]["containers"][0]["env"]
    assert {"name": "PEERS", "value": "net-evaluator-peers:9100"} in environment
    assert (service["clusterIP"], service["selector"]["app.kubernetes.io/component"]) == ("None", "evaluator")
    assert policy["egress"][0]["to"] == [{"podSelector": {"matchLabels": service["selector"]}}]
    assert metric["external"]["metric"]["name"] == "zarathustra_evaluator_queued_rounds"
    assert not [one for one in rendered["operator"] if one["metadata"]["name"].endswith("-peers")]


def test_public_services_behind_an_ingress_use_the_forwarded_client_address(rendered: dict[str, list[Object]]) -> None:
    pods = dict(list_pods(rendered["every-service"]))
    for name in ("net-portal", "net-dropbox", "net-gateway"):
        assert {"name": "CLIENT_ADDRESS_HEADER", "value": "X-Forwarded-For"} in pods[name]["containers"][0]["env"]


def test_network_policy_admits_external_traffic_to_public_services(rendered: dict[str, list[Object]]) -> None:
    """A cloud load balancer is not a pod, so a namespace selector would not admit its traffic."""
    spec = find(rendered["closed-network"], "NetworkPolicy", "net-public")["spec"]
    assert spec["ingress"] == [{"ports": [{"port": 9100}]}]
    assert spec["podSelector"]["matchExpressions"][0]["values"] == ["portal", "dropbox", "relayer"]


def test_released_values_start_no_broker_store_or_gateway(tmp_path: Path) -> None:
    values = tmp_path / "values.yaml"
    values.write_text(RELEASED_VALUES)
    pods = dict(list_pods(render(values)))
    services = {"evaluator", "performer-main", "validator-main", "aggregator-main", "dropbox", "doctor-main", "test"}
    services.add("rollback-aggregator-main")
    assert {name.removeprefix("net-") for name in pods} == services
    assert not [one for one in pods["net-dropbox"]["containers"][0]["env"] if one["name"].startswith("KAFKA")]


def test_upload_service_stays_one_beside_a_gateway(rendered: dict[str, list[Object]]) -> None:
    """With OPERATORS, the port that its Ingress exposes would be a gateway's private one."""
    environment = dict(list_pods(rendered["every-service"]))["net-dropbox"]["containers"][0]["env"]
    assert "OPERATORS" not in {one["name"] for one in environment}


def test_gateway_has_no_key_and_only_its_public_port_is_open(rendered: dict[str, list[Object]]) -> None:
    pod = dict(list_pods(rendered["operator"]))["net-gateway"]
    assert "operator-main" not in yaml.safe_dump(pod)
    assert {"name": "PUBLIC_LISTEN", "value": "0.0.0.0:9108"} in pod["containers"][0]["env"]
    assert find(rendered["operator"], "NetworkPolicy", "net-gateway")["spec"]["ingress"] == [
        {"ports": [{"port": 9108}]}
    ]


@pytest.mark.parametrize("case", ["relayer", "testnet"])
def test_relayer_has_its_own_evaluator_and_cannot_reach_the_broker(
    rendered: dict[str, list[Object]], case: str
) -> None:
    pods = dict(list_pods(rendered[case]))
    address = {"name": "EVALUATOR_ADDRESS", "value": "tcp:net-relayer-evaluator:9100"}
    assert address in pods["net-relayer"]["containers"][0]["env"]
    assert pods["net-relayer-evaluator"]["containers"][0]["args"] == ["services.evaluator"]
    policies = [each["spec"] for each in rendered[case] if each["kind"] == "NetworkPolicy"]
    (rule,) = (rule for spec in policies for rule in spec.get("ingress", []) if {"port": 9092} in rule["ports"])
    (excepted,) = rule["from"][0]["podSelector"]["matchExpressions"]
    assert (excepted["operator"], "relayer" in excepted["values"]) == ("NotIn", True)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ("services: {gateway: {enabled: false}}", "kafka.enabled needs services.gateway.enabled"),
        ("gateway: {issuer: a, parentRefs: [{name: b}]}", "(?s)gateway.domain must be.*remove issuer"),
        ("website: {enabled: true, domain: 'https://a.org'}", "(?s)without https.*a certificate.*portal.enabled"),
        (
            "{settings: {OPERATORS: ''}, services: {gateway: {replicas: 2}}}",
            "(?s)needs the setting OPERATORS.*runs once",
        ),
    ],
)
def test_site_that_would_be_cut_off_is_rejected(values: str, expected: str, tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.yaml"
    wrong.write_text(values)
    with pytest.raises(HelmError, match=expected):
        render(OPERATOR, wrong)


def test_all_invalid_values_are_listed_in_one_error(tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.yaml"
    wrong.write_text("""
settings: {KAFKA_BOOTSTRAP: "kafka:9092", IPFS_API_URL: ""}
operators: {main: {settings: {WEBHOOK_URL: "http://example.org"}}}
services:
  scorer: {}
  evaluator: {settings: {SCORE_MINUTES: "5"}}
  store: {enabled: true, replicas: 2}
  performer: {replicas: 2, settings: {KAFKA_INSTANCE_ID: "performer"}}
""")
    with pytest.raises(HelmError) as refused:
        render(OPERATOR, wrong)
    for expected in (
        "services.scorer: there is no such service",
        "services.evaluator.settings: evaluator has no setting SCORE_MINUTES",
        "settings: no service has a setting KAFKA_BOOTSTRAP",
        "operators.main.settings: no service of an operator has a setting WEBHOOK_URL",
        "performer-main needs the setting IPFS_API_URL",
        "store has one disk and runs once",
        "performer-main has replicas, which would take the partitions from each other",
    ):
        assert expected in str(refused.value)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ("settings: {MIN_FEE: 10000000000000001}", "/settings/MIN_FEE"),
        ("replicas: 3", "'replicas' not allowed"),
        ("services: {performer: {autoscaling: {by: lag, max: 4}}}", "autoscaling"),
        ("services: {performer: {autoscaling: {by: queue, target: 1, max: 4}}}", "only the evaluator"),
    ],
)
def test_values_that_violate_the_schema_are_rejected(values: str, expected: str, tmp_path: Path) -> None:
    wrong = tmp_path / "wrong.yaml"
    wrong.write_text(values)
    with pytest.raises(HelmError, match=expected):
        render(OPERATOR, wrong)


@pytest.mark.parametrize("case", ["operator", "testnet", "website"])
def test_node_pool_places_every_pod_and_renames_the_immutable_jobs(
    rendered: dict[str, list[Object]], case: str, tmp_path: Path
) -> None:
    """Like Argo CD, this renders both versions as revision 1."""
    pool = {"nodeSelector": {"pool": "avs"}, "tolerations": [{"key": "avs"}]}
    (values := tmp_path / "values.yaml").write_text(json.dumps({"serviceDefaults": pool}))
    moved = render(*CASES[case], values)
    assert [name for name, pod in list_pods(moved) if {key: pod.get(key) for key in pool} != pool] == []
    old, new = ({one["metadata"]["name"] for one in each if one["kind"] == "Job"} for each in (rendered[case], moved))
    assert len(old) == len(new - old) > 0


def test_unchanged_values_render_the_same_objects(rendered: dict[str, list[Object]]) -> None:
    assert render(TESTNET) == rendered["testnet"]


@pytest.mark.parametrize("scaler", [{}, {"prometheus": "http://prometheus:9090"}], ids=["adapter", "keda"])
def test_services_scale_on_their_own_backlog_from_their_replicas(scaler: dict[str, str], tmp_path: Path) -> None:
    backlogs = {"performer": "followed_tasks", "evaluator": "queued_rounds", "aggregator": "lag_records"}
    scaled = {"replicas": 2, "autoscaling": {"by": "lag", "target": 20, "max": 4, **scaler}}
    (values := tmp_path / "values.yaml").write_text(json.dumps({"services": dict.fromkeys(backlogs, scaled)}))
    rules = yaml.safe_load((CHART / "monitoring" / "prometheus-adapter.yaml").read_text())["rules"]["external"]
    for spec in (one["spec"] for one in render(OPERATOR, values) if "scaleTargetRef" in one.get("spec", {})):
        if scaler:
            query = spec["triggers"][0]["metadata"]["query"]
        else:
            name = spec["metrics"][0]["external"]["metric"]["name"]
            (query,) = (rule["seriesQuery"] for rule in rules if name in str(rule))
        assert (gauge := backlogs.pop(spec["scaleTargetRef"]["name"].split("-")[1])) in query
        assert f"`{gauge}` (gauge" in (ROOT / "docs" / "reference" / "metrics.md").read_text()
        assert spec["minReplicaCount" if scaler else "minReplicas"] == 2
    assert not backlogs


def test_gateway_is_exposed_only_on_request_and_only_on_its_public_port(rendered: dict[str, list[Object]]) -> None:
    assert not {"Ingress", "HTTPRoute"} & {one["kind"] for one in rendered["operator"]}
    ingress = find(rendered["ingress"], "Ingress", "net-gateway")["spec"]
    assert ingress["tls"] == [{"hosts": ["gateway.example.org"], "secretName": "net-gateway-tls"}]
    (path,) = ingress["rules"][0]["http"]["paths"]
    assert path["backend"]["service"] == {"name": "net-gateway", "port": {"name": "public"}}
    route = find(rendered["http-route"], "HTTPRoute", "net-gateway")["spec"]
    assert (route["hostnames"], route["parentRefs"][0]["sectionName"]) == (["gateway.example.org"], "https")
    assert [(one["name"], one["port"]) for one in route["rules"][0]["backendRefs"]] == [("net-gateway", 9108)]


def test_packaged_chart_names_the_released_images(tmp_path: Path) -> None:
    package_chart(tmp_path, "registry.example.org/lab/avs")
    (package,) = tmp_path.glob("*.tgz")
    text = run_helm("template", package, f"--values={OPERATOR}", "--set=images.evaluator.tag=torch,kafka.enabled=false")
    pods = list_pods([one for one in yaml.load_all(text, yaml.CSafeLoader) if one])
    images = {one["image"] for _, pod in pods for one in list_containers(pod)}
    assert images == {f"registry.example.org/lab/avs:{VERSION}", "registry.example.org/lab/avs-evaluator:torch"}


def test_notes_warn_an_operator_of_a_misspelt_engine() -> None:
    engines = f"--set=engines={{{','.join(ENGINES)},float32_large}}"
    printed = run_helm("install", "net", CHART, "--dry-run=client", engines, f"--values={OPERATOR}")
    assert printed.count("`engines` has") == 1
    assert "`engines` has float32_large" in printed


def test_chart_version_matches_the_project_version() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (project.replace(".dev", "-dev"), project)


@pytest.mark.parametrize(
    ("service", "has_signer", "stands_by"),
    [("validator", False, True), ("validator", True, False), ("indexer", False, True), ("performer", False, False)],
)
def test_service_whose_replicas_only_stand_by_is_not_autoscaled(
    service: str, has_signer: bool, stands_by: bool
) -> None:
    files = (OPERATOR, CHART / "ci" / "signer.yaml") if has_signer else (OPERATOR,)
    scaled = f'--set-json=services.{service}.autoscaling={{"by": "cpu", "target": 80, "max": 4}}'
    options = (f"--set=services.{service}.enabled=true", *(f"--values={file}" for file in files))
    manifests, _, notes = run_helm("install", "net", CHART, "--dry-run=client", scaled, *options).partition("\nNOTES:")
    assert ("only stand by" in notes) == stands_by
    assert ("kind: HorizontalPodAutoscaler" in manifests) != stands_by
