"""Generates the Helm chart's list of service settings, with each one's type and whether it is required."""

import dataclasses
import json
from typing import get_type_hints

from tools.pages.settings import KINDS, SERVICES
from zarathustra.system.private_authority import AUTHORITY_VARIABLE

# The settings of `dropbox`, a gateway for uploads only. With OPERATORS, its public port would be the private one.
UPLOAD_SERVICE = (
    *("ETH_RPC_URLS", "DEPLOYMENT_FILE", "IPFS_API_URL", "OWNERS", "HTTP_LISTEN", "REQUESTS_PER_MINUTE"),
    *("ADDRESS_BYTES", "PROJECT_BYTES", "CLIENT_ADDRESS_HEADER", "LOG_LEVEL"),
)
WITHOUT_TLS = frozenset({"evaluator", "store"})


def build_chart_settings() -> str:
    """Build the chart's `settings.json`, which its templates use to validate values and to mount files and secrets."""
    document = {service: _describe(settings_class) for service, settings_class in SERVICES.items()}
    del document["chain"]  # templates/testnet/chain.yaml runs it, so it is not one of `services`
    del document["evaluator"]["ALLOW_NO_LANDLOCK"]  # so the chart rejects it: operators keep both layers
    document["dropbox"] = {name: document["gateway"][name] for name in UPLOAD_SERVICE}
    for service in document.keys() - WITHOUT_TLS:
        document[service][AUTHORITY_VARIABLE] = {"type": "path", "required": False}
    return json.dumps(document, indent=1) + "\n"


def _describe(settings_class: type[object]) -> dict[str, dict[str, object]]:
    hints = get_type_hints(settings_class)
    return {
        field.name.upper(): {"type": KINDS[hints[field.name]], "required": field.default is dataclasses.MISSING}
        for field in dataclasses.fields(settings_class)  # type: ignore[arg-type]  # settings are dataclasses
    }
