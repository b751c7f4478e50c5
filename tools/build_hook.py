"""Hatch build hook: compiles the float32 kernels, and adds the type stubs for old import paths to wheels."""

import platform
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# Other platforms cannot load the libraries, so they skip the compiler and the engine falls back to NumPy.
HAS_KERNELS = sys.platform == "linux" and platform.machine() in ("x86_64", "aarch64")


class BuildHook(BuildHookInterface):  # type: ignore[type-arg]
    def dependencies(self) -> list[str]:
        project = tomllib.loads(Path(self.root, "pyproject.toml").read_text(encoding="utf-8"))
        return list(project["dependency-groups"]["compiler"]) if HAS_KERNELS else []

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._compile_kernels(build_data)
        self._stubs = tempfile.TemporaryDirectory()
        if version != "editable":
            subprocess.run([sys.executable, "-m", "tools.stubs", self._stubs.name], cwd=self.root, check=True)
            build_data["force_include"][str(Path(self._stubs.name, "zarathustra"))] = "zarathustra"
            for library in Path(self.root).glob("zarathustra/scoring/float32/lib/kernels-*.so"):
                build_data["force_include"][str(library)] = str(library.relative_to(self.root))

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._stubs.cleanup()

    def _compile_kernels(self, build_data: dict[str, Any]) -> None:
        """Compile the kernels, for every kind of install.

        The wheel stays `py3-none-any`, because it has all targets and they link against nothing.
        """
        if HAS_KERNELS:
            subprocess.run([sys.executable, Path(self.root, "tools/kernels.py")], check=True)
        else:
            build_data["infer_tag"] = True  # so that nobody installs this wheel on an operator's machine
