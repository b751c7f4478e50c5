"""Collects the site's pages by following links from `docs/README.md`, and rewrites those links for the site.

The generator sees only one folder, but the manual also links to READMEs and source files all over the repository. Those
become pages below `source/`. A file that nothing links to is never published, so a key in a clone stays private.
"""

import posixpath
import re
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final
from urllib.parse import unquote

from tools.manual.markdown import adapt_markdown

HOME: Final = "docs/README.md"
PICTURES: Final = (".png", ".svg", ".jpg")
LANGUAGES: Final = {".py": "python", ".sol": "solidity", ".js": "js", ".json": "json", ".toml": "toml", ".yaml": "yaml"}
FULL_WIDTH: Final = "---\nhide: [navigation, toc]\n---\n\n"

# Code is matched too, so that the search skips whatever looks like a link inside it.
CODE_OR_LINK: Final = re.compile(
    r"""^\ *(?P<fence>`{3,}).*?^\ *(?P=fence)$
      | (?P<ticks>`+).+?(?P=ticks)
      | (?P<opening>\]\( | ^\[[^\]\n]+\]:\ + | \b(?:href|src)=")(?P<target>[^\s)"]+)""",
    re.MULTILINE | re.DOTALL | re.VERBOSE,
)
TITLE: Final = re.compile(r"^# (.+)$", re.MULTILINE)


class ManualError(Exception):
    """The manual cannot be built. The message says why."""


@dataclass(frozen=True)
class Page:
    """One file of the generator's input: Markdown, or a picture."""

    source: str  # the path of a file or folder in the repository
    name: str  # the path in the generator's folder
    content: bytes
    links: tuple[str, ...] = ()  # the sources of the pages that it links to

    @property
    def title(self) -> str:
        if self.source == "README.md":
            return "Overview"  # its heading is only the product's name
        heading = TITLE.search(self.content.decode())
        return heading[1].replace("`", "") if heading else self.source

    @property
    def url(self) -> str:
        """The address of the built page, relative to the site."""
        return re.sub(r"(^|/)README\.md$", r"\1index.md", self.name).removesuffix(".md") + ".html"


def collect_pages(root: Path) -> dict[str, Page]:
    """Return every page by its source. Raises ManualError if a link leads to no file."""
    pages: dict[str, Page] = {}
    waiting = [HOME]
    while waiting:
        source = waiting.pop()
        if source not in pages:
            pages[source] = _read_page(root, source)
            waiting += pages[source].links
    return pages


def _read_page(root: Path, source: str) -> Page:
    path, name = root / source, _name_page(root, source)
    if path.is_dir():
        return _rewrite_links(root, source, _list_folder(path, source), folder=source)
    if path.suffix == ".md":
        return _rewrite_links(root, source, path.read_text(encoding="utf-8"), folder=posixpath.dirname(source))
    if path.suffix in PICTURES:
        return Page(source, name, path.read_bytes())
    fence = "`" * 10  # longer than any run of backticks in the file
    code = path.read_text(encoding="utf-8").rstrip()
    language = LANGUAGES.get(path.suffix, "text")
    return Page(source, name, f"{FULL_WIDTH}# `{source}`\n\n{fence}{language}\n{code}\n{fence}\n".encode())


def _name_page(root: Path, source: str) -> str:
    name = source.removeprefix("docs/") if source.startswith("docs/") else f"source/{source}"
    name = name.replace("/.", "/dot-")  # the generator skips hidden files
    if (root / source).is_dir():
        return f"{name}/README.md"
    return name if name.endswith((".md", *PICTURES)) else f"{name}.md"


def _list_folder(path: Path, source: str) -> str:
    """Write the page of a folder without a README. It lists only Markdown, because other files may be the user's."""
    names = sorted(file.name for file in path.glob("*.md"))
    if not names:
        raise ManualError(f"a link leads to {source}, which has no Markdown page: link to one of its files")
    return f"# {path.name.capitalize()}\n\n" + "".join(f"- [{name.removesuffix('.md')}]({name})\n" for name in names)


def _rewrite_links(root: Path, source: str, text: str, *, folder: str) -> Page:
    name = _name_page(root, source)
    links = []

    def rewrite(match: re.Match[str]) -> str:
        target = match["target"]
        if target is None or ":" in target or target.startswith("#"):
            return match[0]
        file, separator, anchor = target.partition("#")
        linked = _resolve(root, posixpath.join(folder, unquote(file)))
        if linked is None:
            raise ManualError(f"{source} links to {target}, which is not in the repository")
        links.append(linked)
        relative = posixpath.relpath(_name_page(root, linked), PurePosixPath(name).parent)
        return f"{match['opening']}{relative}{separator}{anchor}"

    content = adapt_markdown(CODE_OR_LINK.sub(rewrite, text)).encode()
    return Page(source, name, content, tuple(links))


def _resolve(root: Path, target: str) -> str | None:
    """Return the source of the page that a path leads to. As on GitHub, a folder shows its README."""
    source = posixpath.normpath(target)
    if source.startswith(("..", "/")) or not (root / source).exists():
        return None
    readme = posixpath.normpath(f"{source}/README.md")
    return readme if (root / readme).is_file() else source
