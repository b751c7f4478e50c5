"""Tests that a citation of the manual becomes an address that its reader can open."""

import ast
import json
from pathlib import Path

import click
import pytest

from tools.paths import ROOT
from zarathustra.cli.help_pages import find_page, walk_commands
from zarathustra.cli.main import cli
from zarathustra.converters.tracing.errors import refuse
from zarathustra.sdk.projects.folder import write_folder
from zarathustra.system import installation, manual
from zarathustra.system.manual import CITATION, link_pages, remember_website

WEBSITE = "https://ml.example.org"
MESSAGE = "See docs/guides/runbooks.md#slashed."
# Their citations are linked by `write_folder`, by the help's classes, and by `operator doctor`.
LINKED_ELSEWHERE = {"terms.py", "terms_templates.py", "first_steps.py", "checks.py"}


@pytest.fixture
def no_clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(manual, "CLONE", tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))


@pytest.fixture
def from_website(no_clone: None, monkeypatch: pytest.MonkeyPatch) -> None:
    origin = {"url": f"{WEBSITE}/client/zarathustra_avs-0.11.0-py3-none-any.whl"}
    monkeypatch.setattr(installation, "read_direct_url", lambda: json.dumps(origin))


def test_clone_cites_its_own_file() -> None:
    assert link_pages(MESSAGE) == f"See {ROOT}/docs/guides/runbooks.md#slashed."
    assert link_pages(link_pages(MESSAGE)) == link_pages(MESSAGE)


@pytest.mark.usefixtures("no_clone")
def test_release_cites_the_website_once_it_knows_one() -> None:
    assert link_pages(MESSAGE) == "See <your network's website>/docs/guides/runbooks.html#slashed."
    remember_website(WEBSITE)
    assert link_pages(MESSAGE) == f"See {WEBSITE}/docs/guides/runbooks.html#slashed."


@pytest.mark.usefixtures("from_website")
def test_errors_and_written_files_cite_the_website_that_served_the_client(tmp_path: Path) -> None:
    assert f"{WEBSITE}/docs/guides/model-formats.html" in str(refuse("`eval` is not supported"))
    (terms,) = write_folder(tmp_path / "project", {"terms.toml": b"# See docs/guides/host.md.\n"})
    assert terms.read_text() == f"# See {WEBSITE}/docs/guides/host.html.\n"


@pytest.mark.usefixtures("from_website")
def test_no_help_page_cites_a_bare_path() -> None:
    assert f"{WEBSITE}/docs/index.html" in str(find_page(["--help"]))
    for context in walk_commands(click.Context(cli, info_name="zarathustra")):
        assert not CITATION.search(context.get_help()), f"{context.command_path} needs `cls=CitingCommand`"


def test_every_module_whose_messages_cite_a_page_links_it() -> None:
    sources = {path: path.read_text() for top in ("zarathustra", "services") for path in (ROOT / top).rglob("*.py")}
    citing = [path for path, source in sources.items() if CITATION.search(source) and has_citing_message(source)]
    assert citing
    assert [path for path in citing if "link_pages" not in sources[path] and path.name not in LINKED_ELSEWHERE] == []


def has_citing_message(source: str) -> bool:
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = [node.value for node in nodes if isinstance(node, ast.Expr)]
    texts = (str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
    return any(map(CITATION.search, texts))
