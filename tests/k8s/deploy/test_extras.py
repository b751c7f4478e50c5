"""Tests of the values that fit the chart into a cluster, of its use as a subchart, and of upgrades and rollbacks."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.kit.chain.deployment import build_record
from tests.kit.helm import (
    CHART,
    OPERATOR,
    TESTNET,
    WEBSITE,
    HelmError,
    Object,
    find,
    list_containers,
    list_pods,
    render,
    run_helm,
)
from tests.kit.paths import ROOT
from tests.kit.released_code import LAST_RELEASE, extract_paths, has_commit
from zarathustra.chain.deployments.deployment import dump_record

EXTRAS, RELAYER = (CHART / "ci" / f"{name}.yaml" for name in ("extras", "relayer"))
TRUSTED = ("performer-main", "validator-main", "aggregator-main", "gateway", "relayer")


@pytest.fixture(scope="module")
def objects() -> list[Object]:
    return render(OPERATOR, RELAYER, EXTRAS)


@pytest.fixture
def render_with(tmp_path):
    def render_text(text, *files):
        (values := tmp_path / "values.yaml").write_text(text)
        return render(*(files or [OPERATOR]), values)

    return render_text


def render_chart(chart: Path, *files: Path) -> list[Object]:
    text = run_helm("template", "net", chart, *(f"--values={file}" for file in files))
    return [one for one in yaml.load_all(text, yaml.CSafeLoader) if one]


def get_variables(pod: Object) -> dict[str, str | None]:
    return {one["name"]: one.get("value") for one in pod["containers"][0]["env"]}


@pytest.mark.parametrize("name", [*TRUSTED, "doctor-main"])
def test_service_gets_the_extras_and_the_private_authority(objects, name):
    shared = yaml.safe_load(EXTRAS.read_text())["serviceDefaults"]
    pod = dict(list_pods(objects))[f"net-{name}"]
    main, *sidecars = pod["containers"]
    assert (main["env"][-1:], main["envFrom"]) == (shared["extraEnv"], shared["extraEnvFrom"])
    assert (pod["volumes"][-1:], main["volumeMounts"][-1:]) == (shared["extraVolumes"], shared["extraVolumeMounts"])
    assert [one["name"] for one in pod["initContainers"]] == ["files", "prepare"]
    assert sidecars == ([] if name == "doctor-main" else shared["extraContainers"])
    assert (pod["serviceAccountName"], pod["automountServiceAccountToken"]) == ("net-services", True)
    assert get_variables(pod)["SSL_CERT_FILE"] == "/run/zarathustra/SSL_CERT_FILE"
    (sources,) = (volume["projected"]["sources"] for volume in pod["volumes"] if "projected" in volume)
    assert {"configMap": {"name": "company-ca", "items": [{"key": "ca.crt", "path": "SSL_CERT_FILE"}]}} in sources


def test_evaluators_inherit_nothing_but_the_registry(objects, render_with):
    plain = dict(list_pods(render_with("global: {imageRegistry: mirror.example.org}", OPERATOR, RELAYER)))
    for name in ("net-evaluator", "net-relayer-evaluator"):
        pod = dict(list_pods(objects))[name]
        assert pod == plain[name] | {"imagePullSecrets": [{"name": "mirror"}]}
        assert not pod["automountServiceAccountToken"]


def test_own_values_replace_the_shared_ones(render_with):
    own = "{extraEnv: [{name: TZ, value: UTC}], extraContainers: [], serviceAccount: {create: true}}"
    objects = render_with(f"services: {{evaluator: {own}, gateway: {own}}}", OPERATOR, EXTRAS)
    for name in ("net-evaluator", "net-gateway"):
        pod = dict(list_pods(objects))[name]
        assert get_variables(pod).keys() & {"TZ", "OTEL_EXPORTER_OTLP_HEADERS"} == {"TZ"}
        assert (len(pod["containers"]), pod["serviceAccountName"], pod["automountServiceAccountToken"]) == (
            1,
            name,
            False,
        )
        assert "annotations" not in find(objects, "ServiceAccount", name)["metadata"]


def test_annotations_reach_their_objects(objects):
    annotations = {
        kind: find(objects, kind, "net-store")["metadata"]["annotations"] for kind in ("StatefulSet", "Service")
    }
    assert annotations["StatefulSet"] == {"reloader.stakater.com/auto": "true"}
    assert annotations["Service"].keys() == {"example.org/owner", "traefik.ingress.kubernetes.io/service.nativelb"}
    assert find(objects, "ServiceAccount", "net-services")["metadata"]["annotations"] == {
        "example.org/role": "operator"
    }


def test_own_pod_annotations_are_merged_into_the_shared_ones(render_with):
    shared, own = "{podAnnotations: {team: ml, inject: 'true'}}", "{podAnnotations: {inject: 'false'}}"
    objects = render_with(f"serviceDefaults: {shared}\nservices: {{evaluator: {own}}}")
    pod = find(objects, "Deployment", "net-evaluator")["spec"]["template"]
    assert pod["metadata"]["annotations"] == {"team": "ml", "inject": "false"}


def test_kafka_has_only_its_own_extras(objects):
    pod = dict(list_pods(objects))["net-kafka"]
    heaps = [one["value"] for one in pod["containers"][0]["env"] if one["name"] == "KAFKA_HEAP_OPTS"]
    assert (heaps, pod["serviceAccountName"], pod["automountServiceAccountToken"]) == (
        ["-Xmx768m"],
        "net-services",
        False,
    )
    assert "company" not in json.dumps(pod)


def test_each_disk_has_its_own_class_or_claim(objects, render_with):
    sets = {one["metadata"]["name"]: one["spec"] for one in objects if one["kind"] == "StatefulSet"}
    disks = {name: claim["spec"] for name, spec in sets.items() for claim in spec.get("volumeClaimTemplates", [])}
    classes = {name: disk.get("storageClassName") for name, disk in disks.items()}
    assert classes == {"net-kafka": "fast", "net-store": "large", "net-aggregator-main": None, "net-relayer": None}
    assert disks["net-store"]["resources"]["requests"]["storage"] == "100G"
    testnet = render_with("{kafka: {existingClaim: log}, testnet: {chain: {existingClaim: blocks}}}", TESTNET)
    pods = {"votes": (objects, "net-validator-main"), "log": (testnet, "net-kafka"), "blocks": (testnet, "net-chain")}
    for claim, (rendered, name) in pods.items():
        volumes = dict(list_pods(rendered))[name]["volumes"]
        assert [one["persistentVolumeClaim"] for one in volumes if "persistentVolumeClaim" in one] == [
            {"claimName": claim}
        ]
    assert "volumeClaimTemplates" not in find(testnet, "StatefulSet", "net-kafka")["spec"]
    assert "PersistentVolumeClaim" not in {one["kind"] for one in testnet}


def test_claim_is_replaced_only_in_maintenance(objects, tmp_path):
    """`helm template` has no cluster, so a file answers the lookup. The suite `chart-operator` uses a real one."""
    chart = shutil.copytree(CHART, tmp_path / "chart")
    (chart / "net-validator-main").write_text(json.dumps(find(objects, "StatefulSet", "net-validator-main")))
    checks, lookup = chart / "templates" / "_check.tpl", 'lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name'
    checks.write_text(checks.read_text().replace(lookup, ".root.Files.Get $name | fromJson"))

    def upgrade(*values):
        options = (f"--set=services.validator.{value}" for value in values)
        return run_helm("template", "net", chart, f"--values={OPERATOR}", *options)

    assert "claimName: votes" in upgrade("disk.existingClaim=votes")
    assert "claimName: empty" in upgrade("disk.existingClaim=empty", "maintenance=true")
    with pytest.raises(HelmError, match="validator-main would leave its data on the claim votes"):
        upgrade("disk.existingClaim=empty")


@pytest.mark.parametrize("files", [(TESTNET,), WEBSITE], ids=["testnet", "website"])
def test_global_registry_replaces_that_of_every_image(render_with, files):
    values = "{global: {imageRegistry: 'mirror:5000/'}, images: {runtime: {repository: old.example.org/lab/avs}}}"
    images = {one["image"] for _, pod in list_pods(render_with(values, *files)) for one in list_containers(pod)}
    third = "foundry-rs/foundry" if TESTNET in files else "caddy"
    assert {image.rpartition(":")[0] for image in images} == {
        f"mirror:5000/{name}" for name in ("lab/avs", "apache/kafka", third)
    }


def test_unsafe_extras_are_listed_in_one_error(render_with):
    values = """
