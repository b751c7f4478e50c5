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
Import these names from `zarathustra`. The [tutorial](../tutorial.md#the-same-in-a-notebook) shows them at work.

- Calls block, and work in notebooks. Every error that you can act on is a `ZarathustraError`: an `Invalid` if the input
  is wrong, and a `Retry` if a node or a service did not respond.
- Amounts are integers in wei (10¹⁸ wei are 1 ETH). Scores and gains are integers in millionths, and higher is better;
  `Measure` converts them to the metric's own unit. Dates are Unix seconds.
- The library prints nothing. It logs to the standard logger `zarathustra`, and leaves your handlers alone.
- This page is the whole public API. All other modules and names, such as those in `zarathustra.sdk`, are internal and
  may change. Those of releases 0.1.0 to 0.3.0 keep working, with a `DeprecationWarning` if they moved."""

TOPICS: Final = {
    "Accounts, projects and submissions": "connect Zarathustra ProjectHandle Update SubmissionHandle",
    "Creating a project": "create_competition Draft Estimate check_project CheckReport encode_data_set",
    "Classes": "join Invitation Grade",
    "Training": "OpenFolder encode_model Trial Measure",
    "PyTorch models with a fixed architecture": ("from_torch from_adapted to_torch build_module save_parameters"),
    "Results": "Competition Phase Position Stage Leaderboards EntryList ListedEntry Progress Step Outcome format_ether",
    "Predicting": "load_predictor Predictor Predictions",
    "Errors": "ZarathustraError Invalid Retry Reason",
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
    """Describe a class's fields, except those hidden from its repr, and its public methods."""
    fields = [one for one in node.body if isinstance(one, ast.AnnAssign) and "repr=False" not in ast.unparse(one)]
    if fields:
        yield _fence("\n".join(f"{ast.unparse(one.target)}: {ast.unparse(one.annotation)}" for one in fields))
    for member in node.body:
        if isinstance(member, ast.FunctionDef) and not member.name.startswith("_"):
            yield f"#### {name}.{member.name}"
            yield from _describe_function(member)


def _describe_function(node: ast.FunctionDef) -> Iterator[str]:
    result = ast.unparse(node.returns or ast.Constant(None)).strip("'")
    if "property" in map(ast.unparse, node.decorator_list):
        signature = f"{node.name}: {result}"
    else:
        arguments = re.sub(r"^(self|cls)(, |$)", "", ast.unparse(node.args)).replace("=", " = ")
        signature = f"{node.name}({arguments}) -> {result}"
        if len(signature) > MAX_WIDTH:
            lines = "".join(f"    {one},\n" for one in re.split(r", (?=\*|\w+:)", arguments))
            signature = f"{node.name}(\n{lines}) -> {result}"
    yield _fence(signature)
    yield from _convert_docstring(node)


def _convert_docstring(node: ast.FunctionDef | ast.ClassDef) -> Iterator[str]:
    """Yield Markdown blocks. The sections Args, Attributes and Raises become lists, and Example becomes code."""
    docstring = ast.get_docstring(node) or ""
    text, *sections = re.split(r"^(Args|Attributes|Returns|Raises|Example):\n", docstring, flags=re.MULTILINE)
    yield from (build_paragraph(paragraph) for paragraph in text.strip().split("\n\n") if paragraph)
    for title, indented in zip(sections[::2], sections[1::2], strict=True):
        body = textwrap.dedent(indented).strip()
        if title == "Example":
            yield _fence(body)
        elif title == "Returns":
            yield build_paragraph(f"**Returns:** {body}")
        else:
            entries = (" ".join(entry.split()).split(": ", 1) for entry in re.split(r"\n(?=\S)", body))
            yield f"**{title}:**"
            yield build_list(f"{quote(name)}: {meaning}" for name, meaning in entries)


def _fence(code: str) -> str:
    return f"```python\n{code}\n```"
