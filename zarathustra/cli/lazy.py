"""Lazy loading of click commands, which keeps `zarathustra --version` and `--help` fast."""

from collections import UserDict
from importlib import import_module
from typing import Any

import click


class LazyCommands(UserDict[str, Any]):
    """A click group's commands by name. A command given as `module:name` is imported on first use."""

    def __getitem__(self, name: str) -> click.Command:
        found = super().__getitem__(name)
        if isinstance(found, str):
            module, _, attribute = found.partition(":")
            found = self.data[name] = getattr(import_module(module), attribute)
        command: click.Command = found
        return command
