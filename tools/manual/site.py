"""Builds the site from its pages, in a temporary Zensical project."""

import hashlib
import json
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tools.manual.navigation import build_navigation
from tools.manual.pages import ManualError, Page
from tools.manual.programs import HERE, NODE_PACKAGES, PYTHON_LOCK, bundle_script, run_zensical
from tools.manual.search_index import build_index
from tools.manual.tables import label_cells
from tools.paths import ROOT

# The files that the site takes unchanged, by their names in it.
ASSETS: Final = {
    "assets/icon.svg": ROOT / "services" / "portal" / "pages" / "static" / "icon.svg",
    "assets/manual.css": HERE / "manual.css",
    "assets/mermaid.js": NODE_PACKAGES / "@mermaid-js" / "tiny" / "dist" / "mermaid.tiny.js",
}
LICENCES: Final = (
    *("@mermaid-js/tiny/LICENSE", "@mermaid-js/tiny/THIRD_PARTY_NOTICES"),
    *("minisearch/LICENSE.txt", "stemmer/license"),
)
SEARCH_PAGE: Final = "---\ntemplate: search.html\nhide: [navigation, toc]\n---\n\n# Search\n"
COLOUR_CODE: Final = re.compile(r"\x1b\[[\d;]*m")


def compute_fingerprint(pages: Mapping[str, Page]) -> bytes:
    """Hash everything that the site is built from."""
    own = [*HERE.glob("*.*"), *HERE.glob("theme/**/*.html"), PYTHON_LOCK, ASSETS["assets/icon.svg"]]
    digest = hashlib.sha256()
    for path in sorted(own):
        digest.update(path.read_bytes())
    for page in pages.values():
        digest.update(page.name.encode() + page.content)
    return digest.hexdigest().encode()


@contextmanager
def build_site(pages: Mapping[str, Page]) -> Iterator[Path]:
    """Yield a temporary folder with the built site. Raises ManualError, above all for a link to a missing anchor."""
    with tempfile.TemporaryDirectory(prefix="manual-") as folder:
        project = Path(folder)
        _write_project(project, pages)
        try:
            run_zensical(project)
        except ManualError as error:
            raise ManualError(COLOUR_CODE.sub("", str(error))) from error
        for path in (project / "site").rglob("*.html"):
            path.write_text(label_cells(path.read_text(encoding="utf-8")), encoding="utf-8")
        _add_assets(project / "site", pages)
        yield project / "site"


def _write_project(project: Path, pages: Mapping[str, Page]) -> None:
    for page in pages.values():
        path = project / "docs" / page.name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(page.content)
    (project / "docs" / "search.md").write_text(SEARCH_PAGE, encoding="utf-8")
    shutil.copytree(HERE / "theme", project / "theme")
    settings = (HERE / "mkdocs.yml").read_text(encoding="utf-8")
    (project / "mkdocs.yml").write_text(f"{settings}nav: {json.dumps(build_navigation(pages))}\n", encoding="utf-8")


def _add_assets(site: Path, pages: Mapping[str, Page]) -> None:
    for name, source in ASSETS.items():
        shutil.copyfile(source, site / name)
    bundle_script(HERE / "search.js", site / "assets" / "search.js")
    (site / "assets" / "sections.js").write_text(build_index(site, pages), encoding="utf-8")
    licences = (f"{name}\n\n{(NODE_PACKAGES / name).read_text(encoding='utf-8')}" for name in LICENCES)
    (site / "assets" / "licences.txt").write_text("\n\n".join(licences), encoding="utf-8")
