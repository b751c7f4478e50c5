"""Generates `docs/reference/metrics.md` by static analysis: every declared metric, grouped by its services.

A declaration is a call `<something>.counter|gauge|histogram("name", "help", [labels])` on `Metrics`. A service has a
metric if the declaring class or function is reachable through names from the service's `__main__`.
"""

import ast
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from tools.pages.markdown import build_list, build_page, build_paragraph, quote, share

KINDS = ("counter", "gauge", "histogram")
ARGUMENTS = ("name", "help_text", "labels")
# The suffix that the Prometheus client adds to each kind's name.
SUFFIXES: Mapping[str, str] = {"counter": "_total", "gauge": "", "histogram": ""}

Modules = Mapping[str, ast.Module]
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


def build_metrics(sources: Mapping[str, str], services: Collection[str]) -> str:
    """Build the metrics page from the source of every module, by module name."""
    blocks = [build_paragraph(INTRODUCTION)]
    for heading, metrics in share(find_metrics(sources, services)):
        blocks += [heading, build_list(map(_describe, metrics))]
    return build_page("Metrics", "the declarations in `zarathustra` and `services`", *blocks)


def find_metrics(sources: Mapping[str, str], services: Collection[str]) -> Mapping[str, list[Metric]]:
    """Find each service's metrics, sorted by name."""
    modules = {name: ast.parse(text) for name, text in sources.items()}
    declarations = find_declarations(modules)
    links = link_names(modules)
    reached = {service: find_reached(f"services.{service}.__main__", links) for service in services}
    return {
        service: sorted(
            Metric(one.name + SUFFIXES[one.kind], one.kind, one.help, one.labels)
            for one in declarations
            if one.owner in reached[service]
        )
        for service in services
    }


def find_declarations(modules: Modules) -> list[Declaration]:
    """Find all metric declarations. Raises ValueError if one's name, help or labels are not literals."""
    return [
        _parse_declaration(owner, call)
        for module, tree in modules.items()
        for owner, node in _list_definitions(module, tree)
        for call in ast.walk(node)
        if isinstance(call, ast.Call) and isinstance(call.func, ast.Attribute) and call.func.attr in KINDS
    ]


def link_names(modules: Modules) -> Links:
    """Build the reference graph of top-level names. The name WHOLE stands for all the code in a module."""
    links: dict[Definition, set[Definition]] = {}
    for module, tree in modules.items():
        links |= {(module, name): {imported} for name, imported in _list_imports(tree)}
        for owner, node in _list_definitions(module, tree):
            links[owner] = {(module, name) for name in _list_names(node)}
        links[module, WHOLE] = {(module, name) for node in tree.body for name in _list_names(node)}
    return links


def find_reached(entry: str, links: Links) -> set[Definition]:
    """Find all definitions that are reachable from the module `entry` in the reference graph."""
    reached: set[Definition] = set()
    waiting = {(entry, WHOLE)}
    while waiting:
        reached |= waiting
        waiting = {found for one in waiting for found in links.get(one, ())} - reached
    return reached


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


def _list_definitions(module: str, tree: ast.Module) -> Iterator[tuple[Definition, ast.stmt]]:
    for node in tree.body:
        match node:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                yield (module, name), node
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                yield (module, name), node


def _list_imports(tree: ast.Module) -> Iterator[tuple[str, Definition]]:
    """Yield each name that a module imports, with its original module and name."""
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and node.module is not None:
            for alias in node.names:
                yield alias.asname or alias.name, (node.module, alias.name)


def _list_names(node: ast.AST) -> Iterator[str]:
    return (child.id for child in ast.walk(node) if isinstance(child, ast.Name))
