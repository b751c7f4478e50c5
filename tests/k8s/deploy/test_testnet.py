"""Tests of the rendered test network: its operators, its network file and its monitoring."""

import pytest
import yaml

from devnet.testnet import PUBLIC_NETWORK
from tests.kit.helm import TESTNET, HelmError, find, list_pods, render
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.core.ssrf import PRIVATE_RANGES
from zarathustra.formats.engines import ENGINES
from zarathustra.formats.versions import KNOWN_FORMATS


@pytest.fixture
def render_with(tmp_path):
    def render_text(text):
        (values := tmp_path / "values.yaml").write_text(text)
        return render(TESTNET, values)

    return render_text


def select_pods(objects, container):
    return [pod for _, pod in list_pods(objects) if pod["containers"][0]["name"] == container]


def get_settings(objects, service):
    return {
        variable["name"]: variable.get("value") for variable in select_pods(objects, service)[0]["containers"][0]["env"]
    }


def get_founding_options(objects):
    (pod,) = select_pods(objects, "founding")
    return dict(option.split("=", 1) for option in pod["containers"][0]["args"][1:])


def list_sources(pod, kind):
    (sources,) = (volume["projected"]["sources"] for volume in pod["volumes"] if "projected" in volume)
    return [source[kind] for source in sources if kind in source]


def test_added_market_makes_every_service_wait_for_the_new_deployment(render_with):
    assert "--add-market" not in get_founding_options(render(TESTNET))
    objects = render_with(f"testnet: {{addMarket: {NEWEST.name}}}")
    options = get_founding_options(objects)
    written = f"net-{options['--network-config']}-{options['--add-market']}"
    for service in ("performer", "validator", "aggregator", "gateway", "indexer", "notifier", "portal", "relayer"):
        assert {source["name"] for source in list_sources(select_pods(objects, service)[0], "configMap")} == {written}
    (role,) = (one for one in objects if (one["kind"], one["metadata"]["name"]) == ("Role", "net-founding"))
    assert role["rules"][-1]["resourceNames"] == ["net-administrator", *(f"net-operator-{one}" for one in (1, 2, 3))]
    with pytest.raises(HelmError, match="addMarket"):
        render_with("testnet: {addMarket: true}")


@pytest.mark.parametrize(
    ("count", "entries"), [(1, ""), (2, ""), (5, ""), (4, "fourth: {existingSecret: net-operator-4}")]
)
def test_every_registered_operator_runs_once(render_with, count, entries):
    objects = render_with(f"testnet: {{operators: {count}}}\noperators: {{{entries}}}")
    assert get_founding_options(objects)["--operators"] == str(count)
    for service in ("performer", "validator", "aggregator", "doctor"):
        secrets = [list_sources(pod, "secret")[0]["name"] for pod in select_pods(objects, service)]
        assert sorted(secrets) == [f"net-operator-{number}" for number in range(1, count + 1)]


@pytest.mark.parametrize(
    ("entries", "expected"),
    [
        ("'4': {existingSecret: net-operator-4}", "nothing writes the Secret net-operator-4"),
        ("'1': {existingSecret: mine}, '2': {existingSecret: yours}", "a quorum needs .* only 1 would run"),
    ],
)
def test_operators_that_could_not_work_are_rejected(render_with, entries, expected):
    with pytest.raises(HelmError, match=expected):
        render_with(f"operators: {{{entries}}}")


def test_misspelt_engine_is_rejected_with_the_names_of_all_engines(render_with):
    with pytest.raises(HelmError, match=f"float32_large is not one of {', '.join(ENGINES)}"):
        render_with("engines: [float32, float32_large]")


@pytest.mark.parametrize(
    ("setting", "expected"),
    [("", KNOWN_FORMATS), ("FORMATS: float32", ["float32"])],
    ids=["default", "chosen"],
)
def test_network_announces_the_formats_that_it_enables(render_with, setting, expected):
    objects = render_with(f"services: {{performer: {{settings: {{{setting}}}}}}}")
    enabled = get_settings(objects, "performer")["FORMATS"]
    assert set(enabled.split(",")) == set(expected)
    assert get_founding_options(objects)["--formats"] == enabled


def test_large_engine_is_announced_and_enabled_by_one_value(render_with):
    objects = render_with("engines: [float32, exact, float32-large]")
    assert get_founding_options(objects)["--engines"] == "float32,exact,float32-large"
    assert get_settings(objects, "evaluator")["LARGE"] == "true"
    assert "LARGE" not in get_settings(render_with("{}"), "evaluator")


def test_base_is_announced_and_held_by_one_setting(render_with):
    name = f"acme/tiny@{'c' * 40}"
    objects = render_with(f"settings: {{BASES: {name}}}")
    assert get_founding_options(objects)["--bases"] == get_settings(objects, "evaluator")["BASES"] == name


def test_portal_waits_for_the_network_file_of_its_own_revision(render_with):
    names = set()
    for objects in map(render_with, ("{}", "settings: {FORMATS: float32}", "engines: [exact]")):
        names.add(name := f"net-{get_founding_options(objects)['--network-config']}")
        source = {"name": name, "items": [{"key": PUBLIC_NETWORK, "path": "NETWORK_FILE"}]}
        assert source in list_sources(*select_pods(objects, "portal"), "configMap")
    assert len(names) == 3


@pytest.mark.parametrize(
    ("values", "absent"),
    [
        ("settings: {PUBLIC_RPC_URLS: 'http://127.0.0.1:18545'}", "NETWORK_FILE"),
        ("services: {relayer: {enabled: false}}", "RELAYER_URLS"),
    ],
)
def test_portal_gets_no_setting_that_contradicts_the_values(render_with, values, absent):
    assert absent not in get_settings(render_with(values), "portal")


def test_gateways_may_be_in_any_private_range():
    assert yaml.safe_load(TESTNET.read_text())["settings"]["PEER_NETWORKS"] == PRIVATE_RANGES


def test_prometheus_can_scrape_the_chain_and_names_targets_by_pod(render_with):
    objects = render_with("monitoring: {serviceMonitor: {enabled: true}}")
    (port,) = find(objects, "Service", "net-chain")["spec"]["ports"]
    endpoints = find(objects, "ServiceMonitor", "net-monitoring")["spec"]["endpoints"]
    assert {endpoint["port"] for endpoint in endpoints} == {"http", port["name"]}
    assert {endpoint["relabelings"][0]["targetLabel"] for endpoint in endpoints} == {"instance"}
    assert {"port": port["port"]} in find(objects, "NetworkPolicy", "net-default")["spec"]["ingress"][-1]["ports"]
