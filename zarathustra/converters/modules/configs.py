"""The configs of the transformers models in a module. They hold settings that neither layers nor tensors show."""

import inspect
import re
from typing import Any

from torch import nn


def find_configs(module: nn.Module) -> list[Any]:
    """Return the configs of the outermost transformers models in a module."""
    config = getattr(module, "config", None)
    if hasattr(config, "to_diff_dict"):
        return [config]
    return [inner for child in module.children() for inner in find_configs(child)]


def select_settings(config: Any) -> dict[str, object]:
    """Return the settings that a config's class declares, without paths, labels or whatever else a user has added."""
    declared, settings = inspect.signature(type(config)).parameters, dict[str, object]()
    for name, value in config.to_diff_dict().items():
        if hasattr(nested := getattr(config, name, None), "to_diff_dict"):
            settings[name] = select_settings(nested)
        elif name == "id2label" and value:
            settings["num_labels"] = len(value)
        elif name in declared and name != "label2id" and not re.search(r"[/\\]", str(value)):
            settings[name] = value
    return settings
