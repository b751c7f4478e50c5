"""The network file that a website publishes: its download, and the check that it holds no API key."""

from http import HTTPStatus
from ipaddress import ip_address
from typing import Final

from yarl import URL

from zarathustra.core.config_files import decode_text
from zarathustra.core.errors import Invalid, Outage
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import is_allowed_host
from zarathustra.sdk.network.config import MAX_NETWORK_BYTES, Network, NetworkFile, parse_network_file
from zarathustra.store.endpoints import is_loopback
from zarathustra.system.http_client import TRANSIENT_STATUSES, HttpClient, HttpError, Timeouts, find_problem_message

FILE_NAME: Final = "network.json"
RELAYER_PATH: Final = "/relayer"  # as in deploy/compose/Caddyfile
TIMEOUT_SECONDS: Final = 30.0
ADD_PRIVATE: Final = "add --allow-private-network, or private=True in Python"


class PrivateNetworkError(Invalid):
    """A network is private, or has no TLS, and the user has not allowed that."""


async def fetch_network_file(website: str, *, is_private: bool = False) -> NetworkFile:
    """Download the network file from a website's URL, or from the file's own URL.

    Only with `is_private` may the website use plain HTTP, or describe a private network.

    Raises Retry(UNAVAILABLE) if the website is down, and Invalid(BAD_SETTING) if it serves no usable file.
    """
    try:
        url = parse_secure_url(website, "the website's URL", allows_http=is_private)
    except Invalid as error:
        if is_private or not website.lower().startswith("http://"):
            raise
        refusal = PrivateNetworkError(error.reason, error.message)
        refusal.add_note(f"For a private network without TLS, {ADD_PRIVATE}.")
        raise refusal from error
    url = url if url.suffix == ".json" else url / FILE_NAME
    try:
        file = parse_network_file(decode_text(await _download(url)), None)
    except ValueError as error:
        cause = ascii(str(error))[1:-1][:200]
        raise Invalid(Reason.BAD_SETTING, "the website serves no valid network file", url=url, cause=cause) from error
    validate_privacy(file, is_private=is_private)
    if not is_loopback(url.host or ""):
        validate_remote_endpoints(file)
    return file


def find_website(network: Network) -> str:
    """Return the website of a network from `network create`, which also serves the first relayer, or else ""."""
    url = next(iter(network.relayers), "")
    return url.removesuffix(RELAYER_PATH) if URL(url).path == RELAYER_PATH else ""


def validate_privacy(file: NetworkFile, *, is_private: bool) -> None:
    """Raise Invalid(BAD_SETTING) unless the user and the file agree on whether the network is private."""
    if file.is_private and not is_private:
        risk = "this is a private network, which can send your requests to your intranet and to this machine"
        raise PrivateNetworkError(Reason.BAD_SETTING, f"{risk}. If you trust its server, {ADD_PRIVATE}")
    if is_private and not file.is_private:
        raise Invalid(
            Reason.BAD_SETTING, "this is not a private network: leave out --allow-private-network, or private=True"
        )


def validate_remote_endpoints(file: NetworkFile) -> None:
    """Raise Invalid(BAD_SETTING) if a file from another machine would send requests to local or plain HTTP servers."""
    endpoints = (*file.rpc_urls, file.ipfs_api_url, *file.ipfs_gateway_urls, file.upload_url, *file.relayers)
    for endpoint in filter(None, endpoints):
        url = parse_secure_url(endpoint, "each URL in a website's network file", allows_http=file.is_private)
        if is_loopback(url.host or ""):
            raise Invalid(Reason.BAD_SETTING, "the website's network file names a server on your own machine")
        if _is_forbidden_address(url.host or "", file):
            raise Invalid(Reason.BAD_SETTING, f"the website's network file names {url.host}, which is not public")


def _is_forbidden_address(host: str, file: NetworkFile) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return not is_allowed_host(host, may_be_local=False, networks=file.network.private_ranges)


def parse_secure_url(text: str, name: str, *, allows_http: bool = False) -> URL:
    """Parse an HTTPS or loopback URL. The Invalid(BAD_SETTING) has only its `name`, as a URL can hold a secret."""
    try:
        url = URL(text)
        if url.host and (url.scheme == "https" or (url.scheme == "http" and (allows_http or is_loopback(url.host)))):
            return url
    except (ValueError, IndexError) as error:
        raise Invalid(Reason.BAD_SETTING, f"{name} is malformed") from error
    raise Invalid(Reason.BAD_SETTING, f"{name} must start with https:// and a host name")


async def _download(url: URL) -> bytes:
    try:
        async with HttpClient(Timeouts(total=TIMEOUT_SECONDS), guard=None) as http:
            response = await http.request("GET", url, max_bytes=MAX_NETWORK_BYTES, tries=3)
    except HttpError as error:
        kind, reason = (Outage, Reason.UNAVAILABLE) if error.is_transient else (Invalid, Reason.BAD_SETTING)
        failure = kind(reason, "cannot download the network file", url=url, cause=error.cause)
        failure.add_note("Check the address, and that the website opens in a browser on this machine.")
        raise failure from error
    message = find_problem_message(response.headers, response.body)
    if response.status in TRANSIENT_STATUSES:
        raise Outage(Reason.UNAVAILABLE, message or "the website is not ready", url=url, status=response.status)
    if message and response.status != HTTPStatus.NOT_FOUND:
        raise Invalid(Reason.BAD_SETTING, message, url=url, status=response.status)
    if not response.is_success:
        advice = "pass the URL of the website's home page, as a browser shows it"
        raise Invalid(Reason.BAD_SETTING, f"there is no network file at {url}: {advice}", status=response.status)
    return response.body
