"""Tests that the pages and headings that any tracked file cites exist. The manual's build checks Markdown links."""

import os
import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path
from urllib.parse import unquote

import pytest
from pathspec import GitIgnoreSpec

from tools.manual.pages import collect_pages
from tools.paths import ROOT

FOLDERS = (
    "benchmarks",
    "contracts",
    "deploy",
    "devnet",
    "docs",
    "examples",
    "services",
    "tests",
    "tools",
    "zarathustra",
)
FENCED = re.compile(r"^ *(`{3,}).*?^ *\1$", re.MULTILINE | re.DOTALL)
CODE = re.compile(r"`[^`]*`")
HEADING = re.compile(r"^#{1,6} +(.+?) *$", re.MULTILINE)
EXPLICIT_ANCHOR = re.compile(r'<a id="([\w-]+)">')
PAGE = re.compile(r"(?<![\w-])docs/[\w/.-]+\.md\b(?:#[\w-]+)?")
# The pages outside `docs`, such as SECURITY.md and the services' READMEs.
OTHER_PAGE = re.compile(
    rf"(?<![\w/.-])(?:(?:{'|'.join(FOLDERS)})/(?:[\w-]+/)*README|SECURITY|CHANGELOG|CONTRIBUTING)\.md\b(?:#[\w-]+)?"
)
SHIPPED = ("zarathustra/", "services/", "deploy/", "devnet/", "contracts/src/", "examples/square/", "compose.yaml")
WITH_EXAMPLES = ("tests/unit/docs/test_links.py", "tests/unit/tools/test_manual.py")


def list_files() -> list[str]:
    """Return the files that git tracks. In a ZIP download, return those of our folders that it would not ignore."""
    if (ROOT / ".git").exists():
        return subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, encoding="utf-8").split("\0")  # noqa: S607
    ignored = GitIgnoreSpec.from_lines((ROOT / ".gitignore").read_text().splitlines())
    names = [path.name for path in ROOT.glob("*.md")]
    for top in FOLDERS:
        for folder, children, files in os.walk(ROOT / top):
            parent = Path(folder).relative_to(ROOT)
            children[:] = [child for child in children if not ignored.match_file(f"{parent}/{child}/")]
            names += [f"{parent}/{file}" for file in files]
    return names


def read_tracked(pattern: str) -> Iterator[tuple[str, str]]:
    """Yield the name and text of each matching file, except the tests whose pages are made up."""
    names = [name for name in list_files() if fnmatch(name, pattern)]
    assert names
    for name in names:
        if (path := ROOT / name).is_file() and name not in WITH_EXAMPLES:
            yield name, path.read_text(encoding="utf-8", errors="replace")


def list_anchors(text: str) -> set[str]:
    """Return the anchors that GitHub gives to the headings of a Markdown text, and those that it sets in HTML."""
    prose = FENCED.sub("", text)
    headings = (re.sub(r"\]\([^)]*\)", "", heading) for heading in HEADING.findall(prose))
    counts = Counter(re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    slugs = {f"{slug}-{repeat}" if repeat else slug for slug, count in counts.items() for repeat in range(count)}
    return slugs | set(EXPLICIT_ANCHOR.findall(CODE.sub("", prose)))


def resolves(target: str, document: Path) -> bool:
    """Return whether a link in `document` leads to a file, and to a heading if it names one of a Markdown file."""
    name, _, anchor = unquote(target).partition("#")
    path = document.parent / name if name else document
    if not path.exists():
        return False
    return not anchor or path.suffix != ".md" or anchor in list_anchors(path.read_text(encoding="utf-8"))


def test_every_markdown_file_is_in_the_manual() -> None:
    """Only the manual's build checks links, and it finds its pages by following them from the table of contents."""
    pages = collect_pages(ROOT)
    assert [name for name, _ in read_tracked("*.md") if name not in pages and not name.startswith(".github/")] == []


def test_pages_that_the_website_links_to_exist_with_their_headings() -> None:
    texts = (text for _, text in read_tracked("services/portal/pages/templates/*"))
    links = {link for text in texts for link in re.findall(r'"/(docs/[^"]+)"', text)}
    assert "docs/index.html" in links
    links = {link for link in links if not link.startswith("docs/search.html?")}  # the site's build adds that page
    pages = (link.replace("index.html", "README.md").replace(".html", ".md") for link in links)
    assert [page for page in pages if not resolves(page, ROOT / "README.md")] == []


def test_pages_named_in_any_file_exist_with_their_headings() -> None:
    pages = {(name, page) for name, text in read_tracked("*") for page in PAGE.findall(text)}
    broken = {f"{name}: {page}" for name, page in pages if not resolves(page, ROOT / "README.md")}
    assert not broken, "\n".join(sorted(broken))


def test_pages_outside_docs_that_the_product_names_exist_with_their_headings() -> None:
    shipped = {name: text for name, text in read_tracked("*") if name.startswith(SHIPPED)}
    texts = [text for name, text in shipped.items() if not name.endswith((".md", ".dockerignore"))]
    named = {page for text in texts for page in OTHER_PAGE.findall(text)}
    assert named
    assert [page for page in named if not resolves(page, ROOT / "README.md")] == []


def test_anchors_drop_punctuation_and_number_repeated_headings() -> None:
    text = "# The `max_work` (EIP-712)\n## Limits\n```sh\n# comment\n```\n### Limits\n## A [host's](a.md) 0.2.0\n"
    assert list_anchors(text) == {"the-max_work-eip-712", "limits", "limits-1", "a-hosts-020"}


def test_named_pages_include_their_anchor_but_no_placeholder() -> None:
    text = "See docs/a.md. runbook: docs/guides/b.md#disk-full, `docs/<Name>.md`"
    assert PAGE.findall(text) == ["docs/a.md", "docs/guides/b.md#disk-full"]


@pytest.mark.parametrize(
    ("target", "exists"),
    [("#one", True), ("b.md", True), ("b.md#two", True), ("#two", False), ("b.md#one", False), ("c.md", False)],
)
def test_link_resolves_only_if_its_file_and_heading_exist(target: str, exists: bool, tmp_path: Path) -> None:
    (tmp_path / "a.md").write_text("# One\n")
    (tmp_path / "b.md").write_text("# Two\n")
    assert resolves(target, tmp_path / "a.md") == exists
