"""Tests that the docs match the code: generated pages, file paths, settings and "Where to change what"."""

import dataclasses
import logging
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, get_args

import grimp
import pytest

from tools.documents import build_documents, find_stale, read_sources
from tools.pages.metrics import build_metrics, find_declarations, find_reached, link_names
from tools.pages.ops import parse_closed_form
from tools.pages.reasons import build_reasons
from tools.pages.settings import KINDS, SERVICES, build_settings, list_settings
from tools.paths import ROOT
from zarathustra.bus.kafka.access import Mechanism, Protocol
from zarathustra.core import events, messages
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Topic
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.ops.costs import Arguments, Cost, Shape
from zarathustra.formats.ops.open_ops import NEW_OPERATIONS
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.legacy.torch_engine.warmup import build_every_op
from zarathustra.runtime.settings import _PARSERS, list_variables, setting

ARCHITECTURE = ROOT / "docs" / "architecture.md"
DOCUMENTS = [
    *sorted((ROOT / "docs").rglob("*.md")),
    ROOT / "README.md",
    *sorted((ROOT / "services").glob("*/README.md")),
    ROOT / "contracts" / "README.md",
]
FOLDERS = (
    ".github", "benchmarks", "contracts", "deploy", "devnet", "docs", "examples",
    "locks", "proto", "services", "tests", "tools", "zarathustra",
)  # fmt: skip
NOT_OURS = frozenset({"node_modules", "out", "cache", "broadcast", "__pycache__"})
SUFFIXES = (".py", ".pyi", ".md", ".sol", ".proto", ".yaml", ".yml", ".json", ".toml", ".txt", ".in", ".safetensors")
OPERATORS_OWN = ("signing.json", "voting.json", "keeper.json", "deployment.json")
EXAMPLES = frozenset(
    {
        "winners-notes.txt",
        "data.safetensors",
        "model.safetensors",
        "base.safetensors",
        "frozen.safetensors",
        "trained.safetensors",
        "attributes.safetensors",
        "sample.safetensors",
        "champion.safetensors",
        "adapter_model.safetensors",
        "adapter_config.json",
        "entry/adapter_config.json",
        "config.json",
        "preprocessing.json",
        "predecessor.json",
        "creation-warnings.json",
        "accepted.json",
        "tokenizer.json",
        "tokenizer_config.json",
        "brief.md",
        "compose.override.yaml",
        "zarathustra-secret.txt",
        "zarathustra/network",  # a path in the installed package
        *OPERATORS_OWN,
    }
)


@cache
def list_files() -> tuple[str, ...]:
    """Return the project's own files, as paths relative to the repository root."""
    files = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*") if path.is_file()]
    files += [path for path in ROOT.iterdir() if path.is_file()]
    relative = (path.relative_to(ROOT) for path in files)
    return tuple(str(path) for path in relative if not NOT_OURS & set(path.parts))


@cache
def read_files() -> Mapping[str, str]:
    """Return the contents of the project's text files, by path."""
    texts = {name: ROOT / name for name in list_files() if name.endswith(SUFFIXES) and "safetensors" not in name}
    return {name: path.read_text(encoding="utf-8") for name, path in texts.items()}


def list_literals(path: Path) -> set[str]:
    """Return the inline code spans of a Markdown document."""
    return set(re.findall(r"(?<!`)`([^`\n]+)`(?!`)", path.read_text(encoding="utf-8")))


@cache
def list_generated() -> Mapping[Path, str]:
    return build_documents(ROOT)


def build_pages() -> Mapping[Path, str]:
    """Return the fully generated pages, which excludes the contract pages."""
    return {path: text for path, text in list_generated().items() if path.parent == Path("docs/reference")}


# ---- generated pages


def test_every_generated_document_is_up_to_date() -> None:
    assert find_stale(ROOT, list_generated()) == [], "run `make generate`"


def test_first_line_of_a_generated_page_names_its_source() -> None:
    assert all(text.split("\n")[0].startswith("*Written by `make generate` from ") for text in build_pages().values())


def test_document_lines_fit_the_screen() -> None:
    assert [(path, line) for path, text in build_pages().items() for line in text.split("\n") if len(line) > 120] == []


def test_reasons_page_lists_every_code_once() -> None:
    codes = re.findall(r"^- `(\w+)`: ", build_reasons(), re.MULTILINE)
    assert sorted(codes) == sorted(reason.code for reason in Reason)


