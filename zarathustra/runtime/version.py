"""The project's version, as services tell it. Images have no package metadata to read it from."""

from typing import Final

VERSION: Final = "0.3.0.dev0"
