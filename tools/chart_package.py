"""Packages the Helm chart: `python -m tools.chart_package FOLDER [IMAGE_REPOSITORY]`."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tools.packaged_files import read_packaged_files
from tools.paths import ROOT

CHART: Final = Path("deploy/k8s/charts/zarathustra")
HELM: Final = ROOT / ".cache" / "kubernetes" / "bin" / "helm"
LOCAL_REPOSITORY: Final = "zarathustra"  # a checkout's chart names the image that `docker build` leaves
MENTIONS: Final = {"values.yaml": "repository: {}", "templates/_names.tpl": '"{}-evaluator"'}


def package_chart(destination: Path, repository: str = LOCAL_REPOSITORY, *, root: Path = ROOT) -> None:
    """Write the chart's archive, whose default images are those in `repository`."""
    with tempfile.TemporaryDirectory() as folder:
        for file in read_packaged_files(root):
            if file.is_relative_to(CHART):
                (folder / file).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(root / file, folder / file)
        chart = folder / CHART
        for name, mention in MENTIONS.items():
            text = (chart / name).read_text(encoding="utf-8")
            text = text.replace(mention.format(LOCAL_REPOSITORY), mention.format(repository))
            (chart / name).write_text(text, encoding="utf-8")
        subprocess.run([HELM, "package", chart, f"--destination={destination}"], check=True)


if __name__ == "__main__":
    package_chart(Path(sys.argv[1]), *sys.argv[2:])
