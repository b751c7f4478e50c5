"""What `from_torch` and `from_adapted` of release 0.11.0 wrote for small modules. Published projects have such files.

Each folder of the archive has an `architecture.json`. Where a test needs them, it also has the weights, the base, the
module's own state (`original`), or inputs with the module's outputs (`sample`).
"""

from zipfile import Path as ZipPath

from tests.kit.paths import ROOT
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, INITIAL


def read_saved(model: str, name: str) -> bytes:
    return _locate(model, name).read_bytes()


def load_converted(model: str) -> tuple[bytes, bytes, bytes]:
    """Return a model's architecture, weights and base. A file that was not kept is empty."""
    weights, base = (read_saved(model, name) if _locate(model, name).exists() else b"" for name in (INITIAL, BASE))
    return read_saved(model, ARCHITECTURE), weights, base


def _locate(model: str, name: str) -> ZipPath:
    return ZipPath(ROOT / "tests" / "golden" / "first_converter.zip", f"{model}/{name}")
