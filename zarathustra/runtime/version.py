"""The version that services report. It is a constant because container images have no package metadata."""

from typing import Final

VERSION: Final = "0.13.0.dev0"
