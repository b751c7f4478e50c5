"""Subprocess that loads settings as services do when they start, and prints their problems as a JSON list.

It reads `{"services.store.settings": {"DATA_DIR": "…"}, …}` from its standard input. It is a process of its own,
because commands do not have the services on their import path.
"""

import json
import sys
from collections.abc import Mapping
from functools import partial
from importlib import import_module

from zarathustra.runtime.settings import collect_errors, load_settings


def list_problems(environments: Mapping[str, Mapping[str, str]]) -> list[str]:
    """Load the class `Settings` of each module from its environment, and return the distinct error messages."""
    problems = []
    for module, environment in environments.items():
        problems += collect_errors(partial(load_settings, import_module(module).Settings, environment))
    return list(dict.fromkeys(problems))


if __name__ == "__main__":
    json.dump(list_problems(json.load(sys.stdin)), sys.stdout)
