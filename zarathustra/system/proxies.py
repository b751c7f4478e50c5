"""The user's HTTP proxy, from HTTPS_PROXY and its relatives, or else from the settings of Windows or macOS."""

from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatch
from ipaddress import ip_address, ip_network
from urllib.parse import unquote_to_bytes
from urllib.request import getproxies, proxy_bypass  # noqa: TID251  (they send nothing)

from yarl import URL


@dataclass(frozen=True)
class Proxy:
    """An HTTP proxy. Its credentials are only in `headers`, so that no error message or log line can show them."""

    url: URL
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)


class UnusableProxyError(ValueError):
    """A variable does not name an HTTP proxy. The text omits its value, which can hold a password."""


def find_proxy(url: URL) -> Proxy | None:
    """Return the proxy for a URL, or None for a direct connection. Raises UnusableProxyError."""
    settings = getproxies()
    scheme = url.scheme if url.scheme in settings else "all"
    if scheme not in settings or proxy_bypass(f"{url.host_subcomponent}:{url.port}"):
        return None
    if any(_is_in_range(url.host or "", entry.strip()) for entry in settings.get("no", "").split(",")):
        return None
    if proxy := _parse_proxy(settings[scheme].strip()):
        return proxy
    raise UnusableProxyError(f"{scheme.upper()}_PROXY is not the URL of an HTTP proxy, such as http://proxy:3128")


def _parse_proxy(text: str) -> Proxy | None:
    scheme, _, rest = text.partition("://") if "://" in text else ("http", "", text)
    # People rarely escape their password, and a URL parser would take the part before a "/" or "#" for the host.
    credentials, _, address = rest.rpartition("@")
    try:
        url = URL(f"{scheme}://{address}").origin()
    except ValueError:
        return None
    if url.scheme not in ("http", "https") or not url.host:
        return None
    if not credentials:
        return Proxy(url)
    user, _, password = credentials.partition(":")
    token = b64encode(unquote_to_bytes(f"{user}:{password}")).decode()
    return Proxy(url, {"Proxy-Authorization": f"Basic {token}"})


def _is_in_range(host: str, entry: str) -> bool:
    """Return whether a host is in an IP range or `*.example.com` of NO_PROXY. `proxy_bypass` knows neither form."""
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry, strict=False)
    return fnmatch(host, entry.lower())
