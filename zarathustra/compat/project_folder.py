"""The names of `zarathustra.sdk.folder`, a released module that has since been split up."""

from zarathustra.sdk.projects.download import fetch_files, fetch_referenced_file
from zarathustra.sdk.projects.folder import (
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
from zarathustra.sdk.templates.folders import EXACT_TOLERANCE, SCAFFOLD, create_from_data, create_project
from zarathustra.sdk.training.starter_kit import pull_project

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
    "fetch_referenced_file",
    "load_artefacts",
    "load_terms",
    "pull_project",
    "require_empty",
]
