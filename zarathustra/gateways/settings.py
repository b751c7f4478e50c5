"""The setting with which a service bypasses the public address of a gateway on its own server."""

from dataclasses import dataclass

from zarathustra.core.errors import Invalid
from zarathustra.gateways.directory import normalize_url
from zarathustra.runtime.settings import setting


@dataclass(frozen=True, kw_only=True)
class InternalGatewaySettings:
    internal_gateways: tuple[str, ...] = setting(
        "gateways to reach without their proxy, as `PUBLISHED_URL=INTERNAL_URL`, within `PEER_NETWORKS`", default=()
    )

    def parse_internal_gateways(self) -> dict[str, str]:
        """Return the internal URL for each published one. Raises Invalid(BAD_ARGUMENT)."""
        pairs = (text.partition("=") for text in self.internal_gateways)
        return {normalize_url(published): normalize_url(internal) for published, _, internal in pairs}

    def list_contradictions(self) -> list[str]:
        try:
            self.parse_internal_gateways()
        except Invalid as error:
            return [f"INTERNAL_GATEWAYS needs pairs of PUBLISHED_URL=INTERNAL_URL: {error.message}"]
        return []