def test_settings_page_lists_each_setting_once_for_its_services() -> None:
    found: dict[str, list[str]] = {service: [] for service in SERVICES}
    for section in build_settings().split("\n## ")[1:]:
        for service in section.partition("\n")[0].split(", "):
            found[service] += re.findall(r"^- `(\w+)` \(", section, re.MULTILINE)
    fields = {service: [field.name.upper() for field in dataclasses.fields(SERVICES[service])] for service in SERVICES}
    assert {service: sorted(names) for service, names in found.items()} == {
        service: sorted(names) for service, names in fields.items()
    }


def test_default_of_a_list_is_shown_as_it_is_typed() -> None:
    assert "- `MAX_BONDS` (`ETH=1`)" in build_settings()


def test_settings_page_covers_every_service() -> None:
    assert set(SERVICES) == {path.parent.name for path in (ROOT / "services").glob("*/settings.py")}


def test_setting_without_a_description_is_named_in_the_error(monkeypatch: pytest.MonkeyPatch) -> None:
    @dataclass(frozen=True)
    class Settings:
        data_dir: Path = setting("where")
        max_waiting: int = 4

    monkeypatch.setitem(SERVICES, "tiny", Settings)  # type: ignore[arg-type]  # a plain dict below
    with pytest.raises(ValueError, match=r"services\.tiny: the setting max_waiting has no meaning"):
        list(list_settings("tiny"))


def test_documented_setting_types_match_the_parsable_ones() -> None:
    assert KINDS.keys() == _PARSERS.keys()


# ---- metrics

TINY = {
    "services.tiny.__main__": "from services.tiny.wiring import start\nstart()",
    "services.tiny.wiring": "from library import Used, Unused\ndef start(): return build()\ndef build(): return Used()",
    "library": "class Used:\n    x = metrics.counter('used', 'Uses', ['by'])\n"
    "class Unused:\n    x = metrics.gauge('unused', 'None')",
}


def test_imported_but_unused_metrics_class_is_not_documented() -> None:
    page = build_metrics(TINY, ["tiny"])
    assert "## tiny\n\n- `used_total` (counter by `by`): Uses\n" in page
    assert "unused" not in page


@pytest.mark.parametrize("call", ["counter(name, 'Uses')", "counter('used', f'{x}')", "counter('used')"])
def test_metric_declared_without_literals_is_rejected(call: str) -> None:
    with pytest.raises(ValueError, match=r"library\.Used, line 2: a metric must be declared with literals"):
        build_metrics({**TINY, "library": f"class Used:\n    x = metrics.{call}"}, ["tiny"])


def test_modules_scanned_for_metrics_are_in_the_import_closure() -> None:
    """Cross-checks our search for each service's metrics against grimp's import graph."""
    sources = read_sources(ROOT)
    owners, links = {declaration.owner for declaration in find_declarations(sources)}, link_names(sources)
    graph = grimp.build_graph("zarathustra", "services", cache_dir=None)
    for service in SERVICES:
        entry = f"services.{service}.__main__"
        reached = {module for module, _ in owners & find_reached(entry, links)}
        assert reached <= graph.find_upstream_modules(entry)
        assert reached


# ---- ops


@dataclass(frozen=True)
class Case:
    op: str
    shapes: tuple[Shape, ...]
    arguments: Arguments


def list_cases() -> Iterator[Case]:
    """Yield a case for every op in the warm-up model, plus argument combinations that the warm-up omits."""
    architecture = parse_architecture(build_every_op())
    shapes = {item.id: item.shape for item in architecture.inputs}
    for node in architecture.nodes:
        shapes[node.id] = node.cost.shape
        yield Case(node.op, tuple(shapes[source] for source in node.sources), node.arguments)
    yield Case("Linear", ((2, 5),), {"in_features": 5, "out_features": 3, "bias": False})
    strided = {"in_channels": 4, "out_channels": 6, "kernel_size": 3, "stride": 2, "padding": 1}
    yield Case("Conv1d", ((4, 11),), {**strided, "dilation": 3, "groups": 2, "bias": False})


