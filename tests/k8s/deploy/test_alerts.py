"""Tests with promtool that each Prometheus alert fires when it should, and only then."""

import os
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

import pytest
import yaml

from tests.kit.alerts import FIRST_EVENTS, GONE, HISTORIES, Series
from tests.kit.helm import CHART

ALERTS = CHART / "monitoring" / "alerts.yaml"
PROMTOOL = os.environ.get("PROMTOOL") or shutil.which("promtool")
MINUTES = 88  # the time at which alerts are evaluated


def test_every_alert_fires_on_bad_metrics_and_stays_silent_on_good_ones(tmp_path: Path) -> None:
    evaluate(
        tmp_path,
        (
            build_test(alert, series, is_firing=is_firing)
            for alert, history in HISTORIES.items()
            for series, is_firing in ((history.fires, True), (history.is_silent, False))
        ),
    )


def test_alert_fires_on_the_first_event_of_its_kind(tmp_path: Path) -> None:
    evaluate(tmp_path, (build_test(alert, series, is_firing=True) for alert, series in FIRST_EVENTS.items()))


def test_service_down_alert_fires_when_a_service_leaves_discovery(tmp_path: Path) -> None:
    evaluate(tmp_path, (build_test("ServiceDown", series, is_firing=is_firing) for series, is_firing in GONE))


def evaluate(tmp_path: Path, tests: Iterable[dict[str, object]]) -> None:
    """Run the cases with `promtool test rules`. Skips the test if promtool is not installed."""
    if PROMTOOL is None:
        pytest.skip("no promtool: install Prometheus, or name the program in PROMTOOL")
    file = tmp_path / "alerts.test.yaml"
    file.write_text(yaml.safe_dump({"rule_files": [str(ALERTS)], "evaluation_interval": "1m", "tests": [*tests]}))
    done = subprocess.run([PROMTOOL, "test", "rules", file], capture_output=True, text=True, check=False)  # noqa: S603  # our own arguments
    assert done.returncode == 0, done.stdout + done.stderr


def build_test(alert: str, series: Series, *, is_firing: bool) -> dict[str, object]:
    """Build a `promtool test rules` case. It only counts firing alerts, and ignores their annotations."""
    query = f'count(ALERTS{{alertname="{alert}", alertstate="firing"}})'
    expected = [{"labels": "{}", "value": 1}] if is_firing else []
    return {
        "name": f"{alert} {'fires' if is_firing else 'is silent'}",
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": f"{MINUTES}m", "exp_samples": expected}],
    }
