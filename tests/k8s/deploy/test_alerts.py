"""Tests with promtool that each Prometheus alert fires when it should, and only then."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

import pytest

from deploy.monitoring.dashboards import SERVICES_DOWN, hourly
from tests.kit.alerts import ALERTS, ALERTS_FILE, FIRST_EVENTS, GONE, HISTORIES, JOB, Series, count

PROMTOOL = os.environ.get("PROMTOOL") or shutil.which("promtool")
STEPS = 88  # the sample at which alerts are evaluated

pytestmark = pytest.mark.skipif(PROMTOOL is None, reason="no promtool: install Prometheus, or set PROMTOOL")


def test_prometheus_accepts_the_whole_file() -> None:
    run_promtool("check", "rules", ALERTS_FILE)


def test_every_alert_fires_on_bad_metrics_and_stays_silent_on_good_ones(tmp_path: Path) -> None:
    evaluate(tmp_path, {alert: [(one.fires, True), (one.is_silent, False)] for alert, one in HISTORIES.items()})


@pytest.mark.parametrize("other", ['namespace="b", site="operator"', 'namespace="a", site="second"'])
def test_healthy_site_does_not_hide_the_alerts_of_another(tmp_path: Path, other: str) -> None:
    """Sites in two namespaces have the same pod names, and those in one namespace have different ones."""

    def place(series: Series, labels: str) -> Series:
        names = (name if "{" in name else f"{name}{{}}" for name in series)
        placed = [name.replace("{", f"{{{labels}, ").replace(", }", "}") for name in names]
        if "second" in labels:
            placed = [re.sub(r'instance="', 'instance="second-', name) for name in placed]
        return dict(zip(placed, series.values(), strict=True))

    cases = {name: HISTORIES[name] for name in ("VotesNotCounted mostly", "TasksStall", "RpcLate stopped")}
    both = {
        name: place(one.fires, 'namespace="a", site="operator"') | place(one.is_silent, other)
        for name, one in cases.items()
    }
    evaluate(tmp_path, {name: [(series, True)] for name, series in both.items()})


def test_alert_links_its_runbook(tmp_path: Path) -> None:
    (rule,) = (rule for rule in ALERTS if rule["alert"] == "VotingKeyInUse")
    (tmp_path / "link.rules").write_text(json.dumps({"groups": [{"name": "link", "rules": [rule]}]}))
    annotations = {
        "summary": "a stopped voting, because another process votes with its key",
        "runbook": "docs/guides/runbooks.md#votingkeyinuse",
        "runbook_url": "https://example.org/runbooks#votingkeyinuse",
    }
    expected = {"exp_labels": {"instance": "a", "severity": "critical"}, "exp_annotations": annotations}
    test = {
        "interval": "1m",
        "external_labels": {"runbooks": "https://example.org/runbooks"},
        "input_series": [{"series": 'zarathustra_validator_key_in_use{instance="a"}', "values": "1x5"}],
        "alert_rule_test": [{"eval_time": "5m", "alertname": rule["alert"], "exp_alerts": [expected]}],
    }
    (tmp_path / "link.test").write_text(json.dumps({"rule_files": ["link.rules"], "tests": [test]}))
    run_promtool("test", "rules", tmp_path / "link.test")


def test_alert_fires_on_the_first_event_of_its_kind(tmp_path: Path) -> None:
    evaluate(tmp_path, {alert: [(series, True)] for alert, series in FIRST_EVENTS.items()})


def test_alert_counts_events_across_a_restart_and_does_not_extrapolate(tmp_path: Path) -> None:
    stalls = 'zarathustra_aggregator_stalls_total{instance="a", reason="no_quorum"}'
    three_events, two_events = {stalls: "_x40 2x10 1x40"}, {stalls: "5x20 stale _x20 5x10 7x40"}
    evaluate(tmp_path, {"TasksStall": [(three_events, True), (two_events, False)]})


def test_service_down_alert_fires_when_a_service_leaves_discovery(tmp_path: Path) -> None:
    evaluate(tmp_path, {"ServiceDown": GONE})


def test_dashboard_counts_failing_and_vanished_services_as_down(tmp_path: Path) -> None:
    tests = []
    for series, is_down in (*GONE, (HISTORIES["ServiceDown"].fires, True)):
        samples = [{"labels": "{}", "value": 1 if is_down else 0}]
        check = {"expr": SERVICES_DOWN, "eval_time": f"{STEPS}m", "exp_samples": samples}
        tests.append(build_test("ServiceDown", series, "m", is_firing=is_down) | {"promql_expr_test": [check]})
    (tmp_path / "panel.test").write_text(json.dumps({"tests": tests}))
    run_promtool("test", "rules", tmp_path / "panel.test")


@pytest.mark.parametrize(
    ("pods", "events"),
    [
        pytest.param(["5x50 7x40"], 2, id="old pod"),
        pytest.param(["_x40 3x50"], 3, id="first events"),
        pytest.param(["_x40 3x10 4x5 stale", "_x60 1x30"], 5, id="replaced pod"),
        pytest.param(["_x40 3x10 1x40"], 4, id="restarted process"),
        pytest.param(["5x20 stale _x15 6x55"], 1, id="failed scrapes"),
    ],
)
def test_hourly_panel_counts_each_event_once(tmp_path, pods, events):
    (query,) = hourly("Events", "events_total", "type", "").queries.values()
    series = [{"series": f'events_total{{instance="{pod}"}}', "values": values} for pod, values in enumerate(pods)]
    check = {"expr": query, "eval_time": f"{STEPS}m", "exp_samples": [{"labels": "{}", "value": events}]}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    (tmp_path / "panel.test").write_text(json.dumps({"tests": [test]}))
    run_promtool("test", "rules", tmp_path / "panel.test")


def test_denylist_alert_covers_every_service_with_a_denylist(tmp_path: Path) -> None:
    names = [f"zarathustra_{service}_denylist_errors" for service in ("gateway", "notifier", "portal", "relayer")]
    evaluate(tmp_path, {"DenylistInvalid": [(count(name, JOB).fires, True) for name in names]})


def test_slash_is_reported_for_a_day_and_not_again_by_a_new_pod(tmp_path: Path) -> None:
    status, stake = (f'eigen_{name}{{service="v", instance="a"}}' for name in ("slashing_status", "registered_stakes"))
    old = {status: "0x9 1x80", stake: "32x9 28x80"}
    replaced = {status: "1x80", status.replace('"a"', '"b"'): "_x80 1x10"}
    cases = [(old, False), (replaced, False), (old | {stake: "32x9 28x70 25x10"}, True)]
    evaluate(tmp_path, {"Slashed": cases}, unit="h")


def evaluate(folder: Path, cases: Mapping[str, Iterable[tuple[Series, bool]]], *, unit: str = "m") -> None:
    """Test each alert in its own rule file, because promtool evaluates every rule in a file for every case."""
    for name, examples in cases.items():
        alert = name.split()[0]
        rules = [rule for rule in ALERTS if rule["alert"] == alert]
        assert rules
        (folder / f"{alert}.rules").write_text(json.dumps({"groups": [{"name": alert, "rules": rules}]}))
        tests = [build_test(alert, series, unit, is_firing=is_firing) for series, is_firing in examples]
        (folder / f"{name}.test").write_text(
            json.dumps({"rule_files": [f"{alert}.rules"], "evaluation_interval": f"1{unit}", "tests": tests})
        )
    run_promtool("test", "rules", *folder.glob("*.test"))


def run_promtool(*arguments: str | Path) -> None:
    done = subprocess.run([PROMTOOL, *arguments], capture_output=True, text=True, check=False)  # noqa: S603  # our own arguments
    assert done.returncode == 0, done.stdout + done.stderr


def build_test(alert: str, series: Series, unit: str, *, is_firing: bool) -> dict[str, object]:
    """Build a `promtool test rules` case. It only counts firing alerts, and ignores their annotations."""
    query = f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})'
    expected = [{"labels": "{}", "value": 1}] if is_firing else []
    return {
        "name": f"{alert} {'fires' if is_firing else 'is silent'}",
        "interval": f"1{unit}",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": f"{STEPS}{unit}", "exp_samples": expected}],
    }
