"""The alert drill: breaks one thing at a time in a real network, and expects Prometheus to name the cause."""

import json
import os
import shutil
from functools import partial
from pathlib import Path

import pytest

from deploy.monitoring.dashboards import OPERATOR
from deploy.monitoring.grafana import filter_namespace
from devnet.chaos.contributors import publish
from tests.kit.drill import faults
from tests.kit.drill.network import Drill, open_drill
from tests.kit.waiting import until
from zarathustra.telemetry.log import get_logger

PROMETHEUS = shutil.which("prometheus") or shutil.which("prometheus", path=os.environ.get("KUBERNETES_PROGRAMS"))

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PROMETHEUS, reason="install Prometheus")]

# Each alert, its fault, and whether `/v1/status` sees that fault within a round.
FAULTS = {
    "EvaluatorDown": (partial(faults.kill_service, "evaluator"), False),
    "StoreDown": (partial(faults.kill_service, "store"), True),
    "DiskFull": (faults.fill_disk, False),
    "KafkaDown": (faults.kill_broker, True),
    "RpcDown": (faults.stop_rpc, True),
    "RpcLate": (faults.delay_rpc, False),
    "OutOfGas": (faults.drain_gas, False),
    "GatewayUnreachable": (faults.block_inbound, False),
}
CAUSES = {*FAULTS, "Slashed"}
IDLE_SCRAPES = 20


async def test_each_fault_raises_the_alert_that_names_it_and_a_healthy_network_none(tmp_path: Path) -> None:
    async with open_drill(tmp_path, PROMETHEUS) as drill:
        await check_healthy(drill)
        for alert, (inject, is_public) in FAULTS.items():
            async with inject(drill):
                await wait_for_causes(drill, {alert})
                if is_public:
                    await wait_for_status(drill, 503)
                assert [(await drill.ask_portal(path))[0] for path in ("/livez", "/readyz", "/network")] == [200] * 3
            await wait_for_causes(drill, set())
            if is_public:
                await wait_for_status(drill, 200)
        await faults.slash(drill)
        await wait_for_causes(drill, {"Slashed"})


async def check_healthy(drill: Drill) -> None:
    """Check that no alert fires while the network is idle and then busy, and that the first dashboard has data."""
    await until(lambda: drill.prometheus.ask(f"count_over_time(up[1h]) >= {IDLE_SCRAPES}"))
    await publish(drill.devnet, 5)
    await wait_for_status(drill, 200)
    await until(lambda: drill.prometheus.ask("absent(ALERTS)"))  # not even a pending one
    assert await drill.list_alerts('last_over_time(ALERTS{alertstate="firing"}[1h])') == set()
    for query in (query for row in OPERATOR.rows.values() for panel in row for query in panel.queries.values()):
        as_in_grafana = filter_namespace(query).replace("$namespace", ".*").replace("$__rate_interval", "1m")
        await until(partial(drill.prometheus.ask, as_in_grafana))  # the votes may not have been scraped yet


async def wait_for_causes(drill: Drill, expected: set[str]) -> None:
    """Wait until exactly these causes are firing. Alerts about their consequences may fire too."""

    async def is_reached() -> bool:
        return await drill.list_alerts() & CAUSES == expected

    try:
        await until(is_reached)
    finally:
        get_logger().info("Alerts", expected=sorted(expected), firing=sorted(await drill.list_alerts()))


async def wait_for_status(drill: Drill, expected: int) -> None:
    async def is_reached() -> bool:
        return (await drill.ask_portal("/v1/status"))[0] == expected

    try:
        await until(is_reached)
    finally:
        checks = json.loads((await drill.ask_portal("/v1/status"))[1])["checks"]
        get_logger().info("Status", expected=expected, problems=[one for one in checks if one["state"] != "ok"])
