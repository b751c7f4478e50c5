"""`docs/reference/api.md`: the public Python API, from its signatures and Google-style docstrings."""

import ast
import inspect
import re
import textwrap
from collections.abc import Iterator
from enum import Enum
from typing import Any, Final

import zarathustra
from tools.pages.markdown import MAX_WIDTH, build_list, build_page, build_paragraph, quote

INTRODUCTION: Final = """\
Import these names from `zarathustra`. The [README](../../README.md) shows them at work in a continuous project, and
[a notebook](../guides/first-competition.md#the-same-in-a-notebook) in a competition.

- Calls block, and work in notebooks. Every error that you can act on is a `ZarathustraError`: an `Invalid` if the input
  is wrong, and a `Retry` if a node or a service did not respond.
- Amounts are integers in wei (10¹⁸ wei are 1 ETH). Scores and gains are integers in millionths, and higher is better;
  `Measure` converts them to the metric's own unit. That conversion is linear only in a project without a goal, so
  use `to_value` and `to_gain`, and not `factor`. Dates are Unix seconds.
- The library prints progress and warnings on standard error. It logs to the standard logger `zarathustra`,
  and leaves your handlers alone.
- This page is the whole public API. All other modules and names, such as those in `zarathustra.sdk`, are internal and
  may change."""

TOPICS: Final = {
    "Accounts, projects and submissions": "connect Zarathustra ProjectHandle Update SubmissionHandle",
    "Creating a project": "create_continuous Episodes ContinuousDraft "
    "create_module_competition create_competition Draft Estimate check_project CheckReport encode_data_set",
    "Classes": "join Invitation Grade",
    "Training": "load_module load_champion generate_data generate_tasks ModuleRows OpenFolder encode_model "
    "Trial Measure",
    "PyTorch models with a fixed architecture": "from_module to_torch build_module save_parameters",
    "Results": "Competition Phase Position Stage Leaderboards EntryList ListedEntry Progress Reward Step Outcome "
    "format_ether",
    "Predicting": "load_predictor Predictor Predictions",
    "Errors": "ZarathustraError Invalid Refusal Finding Retry Reason",
}


def build_api() -> str:
    """Return the page. Raises ValueError unless `TOPICS` has exactly the public names."""
    if sorted(" ".join(TOPICS.values()).split()) != sorted(zarathustra.__all__):
        raise ValueError("TOPICS in tools/pages/api.py must list each name of zarathustra.__all__ once")
    links = {topic: ", ".join(f"[{one}](#{one.lower()})" for one in names.split()) for topic, names in TOPICS.items()}
    blocks = [INTRODUCTION, "## Contents", build_list(f"**{topic}:** {text}" for topic, text in links.items())]
    for topic, names in TOPICS.items():
        blocks.append(f"## {topic}")
        for name in names.split():
            blocks += [f"### {name}", *_describe(name, getattr(zarathustra, name))]
    return build_page("Python API", "the docstrings of `zarathustra.__all__`", *blocks)


def _describe(name: str, value: Any) -> Iterator[str]:
    (node,) = ast.parse(textwrap.dedent(inspect.getsource(value))).body
    if isinstance(node, ast.FunctionDef):
        yield from _describe_function(node)
    elif isinstance(node, ast.ClassDef):
        yield from _convert_docstring(node)
        if value is zarathustra.Reason:
            yield "[Reasons](reasons.md) lists all of them."
        elif issubclass(value, Enum):
            yield build_paragraph(f"Values: {', '.join(map(quote, value.__members__))}.")
        else:
            yield from _describe_members(name, node)


def _describe_members(name: str, node: ast.ClassDef) -> Iterator[str]:
    """Describe a class's fields and properties in one list, and then its public methods."""
    public = [one for one in node.body if isinstance(one, ast.FunctionDef) and not one.name.startswith("_")]
    properties = [one for one in public if "property" in map(ast.unparse, one.decorator_list)]
    attributes = [*_list_fields(node), *((one.name, _get_result(one), ast.get_docstring(one)) for one in properties)]
    if attributes:
        yield "**Attributes:**"
        yield build_list(_describe_attribute(*one) for one in attributes)
    for method in public:
        if method not in properties:
            yield f"#### {name}.{method.name}"
            yield from _describe_function(method)


def _list_fields(node: ast.ClassDef) -> Iterator[tuple[str, str | None, str | None]]:
    """Yield each field's name, type and meaning. One that the repr hides is listed only if it has a meaning."""
    meanings = dict(_parse_entries(_split_docstring(node)[1].get("Attributes", "")))
    for field in node.body:
        if isinstance(field, ast.AnnAssign):
            name = ast.unparse(field.target)
            if name in meanings or "repr=False" not in ast.unparse(field):
                yield name, ast.unparse(field.annotation), meanings.pop(name, None)
    yield from ((name, None, meaning) for name, meaning in meanings.items())


def _describe_attribute(name: str, annotation: str | None, meaning: str | None) -> str:
    declaration = f"{quote(name)} ({quote(annotation)})" if annotation else quote(name)
    return f"{declaration}: {' '.join(meaning.split())}" if meaning else declaration


def _describe_function(node: ast.FunctionDef) -> Iterator[str]:
    arguments = re.sub(r"^(self|cls)(, |$)", "", ast.unparse(node.args)).replace("=", " = ")
    signature = f"{node.name}({arguments}) -> {_get_result(node)}"
    if len(signature) > MAX_WIDTH:
        lines = "".join(f"    {one},\n" for one in re.split(r", (?=\*|\w+:)", arguments))
        signature = f"{node.name}(\n{lines}) -> {_get_result(node)}"
    yield _fence(signature)
    yield from _convert_docstring(node)


def _get_result(node: ast.FunctionDef) -> str:
    return ast.unparse(node.returns or ast.Constant(None)).strip("'")


def _convert_docstring(node: ast.FunctionDef | ast.ClassDef) -> Iterator[str]:
    """Yield Markdown blocks. Args and Raises become lists, and Example becomes code. Attributes go with the fields."""
    text, sections = _split_docstring(node)
    yield from (build_paragraph(paragraph) for paragraph in text.strip().split("\n\n") if paragraph)
    for title, body in sections.items():
        if title == "Example":
            yield _fence(body)
        elif title == "Returns":
            yield build_paragraph(f"**Returns:** {body}")
        elif title != "Attributes":
            yield f"**{title}:**"
            yield build_list(f"{quote(name)}: {meaning}" for name, meaning in _parse_entries(body))


def _split_docstring(node: ast.FunctionDef | ast.ClassDef) -> tuple[str, dict[str, str]]:
    """Split a docstring into its leading text and its sections, by title."""
    docstring = ast.get_docstring(node) or ""
    text, *parts = re.split(r"^(Args|Attributes|Returns|Raises|Example):\n", docstring, flags=re.MULTILINE)
    return text, {title: textwrap.dedent(body).strip() for title, body in zip(parts[::2], parts[1::2], strict=True)}


def _parse_entries(body: str) -> Iterator[tuple[str, str]]:
    for entry in filter(None, re.split(r"\n(?=\S)", body)):
        name, meaning = " ".join(entry.split()).split(": ", 1)
        yield name, meaning


def _fence(code: str) -> str:
    return f"```python\n{code}\n```"
