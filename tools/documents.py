"""Generates the documents that would otherwise go stale: `docs/reference`, the CLI's help, and some files of `deploy`.

python -m tools.documents            write them
python -m tools.documents --check    list those that are out of date
"""

import argparse
import sys
from collections.abc import Mapping
from pathlib import Path

from deploy.monitoring.dashboards import DASHBOARDS
from deploy.monitoring.grafana import to_json
from tools.pages.api import build_api
from tools.pages.chart import build_chart_settings
from tools.pages.cli import build_cli
from tools.pages.contracts import PAGES, fill_page
from tools.pages.environment import build_environment
from tools.pages.formats import build_formats
from tools.pages.metrics import build_metrics
from tools.pages.ops import build_ops
from tools.pages.reasons import build_reasons
from tools.pages.rules import build_rules
from tools.pages.settings import SERVICES, build_settings
from tools.pages.topics import build_topics
from tools.paths import ROOT
from zarathustra.bus.topics import load_catalogue
from zarathustra.cli.help_pages import render_pages
from zarathustra.cli.main import cli

REFERENCE = Path("docs/reference")
CHART = Path("deploy/k8s/charts/zarathustra")
COMPOSE = Path("deploy/compose")
PACKAGES = ("zarathustra", "services")


def build_documents(root: Path) -> Mapping[Path, str]:
    """Build the text of every generated file, by its path relative to the repository at `root`."""
    contracts = {contract: REFERENCE / "contracts" / f"{contract}.md" for contract in PAGES}
    return {
        REFERENCE / "api.md": build_api(),
        REFERENCE / "cli.md": build_cli(cli),
        **{REFERENCE / "formats" / name: text for name, text in build_formats(root).items()},
        REFERENCE / "metrics.md": build_metrics(read_sources(root), SERVICES),
        REFERENCE / "ops.md": build_ops(),
        REFERENCE / "reasons.md": build_reasons(),
        REFERENCE / "rules.md": build_rules(),
        REFERENCE / "settings.md": build_settings(),
        REFERENCE / "topics.md": build_topics(load_catalogue(), SERVICES),
        Path("zarathustra/cli/help_pages.json"): render_pages(cli),
        COMPOSE / ".env.example": build_environment(_read(root / COMPOSE / "compose.yaml")),
        CHART / "settings.json": build_chart_settings(),
        **{CHART / "monitoring" / "dashboards" / f"{board.name}.json": to_json(board) for board in DASHBOARDS},
        **{path: fill_page(_read(root / path), contract) for contract, path in contracts.items()},
    }


def read_sources(root: Path) -> Mapping[str, str]:
    """Read the source of every module in the library and the services, by its dotted name."""
    paths = (path for package in PACKAGES for path in sorted((root / package).rglob("*.py")))
    return {
        ".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__"): _read(path) for path in paths
    }


def find_stale(root: Path, documents: Mapping[Path, str]) -> list[Path]:
    """List the generated files that are missing or out of date."""
    return [path for path, text in documents.items() if _read(root / path) != text]


def main() -> int:
    """Write the documents. With `--check`, list the stale ones instead and exit with 1 if there are any."""
    parser = argparse.ArgumentParser(prog="python -m tools.documents", description=__doc__)
    parser.add_argument("--check", action="store_true", help="compare, write nothing")
    is_check = parser.parse_args().check
    documents = build_documents(ROOT)
    stale = find_stale(ROOT, documents)
    if is_check and stale:
        print(f"stale, run `make generate`: {', '.join(map(str, stale))}")
        return 1
    for path in stale:
        (ROOT / path).parent.mkdir(parents=True, exist_ok=True)
        (ROOT / path).write_text(documents[path], encoding="utf-8")
    print(f"{len(documents)} generated documents are current, {len(stale)} of them newly written")
    return 0


def _read(path: Path) -> str:
    """Read a text file; empty if it does not exist yet."""
    return path.read_text(encoding="utf-8") if path.exists() else ""


if __name__ == "__main__":
    sys.exit(main())
