"""One import for scripts that create, load or download a project folder. The functions are defined elsewhere."""

from zarathustra.sdk.contributing.kit import pull_project
from zarathustra.sdk.creating.folders import EXACT_TOLERANCE, SCAFFOLD, create_from_data, create_project
from zarathustra.sdk.project.download import fetch_files, fetch_named
from zarathustra.sdk.project.folder import (
    ARCHITECTURE,
    BASE,
    CHAMPION,
    DATA,
    EVALUATOR,
    INITIAL,
    MAX_TERMS_BYTES,
    METADATA,
    PYTHON_EVALUATOR,
    SYSTEM_FILES,
    TERMS,
    load_artefacts,
    load_terms,
    require_empty,
)

__all__ = [
    "ARCHITECTURE",
    "BASE",
    "CHAMPION",
    "DATA",
    "EVALUATOR",
    "EXACT_TOLERANCE",
    "INITIAL",
    "MAX_TERMS_BYTES",
    "METADATA",
    "PYTHON_EVALUATOR",
    "SCAFFOLD",
    "SYSTEM_FILES",
    "TERMS",
    "create_from_data",
    "create_project",
    "fetch_files",
    "fetch_named",
    "load_artefacts",
    "load_terms",
    "pull_project",
    "require_empty",
]
