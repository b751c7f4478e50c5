"""The user's HTTP proxy, from HTTP_PROXY, HTTPS_PROXY, ALL_PROXY and NO_PROXY in upper or lower case."""

from base64 import b64encode
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from urllib.parse import unquote_to_bytes

from yarl import URL


@dataclass(frozen=True)
class Proxy:
    """An HTTP proxy. Its credentials are only in `headers`, so that no error message or log line can show them."""

    url: URL
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)


class UnusableProxyError(ValueError):
    """A variable does not name an HTTP proxy. The text omits its value, which can hold a password."""


def find_proxy(url: URL, settings: Mapping[str, str]) -> Proxy | None:
    """Return the proxy for a URL, or None for a direct connection. Raises UnusableProxyError.

    `settings` is the result of `urllib.request.getproxies_environment`.
    """
    scheme = url.scheme if url.scheme in settings else "all"
    exceptions = settings.get("no", "").lower().replace(",", " ").split()
    if scheme not in settings or any(_is_exempt(url, exception) for exception in exceptions):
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


def _is_exempt(url: URL, exception: str) -> bool:
    """Return whether an entry of NO_PROXY covers a URL. urllib's own matching lacks IP ranges and `*.example.com`."""
    with suppress(ValueError):
        return ip_address(url.host or "") in ip_network(exception.strip("[]"), strict=False)
    host, domain = (url.host_subcomponent or "").rstrip("."), exception.lstrip("*.").rstrip(".")
    return exception == "*" or any(f".{name}".endswith(f".{domain}") for name in (host, f"{host}:{url.port}"))
