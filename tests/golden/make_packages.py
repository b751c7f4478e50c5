"""Writes `packages.json`: the data file of a released `evaluator/10`, and the standard modules that it may import."""

import base64
import json
from pathlib import Path

from tests.kit.scoring.packed_projects import packed_data
from zarathustra.formats.packages.contents import Library, Manifest
from zarathustra.formats.python_imports import PACKAGE_IMPORTS

FILES = {
    "lab/__init__.py": "import pygame\nfrom .slope import SLOPE\n",
    "lab/slope.py": "import half\nSLOPE = half.of(float(open('lab/é.txt').read()))\n",
    "lab/é.txt": "2.0\n",
    "half.py": "def of(number):\n    return number / 2\n",
}
MANIFEST = Manifest((Library("half", "1.0", "MIT", ("half.py",)),), ("pygame",), ("half.py", "lab/__init__.py"))

if __name__ == "__main__":
    vectors = {
        "data": base64.b64encode(packed_data(FILES, MANIFEST)).decode(),
        "imports": " ".join(sorted(PACKAGE_IMPORTS - {"annotationlib"})),
    }
    Path(__file__).with_name("packages.json").write_text(json.dumps(vectors, indent=1) + "\n")
