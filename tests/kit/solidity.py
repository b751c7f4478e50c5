"""Writes small Solidity projects with the same layout as `contracts/`."""

from collections.abc import Mapping
from pathlib import Path

from tools.contracts.solidity import CONTRACTS, PACKAGES

HEADER = "// SPDX-License-Identifier: Apache-2.0\npragma solidity ^0.8.30;\n"


def make_contracts(folder: Path, sources: Mapping[str, str]) -> Path:
    """Write the sources to `folder` and link our compiler and packages. Adds a licence and pragma where needed."""
    for path, text in sources.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text if text.startswith("//") else HEADER + text)
    for name in ("tools", PACKAGES):
        if not (folder / name).exists():
            (folder / name).symlink_to(CONTRACTS / name, target_is_directory=True)
    return folder
