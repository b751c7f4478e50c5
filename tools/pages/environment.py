"""Generates `deploy/compose/.env.example`, which lists each current setting of an operator's services once."""

import dataclasses
from typing import Any

import yaml

from tools.pages.settings import SERVICES, describe_default
from zarathustra.runtime.settings import MEANING

OPERATOR = ("evaluator", "performer", "validator", "aggregator", "gateway")
INTRODUCTION = """\
# Written by `make generate` from the `Settings` classes. Copy it to .env, which the profile `operator` reads.
# docs/reference/settings.md says how variables are read. compose.yaml sets paths and addresses inside containers.
# Compose takes $ in a value for a variable's name, except in single quotes: KAFKA_SASL_USERNAME='$ConnectionString'

# the folder of your keystores and deployment.json (docs/guides/operator.md)
KEYS=./keys

# With the profile `site`, set OPERATORS to the address in signing.json, and:
#   KAFKA_BOOTSTRAP_SERVERS=broker:9092  IPFS_API_URL=http://store:9100  GATEWAY_URL=http://gateway:9100

# the local address of the gateway's public port, for your reverse proxy
#GATEWAY_PORT=127.0.0.1:9108

# with the profile `tls`, the domain name for which Compose runs that proxy itself
#GATEWAY_DOMAIN=

# with the profile `monitoring`, the webhook that receives alerts: Slack's, Discord's, or one for Alertmanager's JSON
#ALERT_WEBHOOK_URL=

# the page that alerts link to: your network's website, followed by /docs/guides/runbooks.html
#RUNBOOKS_URL=
"""


def build_environment(compose: str) -> str:
    """Build the example file, leaving out the settings that `compose`, the text of compose.yaml, sets itself."""
    services = yaml.safe_load(compose)["services"]
    fields: dict[str, dataclasses.Field[object]] = {}
    for service in OPERATOR:
        is_set = {name for name, text in services[service]["environment"].items() if not text.startswith("${")}
        for field in dataclasses.fields(SERVICES[service]):
            name = field.name.upper()
            if is_set.isdisjoint({name, f"{name}_FILE"}):
                fields.setdefault(name, field)
    del fields["ALLOW_NO_LANDLOCK"]  # Compose does not pass it on: operators keep both layers
    required = [name for name, field in fields.items() if _is_required(field)]
    optional = [name for name in fields if name not in required]
    parts = [INTRODUCTION, "# ---- required\n", *(_describe(fields[name]) for name in required)]
    return "\n".join(
        [*parts, "# ---- optional, with their defaults\n", *(_describe(fields[name]) for name in optional)]
    )


def _describe(field: dataclasses.Field[Any]) -> str:
    default = describe_default(field)
    text = default.strip("`") if default.startswith("`") else ""
    return f"# {field.metadata[MEANING]}\n{'' if _is_required(field) else '#'}{field.name.upper()}={text}\n"


def _is_required(field: dataclasses.Field[Any]) -> bool:
    return field.default is dataclasses.MISSING
