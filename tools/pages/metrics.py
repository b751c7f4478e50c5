"""Generates `docs/reference/metrics.md` by static analysis: every declared metric, grouped by its services.

A declaration is a call `<something>.counter|gauge|histogram("name", "help", [labels])` on `Metrics`. A service has a
metric if the declaring class or function is reachable through names from the service's `__main__`.
"""

import ast
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import NamedTuple

from tools.pages.markdown import build_list, build_page, build_paragraph, quote, share

KINDS = ("counter", "gauge", "histogram")
ARGUMENTS = ("name", "help_text", "labels")
# The suffix that the Prometheus client adds to each kind's name.
SUFFIXES: Mapping[str, str] = {"counter": "_total", "gauge": "", "histogram": ""}

Definition = tuple[str, str]  # module, name at its top level
Links = Mapping[Definition, Collection[Definition]]
WHOLE = ""

INTRODUCTION = """\
Each service answers `GET /metrics` on `HTTP_LISTEN` in Prometheus' text format, the `process_…` metrics of the
Prometheus client for Python included. A service's own names begin with `zarathustra_<service>_`. A metric with
labels has no line before its first value. A histogram is in seconds and has the series `…_bucket`, `…_count` and
`…_sum`. Metrics of an optional part exist only where it is configured.
"""


class Metric(NamedTuple):
    """A Prometheus metric. `name` has the suffix of its kind, but not the service's prefix."""

    name: str
    kind: str
    help: str
    labels: tuple[str, ...]


@dataclass(frozen=True)
class Declaration:
    """One call that declares a metric. `owner` is the class or function at the module's top level."""

    owner: Definition
    kind: str
    name: str
    help: str
    labels: tuple[str, ...]


class Scan(NamedTuple):
    """One module's metric declarations, and its part of the reference graph."""

    declarations: list[Declaration]
    links: Links


def build_metrics(sources: Mapping[str, str], services: Collection[str]) -> str:
    """Build the metrics page from the source of every module, by module name."""
    blocks = [build_paragraph(INTRODUCTION)]
    for heading, metrics in share(find_metrics(sources, services)):
        blocks += [heading, build_list(map(_describe, metrics))]
    return build_page("Metrics", "the declarations in `zarathustra` and `services`", *blocks)


def find_metrics(sources: Mapping[str, str], services: Collection[str]) -> Mapping[str, list[Metric]]:
    """Find each service's metrics, sorted by name."""
    declarations = find_declarations(sources)
    links = link_names(sources)
    reached = {service: find_reached(f"services.{service}.__main__", links) for service in services}
    return {
        service: sorted(
            Metric(one.name + SUFFIXES[one.kind], one.kind, one.help, one.labels)
            for one in declarations
            if one.owner in reached[service]
        )
        for service in services
    }


def find_declarations(sources: Mapping[str, str]) -> list[Declaration]:
    """Find all metric declarations. Raises ValueError if one's name, help or labels are not literals."""
    return [one for module, text in sources.items() for one in _scan(module, text).declarations]


def link_names(sources: Mapping[str, str]) -> Links:
    """Build the reference graph of top-level names. The name WHOLE stands for all the code in a module."""
    return {owner: used for module, text in sources.items() for owner, used in _scan(module, text).links.items()}


def find_reached(entry: str, links: Links) -> set[Definition]:
    """Find all definitions that are reachable from the module `entry` in the reference graph."""
    reached: set[Definition] = set()
    waiting = {(entry, WHOLE)}
    while waiting:
        reached |= waiting
        waiting = {found for one in waiting for found in links.get(one, ())} - reached
    return reached


@cache
def _scan(module: str, text: str) -> Scan:
    """Scan a module in a single walk of its syntax tree, because walking all modules takes seconds."""
    declarations: list[Declaration] = []
    imported: dict[Definition, set[Definition]] = {}
    defined: dict[Definition, set[Definition]] = {(module, WHOLE): set()}
    for statement in ast.parse(text).body:
        nodes = list(ast.walk(statement))
        used = {(module, node.id) for node in nodes if isinstance(node, ast.Name)}
        imported |= {(module, name): {origin} for name, origin in _list_imports(nodes)}
        defined[module, WHOLE] |= used
        if name := _find_defined_name(statement):
            defined[module, name] = used
            declarations += [_parse_declaration((module, name), call) for call in _list_declaring_calls(nodes)]
    return Scan(declarations, imported | defined)


def _parse_declaration(owner: Definition, call: ast.Call) -> Declaration:
    given = dict(zip(ARGUMENTS, call.args, strict=False)) | {word.arg: word.value for word in call.keywords if word.arg}
    try:
        name, help_text = ast.literal_eval(given["name"]), ast.literal_eval(given["help_text"])
        labels = tuple(ast.literal_eval(given["labels"])) if "labels" in given else ()
    except (KeyError, ValueError) as error:
        raise ValueError(f"{'.'.join(owner)}, line {call.lineno}: a metric must be declared with literals") from error
    return Declaration(owner, str(getattr(call.func, "attr", "")), name, help_text, labels)


def _describe(metric: Metric) -> str:
    labels = f" by {', '.join(map(quote, metric.labels))}" if metric.labels else ""
    return f"{quote(metric.name)} ({metric.kind}{labels}): {metric.help.removesuffix('.')}"


def _find_defined_name(statement: ast.stmt) -> str | None:
    match statement:
        case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
            return name
        case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
            return name
    return None


def _list_imports(nodes: Iterable[ast.AST]) -> Iterator[tuple[str, Definition]]:
    """Yield each imported name, with its original module and name."""
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and node.module is not None:
            for alias in node.names:
                yield alias.asname or alias.name, (node.module, alias.name)


def _list_declaring_calls(nodes: Iterable[ast.AST]) -> Iterator[ast.Call]:
    for node in nodes:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in KINDS:
            yield node
