"""Tests of the manual's builder, on a small repository. The check `manual` builds the real one."""

import re
from pathlib import Path

import pytest

from tools.manual.markdown import adapt_markdown
from tools.manual.navigation import build_navigation
from tools.manual.pages import ManualError, collect_pages
from tools.manual.programs import hold_lock, install_programs
from tools.manual.site import build_site

HOME = """\
# The manual

## Start

| page |
| --- |
| [Guide](guide.md) |

- [When do I lose my bond?](guide.md#the-max_work-limit)

## For maintainers

| page |
| --- |
| [Service](../service) |
"""
GUIDE = "# Guide\n\n## The `max_work` limit\n\nSee [the code](../service/main.py), not `layers[0](x)`.\n"
SERVICE = "# Service\n\n```mermaid\nflowchart LR\n    a --> b\n```\n\nRead [the guide](../docs/guide.md#guide).\n"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    files = {"docs/README.md": HOME, "docs/guide.md": GUIDE, "service/README.md": SERVICE}
    files |= {"service/main.py": "print('<b>')\n", "service/key.json": "secret", "docs/private-notes.md": "secret"}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def build(root: Path) -> dict[str, str]:
    with hold_lock():
        install_programs()
    with build_site(collect_pages(root)) as site:
        return {str(path.relative_to(site)): path.read_text(errors="replace") for path in site.rglob("*.*")}


def test_site_has_linked_sources_diagrams_and_search_and_needs_no_other_server(root: Path) -> None:
    site = build(root)
    assert 'href="source/service/main.py.html"' in site["guide.html"]
    assert "&lt;b&gt;" in site["source/service/main.py.html"]
    assert "assets/mermaid.js" in site["source/service/index.html"]
    assert "assets/mermaid.js" not in site["guide.html"]
    assert '"questions":["When do I lose my bond?"]' in site["assets/sections.js"]
    assert '"page":"Service","weight":0.25' in site["assets/sections.js"]
    pages = [text for name, text in site.items() if name.endswith(".html")]
    assert [url for page in pages for url in re.findall(r'(?:src|href)="(?:https?:)?//[^"]*', page)] == []


@pytest.mark.parametrize("link", ["#missing", "../service/README.md#missing"])
def test_link_to_a_missing_anchor_fails_the_build(root: Path, link: str) -> None:
    (root / "docs/guide.md").write_text(f"{GUIDE}\n[Broken]({link})\n")
    with pytest.raises(ManualError, match=r"(?s)anchor does not exist.*guide\.md"):
        build(root)


@pytest.mark.parametrize(
    "link", ["[a](no.md)", "[a\nb](../no.py)", "![](no.png)", '<img src="no.png">', "[a]: no.md", "[a](../..)"]
)
def test_link_to_a_missing_file_fails_the_build(root: Path, link: str) -> None:
    (root / "docs/guide.md").write_text(f"{GUIDE}\n{link}\n")
    with pytest.raises(ManualError, match=r"docs/guide\.md links to .*, which is not in the repository"):
        collect_pages(root)


def test_file_that_nothing_links_to_is_not_published(root: Path) -> None:
    assert set(collect_pages(root)) == {"docs/README.md", "docs/guide.md", "service/README.md", "service/main.py"}


def test_navigation_follows_the_table_of_contents(root: Path) -> None:
    assert build_navigation(collect_pages(root)) == [
        {"Start": [{"Contents": "README.md"}, {"Guide": "guide.md"}]},
        {"For maintainers": [{"Service": "source/service/README.md"}]},
    ]


def test_nested_list_content_is_indented_by_four_spaces() -> None:
    written = "1. Run:\n\n   ```sh\n   - a\n     b\n   ```\n2. Then:\n   - one\n     two\n\nEnd"
    adapted = "1. Run:\n\n    ```sh\n    - a\n      b\n    ```\n\n2. Then:\n    - one\n        two\n\nEnd"
    assert adapt_markdown(written) == adapted
