"""Tests that dashboards and alerts refer only to metrics, labels and runbooks that exist."""

import re
from collections.abc import Iterator
from functools import cache
from typing import Any, get_args

import pytest

from deploy.monitoring.dashboards import DASHBOARDS
from deploy.monitoring.grafana import filter_namespace
from tests.kit.alerts import ALERTS, HISTORIES
from tests.kit.paths import ROOT
from tools.documents import read_sources
from tools.pages.metrics import find_metrics
from tools.pages.settings import SERVICES
from zarathustra.core import events
from zarathustra.telemetry.metrics import build_full_name

OF_HISTOGRAMS = ("_bucket", "_count", "_sum")
OF_EVERY_SERVICE = {  # exported by the client library or by Prometheus
    "process_start_time_seconds", "process_resident_memory_bytes", "process_cpu_seconds_total", "up",
}  # fmt: skip


def list_expressions() -> Iterator[str]:
    yield from (alert["expr"] for alert in ALERTS)
    for board in DASHBOARDS:
        for panels in board.rows.values():
            yield from (query for panel in panels for query in panel.queries.values())


@cache
def list_metrics() -> frozenset[str]:
    """Return the names of all Prometheus series that the services export."""
    by_service = find_metrics(read_sources(ROOT), SERVICES)
    declared = [(build_full_name(service, one.name), one.kind) for service in SERVICES for one in by_service[service]]
    series = {name for name, kind in declared if kind != "histogram"}
    return frozenset(series | {name + end for name, kind in declared if kind == "histogram" for end in OF_HISTOGRAMS})


@pytest.mark.parametrize("expression", [*dict.fromkeys(list_expressions())])
def test_every_metric_in_an_expression_exists(expression: str) -> None:
    patterns = re.findall(r'__name__=~"([^"]+)"', expression)
    names = re.findall(r"\b(?:zarathustra|eigen|process)_\w+|\bup\b", re.sub(r'"[^"]*"', "", expression))
    assert patterns or names
    assert {*names} <= list_metrics() | OF_EVERY_SERVICE
    assert [one for one in patterns if not any(re.fullmatch(one, metric) for metric in list_metrics())] == []


def test_every_record_type_in_an_expression_is_an_event() -> None:
    facts = [fact.__name__ for fact in get_args(events.Fact)]
    choices = [
        one for text in list_expressions() for types in re.findall(r'type=~"([^"]+)"', text) for one in types.split("|")
    ]
    assert choices
    assert [one for one in choices if not any(re.fullmatch(one, fact) for fact in facts)] == []


@pytest.mark.parametrize("alert", ALERTS, ids=lambda alert: str(alert["alert"]))
def test_every_alert_has_a_duration_a_severity_and_a_remedy(alert: dict[str, Any]) -> None:
    page, _, anchor = alert["annotations"]["runbook"].partition("#")
    headings = re.findall(r"^### (\w+)$", (ROOT / page).read_text(encoding="utf-8"), re.MULTILINE)
    assert alert["for"]
    assert alert["labels"]["severity"] in {"critical", "warning"}
    assert alert["annotations"]["summary"]
    assert anchor == alert["alert"].lower()
    assert alert["alert"] in headings
    assert alert["annotations"]["runbook_url"] == "{{ with $externalLabels.runbooks }}{{ . }}#" + anchor + "{{ end }}"


def test_no_alert_groups_or_matches_the_series_of_two_sites() -> None:
    clauses = [(alert["alert"], one) for alert in ALERTS for one in re.findall(r"\b(?:by|on) \((.*?)\)", alert["expr"])]
    assert clauses
    assert [one for one in clauses if not re.match(r"namespace, (site|service|instance)\b", one[1])] == []


def test_every_alert_has_test_scenarios() -> None:
    assert sorted(alert["alert"] for alert in ALERTS) == sorted({case.split()[0] for case in HISTORIES})


def test_every_panel_has_a_unit_and_a_description() -> None:
    panels = [panel for board in DASHBOARDS for row in board.rows.values() for panel in row]
    assert len(DASHBOARDS) == 7
    assert [panel.title for panel in panels if not (panel.unit and panel.description.endswith("."))] == []


def test_namespace_filter_is_added_to_every_kind_of_selector() -> None:
    query = 'sum by (a) (up{job="zarathustra"}) / rate(eigen_x[1h]) or {__name__=~"zarathustra_.+_ready"}'
    assert filter_namespace(query).replace('namespace=~"$namespace"', "N") == (
        'sum by (a) (up{N, job="zarathustra"}) / rate(eigen_x{N}[1h]) or {N, __name__=~"zarathustra_.+_ready"}'
    )