@pytest.mark.parametrize("case", [*list_cases()], ids=lambda case: case.op)
def test_documented_op_formula_matches_the_computed_measure(case: Case) -> None:
    operation = OPERATIONS[case.op]
    cost = operation.measure(list(case.shapes), case.arguments)
    rules = parse_closed_form(case.op, operation)
    names = name_sizes(case, rules["takes"], cost)
    if rules["gives"].startswith("("):
        assert compute_shape(rules["gives"], names) == cost.shape
    assert compute(rules["flops"], names) == cost.flops
    assert compute(rules.get("workspace", "0"), names) == cost.workspace
    assert compute(rules.get("calls", "1"), names) == cost.calls
    assert compute(rules.get("sample_calls", "0"), names) == cost.sample_calls
    assert list_tensors(rules.get("stores", ""), names) == {
        tensor.name: (tensor.shape, tensor.is_buffer) for tensor in cost.tensors
    }


def name_sizes(case: Case, takes: str, cost: Cost) -> dict[str, Any]:
    """Return the variables for the ops page's formulas: its symbols, the op's arguments and sizes from `takes`."""
    shape = case.shapes[0]
    named: dict[str, Any] = {}
    if takes.startswith("("):
        parts = takes[1 : takes.index(")")].split(", ")
        star = next((place for place, part in enumerate(parts) if part.startswith("*")), len(parts))
        after = len(parts) - star - 1
        named |= dict(zip(parts[:star], shape, strict=False))
        if star < len(parts):
            named[parts[star][1:]] = shape[star : len(shape) - after]
            named |= dict(zip(parts[star + 1 :], shape[len(shape) - after :], strict=True))
    assert all(case.arguments[name] == size for name, size in named.items() if name in case.arguments)
    rank = len(named.get("space", ()))
    kernel = (case.arguments.get("kernel_size"),) * rank
    totals = {"n": count(shape), "m": count(cost.shape), "c": len(case.shapes), "d": rank, "kernel": kernel}
    return {**case.arguments, **named, **totals, "gates": {"LSTM": 4, "GRU": 3}.get(case.op)}


def count(shape: Shape) -> int:
    elements = 1
    for size in shape:
        elements *= size
    return elements


def compute(formula: str, names: Mapping[str, Any]) -> Any:
    return eval(formula, {"__builtins__": {}}, dict(names))  # noqa: S307  # our own docstrings


def compute_shape(formula: str, names: Mapping[str, Any]) -> Shape:
    """Evaluate a parenthesized shape formula from the ops page. A single size gives a 1-tuple."""
    inner = formula[1 : formula.rindex(")")]
    # Names inside a comprehension are looked up among the globals.
    return tuple(eval(f"({inner},)", {"__builtins__": {}, **names}))  # noqa: S307


def list_tensors(rule: str, names: Mapping[str, Any]) -> dict[str, tuple[Shape, bool]]:
    tensors = {}
    for text in filter(None, (part.strip() for part in rule.split(";"))):
        name, _, rest = text.partition(" ")
        if "with `bias`" not in rest or names["bias"]:
            tensors[name] = (compute_shape(rest, names), "not trained" in rest)
    return tensors


# ---- paths and settings mentioned in the docs


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_paths_named_in_documents_exist(document: Path) -> None:
    missing = [name for name in list_literals(document) if is_path(name) and not exists(name, document.parent)]
    assert missing == []


def is_path(name: str) -> bool:
    """Return whether inline code looks like a repository path, judging by its top folder or file extension."""
    if not re.fullmatch(r"(?!/)[\w.<>*/-]+", name) or name in EXAMPLES or "node_modules" in name:
        return False
    return name.startswith(tuple(f"{folder}/" for folder in FOLDERS)) or (
        name.endswith(SUFFIXES) and not name.startswith(".")
    )


def exists(name: str, folder: Path) -> bool:
    """Return whether a path exists relative to the repository or the document's folder.

    A path that does not start with a top-level folder may also match the end of any file's path.
    """
    pattern = re.sub(r"<\w+>", "*", name).rstrip("/")
    if any(ROOT.glob(pattern)) or any(folder.glob(pattern)):
        return True
    is_short = not name.startswith(tuple(f"{one}/" for one in FOLDERS))
    return is_short and any(file.endswith(f"/{name}") for file in list_files())


@pytest.mark.parametrize("service", SERVICES)
def test_settings_named_in_a_readme_exist(service: str) -> None:
    document = ROOT / "services" / service / "README.md"
    assert list_capitals(document) <= list_variables(SERVICES[service]) | WORDS


