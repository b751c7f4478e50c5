"""The configs of the transformers models in a module. They hold settings that neither layers nor tensors show."""

import inspect
import json
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from torch import nn

from zarathustra.files.saved_folders import list_changed_settings


def record_configs(module: nn.Module) -> str:
    """Return a JSON list of each config's settings. Clients compare by position, and configs start at the second."""
    return json.dumps([{}, *map(select_settings, find_configs(module))], default=str)


def compare_with_record(module: nn.Module, owners: Sequence[object]) -> list[str]:
    """Describe the settings in which a module's configs differ from the owner's, if both have equally many."""
    parts: list[Any] = list(module.modules())
    with suppress(Exception):  # a config may raise anything
        if len(found := json.loads(record_configs(module))) == len(owners):
            generates_text = any(hasattr(type(part), "can_generate") and part.can_generate() for part in parts)
            pairs = zip(found, owners, strict=True)
            return [change for pair in pairs for change in list_changed_settings(*pair, generates_text=generates_text)]
    return []


def find_configs(module: nn.Module) -> list[Any]:
    """Return the configs of the outermost transformers models in a module."""
    config = getattr(module, "config", None)
    if is_config(config):
        return [config]
    return [inner for child in module.children() for inner in find_configs(child)]


def is_config(value: object) -> bool:
    """Return whether a value is a config of transformers. Its type decides, since an attribute dict has every name."""
    return hasattr(type(value), "to_diff_dict")


def select_settings(config: Any) -> dict[str, object]:
    """Return the settings that a config's class declares, without paths, labels or whatever else a user has added."""
    declared, settings = inspect.signature(type(config)).parameters, dict[str, object]()
    for name, value in config.to_diff_dict().items():
        if is_config(nested := getattr(config, name, None)):
            settings[name] = select_settings(nested)
        elif name == "id2label" and value:
            settings["num_labels"] = len(value)
        elif name in declared and name != "label2id" and not re.search(r"[/\\]", str(value)):
            settings[name] = value
    return settings
