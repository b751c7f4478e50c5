"""Packages the Helm chart: `python -m tools.chart_package FOLDER [IMAGE_REPOSITORY]`."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tools.paths import ROOT

CHART: Final = ROOT / "deploy" / "k8s" / "charts" / "zarathustra"
HELM: Final = ROOT / ".cache" / "kubernetes" / "bin" / "helm"
LOCAL_REPOSITORY: Final = "zarathustra"  # a checkout's chart names the image that `docker build` leaves
MENTIONS: Final = {"values.yaml": "repository: {}", "templates/_names.tpl": '"{}-evaluator"'}


def package_chart(destination: Path, repository: str = LOCAL_REPOSITORY) -> None:
    """Write the chart's archive, whose default images are those in `repository`."""
    with tempfile.TemporaryDirectory() as folder:
        chart = shutil.copytree(CHART, Path(folder, CHART.name))
        for name, mention in MENTIONS.items():
            text = (chart / name).read_text(encoding="utf-8")
            text = text.replace(mention.format(LOCAL_REPOSITORY), mention.format(repository))
            (chart / name).write_text(text, encoding="utf-8")
        subprocess.run([HELM, "package", chart, f"--destination={destination}"], check=True)


if __name__ == "__main__":
    package_chart(Path(sys.argv[1]), *sys.argv[2:])
