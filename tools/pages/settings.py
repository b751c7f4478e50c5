"""Generates `docs/reference/settings.md`, which lists each setting of every service once."""

import dataclasses
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, get_type_hints

from services.aggregator.settings import Settings as AggregatorSettings
from services.chain.settings import Settings as ChainSettings
from services.evaluator.settings import Settings as EvaluatorSettings
from services.gateway.settings import Settings as GatewaySettings
from services.indexer.settings import Settings as IndexerSettings
from services.notifier.settings import Settings as NotifierSettings
from services.performer.settings import Settings as PerformerSettings
from services.portal.settings import Settings as PortalSettings
from services.relayer.settings import Settings as RelayerSettings
from services.signer.settings import Settings as SignerSettings
from services.store.settings import Settings as StoreSettings
from services.validator.settings import Settings as ValidatorSettings
from tools.pages.markdown import build_list, build_page, build_paragraph, quote, share
from zarathustra.bus.kafka.access import Mechanism, Protocol
from zarathustra.core.types import Address
from zarathustra.runtime.lifecycle import EXIT_BAD_SETTING, EXIT_FAILED, SETTING_REASONS
from zarathustra.runtime.settings import MEANING, PREFIX, Secret

SERVICES: Mapping[str, Any] = {
    "indexer": IndexerSettings,
    "performer": PerformerSettings,
    "evaluator": EvaluatorSettings,
    "validator": ValidatorSettings,
    "signer": SignerSettings,
    "aggregator": AggregatorSettings,
    "notifier": NotifierSettings,
    "store": StoreSettings,
    "portal": PortalSettings,
    "gateway": GatewaySettings,
    "relayer": RelayerSettings,
    "chain": ChainSettings,
}

# The name on the page of each type that `zarathustra.runtime.settings` can parse.
KINDS: Mapping[Any, str] = {
    str: "text",
    int: "integer",
    float: "number",
    bool: "switch",
    Path: "path",
    tuple[str, ...]: "list",
    Secret: "secret",
    Address: "address",
    tuple[Address, ...]: "addresses",
    Protocol: "word",
    Mechanism | None: "word",
    str | None: "text",
    int | None: "integer",
    Path | None: "path",
    Secret | None: "secret",
}


def build_settings() -> str:
    """Build the settings page. Raises ValueError if a setting has no description."""
    blocks = _build_rules()
    for heading, rows in share({service: [*list_settings(service)] for service in SERVICES}):
        blocks += [heading, build_list(f"{name} ({value}): {meaning}" for name, value, meaning in rows)]
    return build_page("Settings", "the `Settings` classes in `services/<name>/settings.py`", *blocks)


def list_settings(service: str) -> Iterator[tuple[str, str, str]]:
    """Yield the name, default or type, and description of each of a service's settings, in field order."""
    settings_class = SERVICES[service]
    hints = get_type_hints(settings_class)
    for field in dataclasses.fields(settings_class):
        yield quote(field.name.upper()), _describe_value(field, KINDS[hints[field.name]]), _get_meaning(service, field)


def _build_rules() -> list[str]:
    """Build the introduction, which explains how environment variables are read."""
    codes = " or ".join(quote(code) for code in sorted(reason.code for reason in SETTING_REASONS))
    return [
        build_paragraph(
            "A service reads its settings from the environment, once, when it starts, and logs them, secrets as `***`. "
            f"All problems are named at once. It then ends with status {EXIT_BAD_SETTING} ({codes}): correct the "
            f"setting or the deployment file. After status {EXIT_FAILED} start it again, unless its log says that a "
            "person must act first. A value in code marks is a default."
        ),
        build_list(
            [
                "An empty variable counts as missing.",
                "Quotes around a value are dropped. A password in quotes is refused, since they may be part of it.",
                "A secret is read from the file that `NAME_FILE` names, or else from `NAME`.",
                "Lists and addresses are separated by commas. An address has 20 bytes in hexadecimal.",
                f"Each variable may have the prefix `{PREFIX}`. The log names those that the service does not know.",
                "A name that is nearly that of a setting is refused: `LOGLEVEL` for `LOG_LEVEL`.",
            ]
        ),
    ]


def _describe_value(field: dataclasses.Field[Any], kind: str) -> str:
    """Describe a setting's default or, if it has none, its type and whether it is required."""
    default = describe_default(field)
    return {"required": f"{kind}, required", "none": kind, "``": kind}.get(default, default)


def _get_meaning(service: str, field: dataclasses.Field[Any]) -> str:
    meaning = field.metadata.get(MEANING)
    if not meaning:
        raise ValueError(f"services.{service}: the setting {field.name} has no meaning; declare it with `setting`")
    return str(meaning)


def describe_default(field: dataclasses.Field[Any]) -> str:
    """Format a setting's default as inline code; "required" or "none" if it has no value."""
    match field.default:
        case dataclasses.MISSING:
            return "required"
        case None | ():
            return "none"
        case tuple():
            return quote(",".join(map(str, field.default)))
        case float():
            return quote(f"{field.default:g}")
        case bool():
            return quote(str(field.default).lower())
    return quote(str(field.default))