serviceDefaults: {serviceAccount: {name: site}}
operators: {second: {existingSecret: second}}
services:
  evaluator:
    extraEnv: [{name: A, valueFrom: {secretKeyRef: {name: a, key: b}}}, {name: ALLOW_NO_LANDLOCK, value: "true"}]
    extraVolumes: [{name: a, projected: {sources: [{serviceAccountToken: {path: a}}, {secret: {name: a}}]}}]
    extraContainers: [{name: a, envFrom: [{secretRef: {name: a}}]}]
    serviceAccount: {name: site}
  relayer-evaluator: {serviceAccount: {create: true, automountServiceAccountToken: true}}
  performer: {extraEnv: [{name: ETH_RPC_URLS, value: a}], disk: {storageClassName: fast}}
  validator: {disk: {existingClaim: votes}}
  aggregator: {replicas: 2, disk: {existingClaim: table}}
"""
    with pytest.raises(HelmError) as refused:
        render_with(values, OPERATOR, RELAYER)
    for expected in (
        *(
            f'must get no secret: remove "{key}"'
            for key in ("secretKeyRef", "serviceAccountToken", "secret", "secretRef")
        ),
        "- evaluator runs untrusted code: its serviceAccount",
        "- relayer-evaluator runs untrusted code: its serviceAccount",
        "evaluator has ALLOW_NO_LANDLOCK",
        "performer-main has ETH_RPC_URLS in extraEnv",
        "performer-main has a disk without a size",
        "validator-second would share the claim votes",
        "aggregator-main would share the claim table",
    ):
        assert expected in str(refused.value)


def test_pod_in_maintenance_has_its_disk_and_keys_but_runs_no_service(render_with):
    running = dict(list_pods(render(OPERATOR)))["net-validator-main"]
    waiting = dict(list_pods(render_with("services: {validator: {maintenance: true}}")))["net-validator-main"]
    assert "sleep" in waiting["containers"][0].pop("command")[-1]
    for field in ("args", "startupProbe", "livenessProbe", "readinessProbe"):
        del running["containers"][0][field]
    assert waiting == running


def test_parent_chart_has_two_aliases_and_disables_a_third(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts" / "zarathustra")
    aliases = ("first", "second", "third")
    dependencies = [
        {"name": "zarathustra", "version": ">=0.0.0-0", "alias": one, "condition": f"{one}.enabled"} for one in aliases
    ]
    chart = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": dependencies}
    (tmp_path / "Chart.yaml").write_text(json.dumps(chart))
    site = yaml.safe_load(OPERATOR.read_text())
    values = {"first": site, "second": site | {"fullnameOverride": "other"}, "third": {"enabled": False}}
    (tmp_path / "values.yaml").write_text(
        json.dumps(values | {"global": {"imageRegistry": "mirror", "team": "staking"}})
    )

    objects = render_chart(tmp_path)

    for alias, release in (("first", "net"), ("second", "other")):
        own = [one for one in objects if one["metadata"]["name"].startswith(f"{release}-")]
        alone = run_helm("template", release, CHART, f"--values={OPERATOR}", "--set=global.imageRegistry=mirror")
        expected = yaml.load_all(alone.replace("chart: zarathustra-", f"chart: {alias}-"), yaml.CSafeLoader)
        assert sorted(map(json.dumps, own)) == sorted(map(json.dumps, filter(None, expected)))
    assert {one["metadata"]["name"].partition("-")[0] for one in objects} == {"net", "other"}


def test_every_template_applies_the_fullname_first():
    templates = [file for file in (CHART / "templates").rglob("*") if file.suffix in (".yaml", ".txt")]
    assert {file.read_text().partition("\n")[0] for file in templates} == {
        '{{- include "zarathustra.applyFullname" . -}}'
    }


def test_disabled_chart_without_a_condition_is_rejected(render_with):
    with pytest.raises(HelmError, match=r"condition: zarathustra\.enabled"):
        render_with("enabled: false")


@pytest.mark.skipif(not has_commit(LAST_RELEASE), reason="this checkout lacks the last release")
def test_values_reused_from_the_last_release_change_no_immutable_field(tmp_path):
    """`--reuse-values` renders today's templates with the installed release's `values.yaml`."""

    def list_immutable(objects):
        fields = ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates", "resources")
        kept = [one for one in objects if one["kind"] in ("StatefulSet", "Deployment", "PersistentVolumeClaim")]
        return {one["metadata"]["name"]: [one["spec"].get(field) for field in fields] for one in kept}

    released = extract_paths(LAST_RELEASE, tmp_path, "deploy/k8s") / CHART.relative_to(ROOT)
    reused = shutil.copytree(CHART, tmp_path / "reused")
    shutil.copy(released / "values.yaml", reused)
    for names in (["values-testnet.yaml"], ["values-operator.yaml", "ci/scheduling.yaml", "ci/monitoring.yaml"]):
        before, after = (render_chart(chart, *(released / name for name in names)) for chart in (released, reused))
        assert list_immutable(after) == list_immutable(before)
        assert {pod["securityContext"]["fsGroupChangePolicy"] for _, pod in list_pods(after)} == {"OnRootMismatch"}


def test_rollback_is_refused_if_an_image_cannot_read_the_deployment(render_with, tmp_path):
    objects = render_with("operators: {'2': {tag: older}}", TESTNET)
    hooks = [one for one in objects if one["metadata"].get("annotations", {}).get("helm.sh/hook") == "pre-rollback"]
    newer, older = (hook["spec"]["containers"][0] for hook in hooks)
    assert older["image"] == "zarathustra:older" != newer["image"]

    def run_hook(deployment):
        (file := tmp_path / "deployment.json").write_text(json.dumps(deployment))
        command = [sys.executable, *older["command"][1:], *older["args"]]
        return subprocess.run(  # noqa: S603  # our own arguments
            command, env={"DEPLOYMENT_FILE": file}, cwd=ROOT, capture_output=True, text=True, check=False
        )

    deployment = json.loads(dump_record(build_record()))
    assert run_hook(deployment).returncode == 0
    refused = run_hook(deployment | {"format": "deployment/99"})
    assert refused.returncode == 1
    assert refused.stderr.startswith("The rollback is refused, because zarathustra:older would not start")


def test_notes_warn_of_a_rollback_past_an_added_market():
    printed = run_helm(
        "install", "net", CHART, "--dry-run=client", f"--values={TESTNET}", "--set=testnet.addMarket=0.9.0"
    )
    assert "Never roll back to a release before 0.9.0" in printed


def test_alerts_get_the_site_and_a_link_to_their_runbook(render_with):
    url = "https://git.example.org/avs/runbooks.md"
    objects = render_with(
        f"monitoring: {{prometheusRule: {{runbooksUrl: '{url}'}}}}", OPERATOR, CHART / "ci" / "monitoring.yaml"
    )
    (endpoint,) = find(objects, "ServiceMonitor", "net-monitoring")["spec"]["endpoints"]
    assert {"action": "replace", "replacement": "net", "targetLabel": "site"} in endpoint["relabelings"]
    groups = find(objects, "PrometheusRule", "net-monitoring")["spec"]["groups"]
    for rule in (rule for group in groups for rule in group["rules"]):
        assert (
            rule["annotations"]["runbook_url"]
            == f"{{{{ with `{url}` }}}}{{{{ . }}}}#{rule['alert'].lower()}{{{{ end }}}}"
        )
