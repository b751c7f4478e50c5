"""The network file that the portal publishes: either the one in NETWORK_FILE, or one built from its settings."""

from dataclasses import replace

from services.portal.settings import Settings
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.core.config_files import decode_text
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.opt_in import add_standard_formats
from zarathustra.runtime.network_file import (
    NetworkFile,
    dump_network,
    may_hold_secret,
    parse_network_file,
)


def apply_network_file(settings: Settings, record: DeploymentRecord) -> tuple[Settings, bytes | None]:
    """Return the settings with NETWORK_FILE's endpoints and tokens, and the matching content of `/network.json`.

    Raises Invalid(BAD_SETTING) if clients could not read the file, or if it belongs to another deployment.
    """
    if settings.network_file is None:
        return settings, build_network_file(settings, record)
    try:
        content = settings.network_file.read_bytes()
        return _apply(settings, record, parse_network_file(decode_text(content), None)), content
    except (OSError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, "cannot use NETWORK_FILE", cause=error) from error


def build_network_file(settings: Settings, record: DeploymentRecord) -> bytes | None:
    """Build `/network.json` from the settings, or return None if they lack the endpoints that clients need."""
    if not settings.public_rpc_urls or not (settings.public_gateway_urls or record.gateways):
        return None
    file = NetworkFile(
        rpc_urls=settings.public_rpc_urls,
        ipfs_api_url="",
        record=record,
        ipfs_gateway_urls=settings.public_gateway_urls,
        engines=settings.public_engines,
        formats=add_standard_formats(settings.public_formats),
        upload_url=settings.public_upload_url or "",
        tokens=settings.tokens,
        relayers=settings.public_relayer_urls,
        is_private=settings.private_network,
        bases=settings.public_bases,
        max_tflop=settings.public_max_tflop,
    )
    return dump_network(file).encode()


def _apply(settings: Settings, record: DeploymentRecord, file: NetworkFile) -> Settings:
    if file.record.deployment != record.deployment:
        raise ValueError("its deployment differs from DEPLOYMENT_FILE")
    if any(map(may_hold_secret, file.rpc_urls)):
        raise ValueError("it is published, but one of its rpc_urls seems to hold a key: list keyless endpoints only")
    applied = replace(
        settings,
        network_file=None,
        private_network=file.is_private,
        public_rpc_urls=file.rpc_urls,
        public_upload_url=file.upload_url or None,
        public_relayer_urls=file.relayers,
        relayer_urls=settings.relayer_urls + file.relayers[len(settings.relayer_urls) :],
        public_tokens=tuple(f"{symbol}={format_address(address)}" for symbol, address in file.tokens.items()),
    )
    if problems := applied.list_contradictions():
        raise ValueError("; ".join(problems))
    return applied