def test_settings_named_on_the_metrics_page_exist() -> None:
    known = frozenset().union(*map(list_variables, SERVICES.values()))
    assert list_capitals(ROOT / "docs" / "reference" / "metrics.md") <= known


# Upper-case words that are not settings: placeholders, log levels, codes, outcomes and Kafka login mechanisms.
WORDS = frozenset(
    {
        *("NAME", "NAME_FILE"),
        *logging.getLevelNamesMapping(),
        *Code.__members__,
        *Outcome.__members__,
        *Protocol,
        *Mechanism,
    }
)


def list_capitals(document: Path) -> set[str]:
    return {name for name in list_literals(document) if re.fullmatch(r"[A-Z][A-Z0-9_]+", name)}


# ---- life of a submission

LINK = re.compile(r"\[([^\]]+)\]\(([^)#:]+)[^):]*\)")
MOST_FILES = 12  # the most files that a newcomer should have to open


def test_submission_walkthrough_links_to_existing_functions() -> None:
    way = ARCHITECTURE.read_text(encoding="utf-8").partition("## Life of a submission")[2].partition("\n## ")[0]
    steps = re.split(r"^\d+\. ", way, flags=re.MULTILINE)[1:]
    assert steps
    links = [LINK.findall(step) for step in steps]
    assert all(links)
    assert len({target for step in links for _, target in step}) <= MOST_FILES
    named = [(label.strip("`").rpartition(".")[2], target) for step in links for label, target in step]
    texts = {target: (ARCHITECTURE.parent / target).read_text(encoding="utf-8") for _, target in named}
    assert [name for name, target in named if not re.search(rf"\b(?:def|function) {name}\(", texts[target])] == []


# ---- where to change what

SHARE = 0.75  # a file that mentions this fraction of the members must be updated for a new one

FACTS = get_args(events.Fact)
VOCABULARIES: Mapping[str, Collection[str]] = {
    "add an op": NEW_OPERATIONS.keys(),
    "add a reason": [reason.code for reason in Reason],
    "add a contract event": [fact.__name__ for fact in FACTS],
    "add a message": [message.__name__ for message in get_args(messages.Message)],
    "add a topic": [topic.value for topic in Topic],
}


def read_changes() -> Mapping[str, set[str]]:
    """Parse "Where to change what" into a mapping from each kind of change to the files that it lists."""
    text = ARCHITECTURE.read_text(encoding="utf-8").partition("## Where to change what")[2]
    entries = re.findall(r"^- \*\*(.+?)\*\*: (.+?)(?=^- |\Z)", text, re.MULTILINE | re.DOTALL)
    return {name: set(re.findall(r"`([\w.<>/-]+/[\w.<>/-]+)`", files)) for name, files in entries}


def is_written(name: str) -> bool:
    """Return whether a file is hand-written source, as opposed to generated code or documentation."""
    is_generated = Path(name) in list_generated() or "_pb2" in name or name.startswith("zarathustra/chain/abi/")
    return not is_generated and not name.startswith(("docs/", "README.md"))


@cache
def find_naming(change: str) -> set[str]:
    """Return the hand-written files that mention most of a change's vocabulary as whole words."""
    members, texts = VOCABULARIES[change], read_files().items()
    naming = {name for name, text in texts if sum(names(text, one) for one in members) >= SHARE * len(members)}
    return {name for name in naming if is_written(name)}


def names(text: str, word: str) -> bool:
    if word not in text:
        return False
    literal = re.escape(word)  # a pattern that starts with a literal is found much faster
    return re.search(rf"{literal}(?<![\w-]{literal})(?![\w-])", text) is not None


@pytest.mark.parametrize("change", VOCABULARIES)
def test_change_checklist_entry_lists_every_affected_file(change: str) -> None:
    assert find_naming(change) <= read_changes()[change]


@pytest.mark.parametrize("change", ["add an op", "add a reason"])
def test_change_checklist_entry_lists_no_unrelated_file(change: str) -> None:
    files = {name for name in read_changes()[change] if not name.endswith("/")}  # the importer is a whole folder
    assert files - find_naming(change) <= {"zarathustra/core/reason_texts.py"}  # has only reworded ones


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_documents_never_install_the_package_from_an_index(document: Path) -> None:
    assert re.findall(r"install\W+zarathustra-avs", document.read_text(encoding="utf-8"), re.IGNORECASE) == []
