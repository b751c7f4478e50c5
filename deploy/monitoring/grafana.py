"""Converts our minimal dashboard definitions to Grafana's JSON."""

import itertools
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from grafana_foundation_sdk.builders import dashboard, prometheus, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models.dashboard import DataSourceRef, VariableRefresh

SOURCE = DataSourceRef(type_val="prometheus", uid="${datasource}")  # chosen in the dashboard
NAMESPACE = 'namespace=~"$namespace"'
SELECTOR = re.compile(r'"[^"]*"|(?P<name>\b(?:zarathustra|eigen|process)_\w+\b(?!\{))|(?P<brace>\{)')
WIDTH, HEIGHT = 8, 8  # of a panel: three in a row of 24


@dataclass(frozen=True)
class Panel:
    """A time series panel.

    `unit` is a Grafana unit, and `queries` maps legends, which may use `{{label}}`, to PromQL.
    """

    title: str
    description: str
    queries: Mapping[str, str]
    unit: str = "short"


@dataclass(frozen=True)
class Dashboard:
    """A dashboard: its rows of panels by title. `name` is its file name and uid, which links depend on."""

    name: str
    title: str
    rows: Mapping[str, Sequence[Panel]]


def to_json(board: Dashboard) -> str:
    """Render a dashboard as JSON that Grafana can import."""
    builder = (
        dashboard.Dashboard(f"Zarathustra / {board.title}")
        .uid(f"zarathustra-{board.name}")
        .tags(["zarathustra"])
        .time("now-6h", "now")
        .refresh("30s")
        .readonly()
        .with_variable(dashboard.DatasourceVariable("datasource").type("prometheus").label("Data source"))
        .with_variable(
            dashboard.QueryVariable("namespace")
            .label("Namespace")
            .datasource(SOURCE)
            .query('label_values(up{job="zarathustra"}, namespace)')
            .refresh(VariableRefresh.ON_DASHBOARD_LOAD)
            .include_all(True)
            .all_value(".*")  # also matches Compose, which has no namespaces
        )
    )
    ids = itertools.count(1)
    for title, panels in board.rows.items():
        builder = builder.with_row(dashboard.Row(title).id(next(ids)))
        for panel in panels:
            builder = builder.with_panel(_build_panel(panel).id(next(ids)))
    return JSONEncoder(sort_keys=True, indent=1).encode(builder.build()) + "\n"


def _build_panel(panel: Panel) -> timeseries.Panel:
    builder = timeseries.Panel().title(panel.title).description(panel.description).unit(panel.unit).datasource(SOURCE)
    for number, (legend, query) in enumerate(panel.queries.items()):
        target = (
            prometheus.Dataquery().expr(filter_namespace(query)).legend_format(legend).ref_id(chr(ord("A") + number))
        )
        builder = builder.with_target(target)
    return builder.span(WIDTH).height(HEIGHT)


def filter_namespace(query: str) -> str:
    """Restrict every selector in a query to the namespace that is chosen in the dashboard."""

    def restrict(match: re.Match[str]) -> str:
        if match["name"]:
            return f"{match[0]}{{{NAMESPACE}}}"
        return f"{{{NAMESPACE}, " if match["brace"] else match[0]

    return SELECTOR.sub(restrict, query)
