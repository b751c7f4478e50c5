"""The network file that the portal publishes: either the one in NETWORK_FILE, or one built from its settings."""

import json
from dataclasses import replace
from typing import Any

from services.portal.settings import Settings
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord, parse_document, to_document
from zarathustra.core.config_files import decode_text, parse_json
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import CPU, EXACT, FLOAT32


def apply_network_file(settings: Settings, record: DeploymentRecord) -> Settings:
    """Take the public endpoints and tokens from NETWORK_FILE, so that pages and the file cannot disagree.

    Raises Invalid(BAD_SETTING) if the file is malformed, or belongs to another deployment.
    """
    if settings.network_file is None:
        return settings
    try:
        return _apply_document(settings, record, parse_json(decode_text(settings.network_file.read_bytes())))
    except (OSError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, "cannot use NETWORK_FILE", cause=error) from error


def load_published_file(settings: Settings, record: DeploymentRecord | None) -> bytes | None:
    """Return the content of `/network.json`, or None if the settings lack the endpoints that clients need."""
    if settings.network_file is not None:
        return settings.network_file.read_bytes()
    if record is None or not settings.public_rpc_urls or not (settings.public_gateway_urls or record.gateways):
        return None
    document = {
        "rpc_urls": settings.public_rpc_urls,
        "ipfs_gateway_urls": settings.public_gateway_urls,
        "engines": [FLOAT32, EXACT, CPU],
        "deployment": to_document(record),
        "formats": settings.public_formats,
        "upload_url": settings.public_upload_url,
        "relayers": settings.public_relayer_urls,
        "tokens": {symbol: format_address(address) for symbol, address in settings.tokens.items()},
    }
    return (json.dumps({name: value for name, value in document.items() if value}, indent=2) + "\n").encode()


def _apply_document(settings: Settings, record: DeploymentRecord, document: Any) -> Settings:
    if not isinstance(document, dict) or not isinstance(document.get("deployment"), dict):
        raise ValueError("a published network file must contain its deployment")
    if parse_document(document["deployment"]).deployment != record.deployment:
        raise ValueError("its deployment differs from DEPLOYMENT_FILE")
    relayers = tuple(map(str, _get_field(document, "relayers", list)))
    applied = replace(
        settings,
        network_file=None,
        public_rpc_urls=tuple(map(str, _get_field(document, "rpc_urls", list))),
        public_upload_url=_get_field(document, "upload_url", str) or None,
        public_relayer_urls=relayers,
        relayer_urls=settings.relayer_urls + relayers[len(settings.relayer_urls) :],
        public_tokens=tuple(f"{symbol}={address}" for symbol, address in _get_field(document, "tokens", dict).items()),
    )
    if problems := applied.list_contradictions():
        raise ValueError("; ".join(problems))
    return replace(applied, network_file=settings.network_file)


def _get_field(document: dict[str, Any], name: str, kind: type) -> Any:
    if not isinstance(value := document.get(name, kind()), kind):
        raise ValueError(f"{name} has the wrong type")
    return value
